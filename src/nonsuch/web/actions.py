"""What the buttons of a page can ask of a fleet: the table of actions, with their checks.

This file has the actions that several networks share. A network declares its own in `actions`
(`registry.Network`). The dashboard's server and a browser's tab both answer with `perform`. So
this file imports no web framework.
"""

from __future__ import annotations

import functools
import json
import re
import sys
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Annotated, Any, Literal, NamedTuple

import msgspec
from msgspec import Meta

from nonsuch import registry
from nonsuch.errors import LocalError, UnknownJob, check_text
from nonsuch.support.basics.word_lists import join_with_and
from nonsuch.web.fleet import Fleet, JobOver, NotAdmitted, TooManyClients, UnknownNode, Unsupported

NAME_CHARACTERS_MAX = 128
MESSAGE_BYTES_MAX = 65_536
RUNS_MAX = 1_000_000
"""Runs of a point of a study: each has a seed of its own."""

UPTO_MAX = 2**64 - 2
"""The pool's numbers have 64 bits, and a job's count is one more than its last nonce."""

PAUSED = "The simulation is paused: click “Step” or “Play” to go on."

Number = Annotated[float, Meta(ge=-sys.float_info.max, le=sys.float_info.max)]
Text = Annotated[str, Meta(min_length=1, extra_json_schema={"maxLength": MESSAGE_BYTES_MAX})]
Name = Annotated[str, Meta(min_length=1, max_length=NAME_CHARACTERS_MAX)]


class BadRequest(LocalError):
    """A request lacks a field of its action, or has an invalid one."""


class OverLimit(BadRequest):
    """A field is too long or too large. The request's JSON is right, so it gets no advice."""


class InThePast(LocalError):
    """The page shows the past of a simulation, which cannot be changed."""


# Requests.


class ApiRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A request. It must have exactly these fields, with these types."""

    def __post_init__(self) -> None:
        for name, value in msgspec.structs.asdict(self).items():
            if isinstance(value, str):
                check_text(value, name)
                if (length := len(value.encode())) > MESSAGE_BYTES_MAX:
                    raise OverLimit(
                        f"{name} has {length:,} bytes: shorten it to at most {MESSAGE_BYTES_MAX:,}."
                    )


class OnNode(ApiRequest, frozen=True):
    """A node, and the method of `Fleet` to call with it. Both are parts of the path."""

    name: Name
    action: Literal["kill", "freeze", "thaw", "restart", "lie", "cut", "mend"]


class NewNode(ApiRequest, frozen=True):
    """A request to add a node."""

    role: Name


class Loss(ApiRequest, frozen=True):
    """The share of all messages to lose, from 0 to 1."""

    share: Annotated[float, Meta(ge=0, le=1)]


class Transaction(ApiRequest, frozen=True):
    """The text of a transaction."""

    text: Text


class Switch(ApiRequest, frozen=True):
    """On or off."""

    on: bool


class Clock(ApiRequest, frozen=True):
    """Changes to the clock of a replay or a simulation. Missing fields stay as they are.

    `at` is the time to show. In a simulation, a time that has not passed yet means the present.
    """

    at: Number | None = None
    paused: bool | None = None
    speed: Number | None = None


class ChosenRun(ApiRequest, frozen=True):
    """A point of a study, and one of its runs. Both are counted from 0."""

    point: Annotated[int, Meta(ge=0)]
    run: Annotated[int, Meta(ge=0, lt=RUNS_MAX)] = 0


# The table.


class Action(NamedTuple):
    """What is at a path. `name` and `summary` are those in the description of the API.

    `call` gets the fleet and the `request`. Only if it `changes` the network does it need control.
    """

    name: str
    summary: str
    request: type[ApiRequest] | None
    call: Callable[[Fleet, Any], Awaitable[str]]  # type: ignore[explicit-any]
    changes: bool = True


NODE_PATH = "/api/nodes/{name}/{action}"

_SHARED = {
    NODE_PATH: Action(
        "act",
        "Kill, freeze, resume, restart, cut off or reconnect a node, or make it cheat.",
        OnNode,
        lambda fleet, body: getattr(fleet, body.action)(body.name),
    ),
    "/api/nodes": Action("add", "Add a node.", NewNode, lambda fleet, body: fleet.add(body.role)),
    "/api/loss": Action(
        "lose", "Lose a share of all messages.", Loss, lambda fleet, body: fleet.lose(body.share)
    ),
    "/api/heal": Action(
        "heal", "Restore all links, and lose no more messages.", None, lambda fleet, _: fleet.heal()
    ),
    "/api/transactions": Action(
        "transact",
        "Send a transaction.",
        Transaction,
        lambda fleet, body: fleet.transact(body.text),
    ),
    "/api/recording": Action(
        "record", "Begin or end a recording.", Switch, lambda fleet, body: fleet.record(on=body.on)
    ),
    "/api/replay": Action(
        "replay",
        "Pause a replay or a simulation, or set its speed or the time to show. This does not change"
        " its events.",
        Clock,
        lambda fleet, body: fleet.replay(body.at, body.paused, body.speed),
        changes=False,
    ),
    "/api/replay/step": Action(
        "step",
        "Pause a replay or a simulation at its next event.",
        None,
        lambda fleet, _: fleet.step(),
        changes=False,
    ),
    "/api/play": Action(
        "play",
        "Simulate a run of a study, and show its blocks. This changes only what is shown.",
        ChosenRun,
        lambda fleet, body: fleet.play(body.point, body.run),
        changes=False,
    ),
}

_NODE = re.compile(NODE_PATH.format(name="(?P<name>[^/]+)", action="(?P<action>[^/]+)"))

_STATUSES: dict[type[BaseException], HTTPStatus] = {
    NotAdmitted: HTTPStatus.FORBIDDEN,
    UnknownNode: HTTPStatus.NOT_FOUND,
    UnknownJob: HTTPStatus.NOT_FOUND,
    Unsupported: HTTPStatus.CONFLICT,
    JobOver: HTTPStatus.CONFLICT,
    InThePast: HTTPStatus.CONFLICT,
    BadRequest: HTTPStatus.UNPROCESSABLE_ENTITY,
    OverLimit: HTTPStatus.UNPROCESSABLE_ENTITY,
    TooManyClients: HTTPStatus.SERVICE_UNAVAILABLE,
}


@functools.cache
def actions_of(name: str) -> Mapping[str, Action]:  # type: ignore[explicit-any]
    """The actions by path, for a dashboard that shows this network.

    It has those of all built-in networks, so that one generated client serves every dashboard.
    """
    actions = dict(_SHARED)
    for network in (*registry.built_in().values(), registry.find(name)):
        if network.actions:
            actions |= network.load(network.actions, dict)
    return actions


def status_of(error: BaseException) -> HTTPStatus:
    """The status of the response that reports a `LocalError`."""
    return _STATUSES.get(type(error), HTTPStatus.BAD_REQUEST)


async def perform(fleet: Fleet, path: str, body: bytes, *, control: bool) -> str:
    """Check a request, carry it out, and say what was done. Raises `LocalError` to refuse it.

    `path` has no %-escapes. Without `control`, only what is shown may change. A paused simulation
    is changed at the moment of its pause.
    """
    node = _NODE.fullmatch(path)
    action = actions_of(fleet.about().network).get(NODE_PATH if node else path)
    if action is None:
        raise Unsupported(f"there is no action {path[:80]!r}")
    if action.changes and not control:
        raise NotAdmitted(
            "This dashboard is read-only: start it with --control to change anything."
        )
    if action.changes and fleet.about().past:
        raise InThePast("The page shows the past, which cannot be changed: click “Now” first.")
    text = await action.call(fleet, action.request and _parse_request(action.request, node, body))
    return f"{text} {PAUSED}" if action.changes and fleet.about().paused else text


def _parse_request(kind: type[ApiRequest], node: re.Match[str] | None, body: bytes) -> ApiRequest:
    try:
        return _convert_to_request(node.groupdict() if node else _parse_json_body(body), kind)
    except OverLimit:
        raise
    except LocalError as error:
        raise BadRequest(f"{error}.{'' if node else _expected_fields_text(kind)}") from None


def _parse_json_body(body: bytes) -> object:
    """The JSON of a body. Unlike msgspec, `json` also reads UTF-16 and a byte-order mark."""
    try:
        return json.loads(body)
    except json.JSONDecodeError as error:
        problem = f"is not JSON: the error is at character {error.pos}" if body else "is empty"
        raise BadRequest(f"The body {problem}") from None
    except (ValueError, RecursionError):
        raise BadRequest("The body is not JSON") from None


_REWRITES = {
    r"Object missing required field `(\w+)`": r"\1 is missing",
    r"(?s)Object contains unknown field `(.{0,80}).*`": r"There is no field \1",
    r"Expected `object`, got .*": "The body is JSON, but not an object",
    r"(?s)(.{0,120}).* - at `\$\.(\w+)`": r"\2: \1",
}
"""The messages of msgspec, and the same with the field first."""

_TOO_LARGE = re.compile(r"Expected `\w+` <= (\S+?)(?:\.0)? - at `\$\.(\w+)`")


def _convert_to_request(fields: object, kind: type[ApiRequest]) -> ApiRequest:
    try:
        return msgspec.convert(fields, kind)
    except UnicodeEncodeError:
        raise BadRequest("The body has half of a surrogate pair") from None
    except msgspec.ValidationError as error:
        if isinstance(error.__cause__, OverLimit):  # msgspec wraps what `__post_init__` raises.
            raise error.__cause__ from None
        if limit := _TOO_LARGE.fullmatch(str(error)):
            raise OverLimit(limit.expand(r"\2: it should be at most \1.")) from None
        matches = ((re.fullmatch(theirs, str(error)), ours) for theirs, ours in _REWRITES.items())
        text = next((match.expand(ours) for match, ours in matches if match), str(error))
        raise BadRequest(text) from None


def _expected_fields_text(kind: type[ApiRequest]) -> str:
    fields = join_with_and(f'"{name}"' for name in kind.__struct_fields__)
    return f" Send a JSON object with {fields}; /api/openapi.json describes it."
