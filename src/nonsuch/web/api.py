"""The dashboard's routes: the page, the event stream, a typed API, and metrics.

The page loads nothing from other hosts. FastAPI's own documentation pages would, so they are off.
The description of the API is at /api/openapi.json.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from pathlib import Path
from typing import Annotated, Literal, get_type_hints

import msgspec
import pydantic.dataclasses
from fastapi import APIRouter, Depends, FastAPI, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import Response
from fastapi.telemetry import TelemetryConfig
from prometheus_client import CONTENT_TYPE_LATEST
from pydantic import AfterValidator, ConfigDict, Field
from starlette.exceptions import HTTPException

from nonsuch import registry
from nonsuch.errors import LocalError, os_errors_told
from nonsuch.text.addresses import is_loopback
from nonsuch.text.program import program, program_elsewhere
from nonsuch.web import rows
from nonsuch.web.counts import metrics_text
from nonsuch.web.feed import Feed, TooManyClients
from nonsuch.web.fleet import Fleet, NotAdmitted, UnknownNode, Unsupported
from nonsuch.web.guard import HAS_TOKEN, Access, Guard
from nonsuch.web.lesson import add_lesson
from nonsuch.web.linking import Links, add_links
from nonsuch.web.mining import Mining
from nonsuch.web.mining.routes import add_mining
from nonsuch.web.picture import Picture
from nonsuch.web.static import PAGE, Page, told
from nonsuch.web.stream import Stream

NAME_CHARACTERS_MAX = 128
MESSAGE_BYTES_MAX = 65_536
RUNS_MAX = 1_000_000
"""Runs of a point of a study: each has a seed of its own."""

UPTO_MAX = 2**64 - 2
"""The pool's numbers have 64 bits, and a job's count is one more than its last nonce."""


# Requests.


def _bounded(text: str) -> str:
    """Check that a text has `MESSAGE_BYTES_MAX` bytes at most."""
    length = len(text.encode())  # pydantic has refused half a surrogate pair before.
    if length > MESSAGE_BYTES_MAX:
        raise ValueError(f"at most {MESSAGE_BYTES_MAX:,} bytes, not {length:,}")
    return text


Number = Annotated[float, Field(strict=True)]
Truth = Annotated[bool, Field(strict=True)]
Text = Annotated[
    str, Field(strict=True, min_length=1, max_length=MESSAGE_BYTES_MAX), AfterValidator(_bounded)
]
Name = Annotated[str, Field(min_length=1, max_length=NAME_CHARACTERS_MAX)]


_wish = pydantic.dataclasses.dataclass(
    frozen=True, config=ConfigDict(extra="forbid", allow_inf_nan=False)
)
"""Request bodies must have exactly these fields, with these types."""


@_wish
class NewNode:
    """A request to add a node."""

    role: Name


@_wish
class Loss:
    """The share of all messages to lose, from 0 to 1."""

    share: Annotated[float, Field(strict=True, ge=0, le=1)]


@_wish
class NewJob:
    """A job for the pool. `upto` is its last nonce."""

    message: Text
    upto: Annotated[int, Field(strict=True, ge=0, le=UPTO_MAX)]


@_wish
class Transaction:
    """The text of a transaction."""

    text: Text


@_wish
class Directed:
    """What a contest should do, the person whom it should mute, and the task that should begin."""

    to: rows.Direction
    person: Annotated[str, Field(strict=True, max_length=NAME_CHARACTERS_MAX)] = ""
    task: Annotated[int, Field(strict=True)] = 0


@_wish
class Switch:
    """On or off."""

    on: Truth


@_wish
class Clock:
    """Changes to the clock of a replay. Missing fields stay as they are."""

    at: Number | None = None
    paused: Truth | None = None
    speed: Number | None = None


@_wish
class ChosenRun:
    """A point of a study, and one of its runs. Both are counted from 0."""

    point: Annotated[int, Field(strict=True, ge=0)]
    run: Annotated[int, Field(strict=True, ge=0, lt=RUNS_MAX)] = 0


@pydantic.dataclasses.dataclass(frozen=True)
class Sentence:
    """What was done, or what was wrong and what to do."""

    text: str


@pydantic.dataclasses.dataclass(frozen=True)
class Allowed:
    """What the browser or program that asks may do, besides reading."""

    change: bool


NodeAction = Literal["kill", "freeze", "thaw", "restart", "lie", "cut", "mend"]
"""The names of methods of `Fleet`."""


# Answers.


_STATUSES: dict[type[Exception], HTTPStatus] = {
    NotAdmitted: HTTPStatus.FORBIDDEN,
    UnknownNode: HTTPStatus.NOT_FOUND,
    Unsupported: HTTPStatus.CONFLICT,
    TooManyClients: HTTPStatus.SERVICE_UNAVAILABLE,
}
"""The status of an answer by its error. All others are bad requests."""


async def _on_local_error(_request: Request, error: Exception) -> Response:
    return told(str(error), _STATUSES.get(type(error), HTTPStatus.BAD_REQUEST))


async def _on_invalid(request: Request, error: Exception) -> Response:
    """Answer an invalid request: its first error, and what to send instead."""
    assert isinstance(error, RequestValidationError)
    first = error.errors()[0]
    where = ".".join(str(part) for part in first["loc"][1:])
    match first["type"]:
        case "json_invalid":
            text = f"The body is not JSON: the error is at character {where}."
        case "missing":
            text = f"{where} is missing." if where else "The body is empty."
        case "unexpected_keyword_argument":
            text = f"There is no field {where}."
        case "dataclass_type":
            text = "The body is JSON, but not an object."
        case _:
            said = first["msg"].removeprefix("Value error, ")
            text = f"{where}: {said.replace('Input should', 'it should')}."
    return told(f"{text}{_wanted(request)}", HTTPStatus.UNPROCESSABLE_ENTITY)


def _wanted(request: Request) -> str:
    """The fields to send, if this route takes a body."""
    endpoint = request.scope.get("endpoint")
    wish = get_type_hints(endpoint).get("wish") if endpoint is not None else None
    if wish is None:
        return ""
    *names, last = (f'"{field.name}"' for field in dataclasses.fields(wish))
    fields = f"{', '.join(names)} and {last}" if names else last
    return f" Send a JSON object with {fields}; /api/openapi.json describes it."


async def _on_http_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    text = str(error.detail)
    if error.status_code == HTTPStatus.BAD_REQUEST:  # The body was not text.
        text = f"The body is not JSON.{_wanted(request)}"
    response = told(text, HTTPStatus(error.status_code))
    response.headers.update(error.headers or {})
    return response


# The application.


class Dashboard(Guard):
    """The dashboard of a feed and a fleet, as an ASGI application.

    Without `access`, only this machine can reach it, and it can change nothing. With `mining`,
    other devices can mine for the pool that it shows. With `first`, its address shows this file of
    the page, not the dashboard. Raises `LocalError` if the page cannot be read.
    """

    def __init__(
        self,
        feed: Feed,
        fleet: Fleet,
        access: Access | None = None,
        page: Path = PAGE,
        mining: Mining | None = None,
        first: str = "",
    ) -> None:
        access = access or Access()
        typed = program() if is_loopback(access.host) else program_elsewhere()
        if mining is not None:
            mining.feed = feed
        self.feed = feed
        self.mining = mining
        self.links = Links(access, has_mining=mining is not None)
        network = feed.picture.about.network
        declared = registry.find(network)
        files = Page(page, first, typed, network, declared.page, declared.served)
        self.api = _api(feed, fleet, access, files, mining, self.links)
        super().__init__(self.api, access)


_NO_TELEMETRY: TelemetryConfig = {
    "tracing": False,
    "metrics": False,
    "logs": False,
    "operation_spans": False,
    "auto_configure": False,
}
"""FastAPI sends no traces or metrics to other services, whatever the environment says."""


def _api(
    feed: Feed, fleet: Fleet, access: Access, page: Page, mining: Mining | None, links: Links
) -> FastAPI:
    app = _Api(
        title="Nonsuch",
        summary="A proof-of-work network, live or replayed.",
        openapi_url="/api/openapi.json",
        docs_url=None,
        redoc_url=None,
        telemetry=_NO_TELEMETRY,
    )
    app.state.network = feed.picture.about.network
    app.add_exception_handler(LocalError, _on_local_error)
    app.add_exception_handler(RequestValidationError, _on_invalid)
    app.add_exception_handler(HTTPException, _on_http_error)
    _add_views(app, feed, fleet)
    _add_actions(app, fleet, access)
    add_mining(app, mining)
    add_lesson(app, page)
    add_links(app, links)

    @app.get("/{name:path}", include_in_schema=False)
    async def file(name: str, request: Request) -> Response:
        return page.answer(name, request)

    return app


_REF = "#/components/schemas/{name}"


def _json(name: str) -> dict[str, object]:
    """Describe an answer that is JSON of this type."""
    return {"content": {"application/json": {"schema": {"$ref": _REF.format(name=name)}}}}


_SENTENCE = _json("Sentence")
_ERRORS: dict[int | str, dict[str, object]] = dict.fromkeys((400, 403, 404, 409, 422), _SENTENCE)
_PICTURE: dict[int | str, dict[str, object]] = {200: _json("PictureMessage")}
_STREAM: dict[int | str, dict[str, object]] = {
    200: {"content": {"text/event-stream": {"schema": {"type": "string"}}}},
    503: _SENTENCE,
}


def _add_views(app: FastAPI, feed: Feed, fleet: Fleet) -> None:
    """Add the routes that only read."""

    def feed_for(request: Request) -> Feed:
        is_public = "public" in request.query_params or not request.scope[HAS_TOKEN]
        return feed.public if is_public and feed.public is not None else feed

    @app.get("/api/picture", responses=_PICTURE)
    async def picture(request: Request) -> Response:
        """Every row of every table, as it is now.

        Without the token, or with `?public`, a contest gives only what its projector shows.
        """
        feed.watched.set()
        return Response(feed_for(request).whole(), media_type="application/json")

    @app.get("/api/stream", responses=_STREAM)
    async def stream(request: Request) -> Response:
        """The whole picture, then its changes, as server-sent events."""
        shown = feed_for(request)
        return Stream(request, shown.join, shown.leave)

    @app.get("/api/recording", responses={404: _SENTENCE})
    async def recording() -> Response:
        """The current recording as far as it is written, or else the last one."""
        path = fleet.recording()
        if path is None:
            return told("There is no recording yet.", HTTPStatus.NOT_FOUND)
        with os_errors_told("cannot read the recording"):
            data = await asyncio.to_thread(path.read_bytes)
        name = f'attachment; filename="{path.name}"'.encode("ascii", "replace").decode()
        return Response(data, media_type="application/gzip", headers={"content-disposition": name})

    @app.get("/metrics", include_in_schema=False)
    async def metrics(request: Request) -> Response:
        text = metrics_text(feed_for(request))
        return Response(text, headers={"content-type": CONTENT_TYPE_LATEST})


def _add_actions(app: FastAPI, fleet: Fleet, access: Access) -> None:
    """Add the routes that change something."""

    async def controlled() -> None:
        if not access.control:
            raise HTTPException(
                HTTPStatus.FORBIDDEN,
                "This dashboard is read-only: start it with --control to change anything.",
            )

    @app.post("/api/replay", responses=_ERRORS)
    async def replay(wish: Clock) -> Sentence:
        """Set the clock of a replay. This changes only what is shown."""
        return Sentence(text=await fleet.replay(wish.at, wish.paused, wish.speed))

    @app.post("/api/play", responses=_ERRORS)
    async def play(wish: ChosenRun) -> Sentence:
        """Play a run of a study, and show its blocks. This changes only what is shown."""
        return Sentence(text=await fleet.play(wish.point, wish.run))

    @app.get("/api/access")
    async def allowed(request: Request) -> Allowed:
        """Whether requests from here may change anything. Everybody may read an open dashboard."""
        return Allowed(change=access.control and request.scope[HAS_TOKEN])

    changes = APIRouter(prefix="/api", dependencies=[Depends(controlled)], responses=_ERRORS)
    _add_node_actions(changes, fleet)
    _add_network_actions(changes, fleet)
    app.include_router(changes)


def _add_node_actions(to: APIRouter, fleet: Fleet) -> None:
    @to.post("/nodes/{name}/{action}")
    async def act(name: Name, action: NodeAction) -> Sentence:
        """Kill, freeze, thaw, restart, cut off or reconnect a node, or make it lie."""
        perform: Callable[[str], Awaitable[str]] = getattr(fleet, action)
        return Sentence(text=await perform(name))

    @to.post("/nodes")
    async def add(wish: NewNode) -> Sentence:
        """Add a node."""
        return Sentence(text=await fleet.add(wish.role))


def _add_network_actions(to: APIRouter, fleet: Fleet) -> None:
    @to.post("/loss")
    async def lose(wish: Loss) -> Sentence:
        """Lose a share of all messages."""
        return Sentence(text=await fleet.lose(wish.share))

    @to.post("/heal")
    async def heal() -> Sentence:
        """Restore all links, and lose no more messages."""
        return Sentence(text=await fleet.heal())

    @to.post("/jobs")
    async def submit(wish: NewJob) -> Sentence:
        """Submit a job to the pool."""
        return Sentence(text=await fleet.submit(wish.message, wish.upto))

    @to.post("/transactions")
    async def transact(wish: Transaction) -> Sentence:
        """Send a transaction."""
        return Sentence(text=await fleet.transact(wish.text))

    @to.post("/reorganise")
    async def reorganise() -> Sentence:
        """Replace the last blocks of a Bitcoin chain by a longer branch."""
        return Sentence(text=await fleet.reorganise())

    @to.post("/contest")
    async def direct(wish: Directed) -> Sentence:
        """Begin, pause or finish a contest, go on to another task or round, or mute a person."""
        word = str(wish.task) if wish.to == "task" else wish.person
        return Sentence(text=await fleet.direct(wish.to, word))

    @to.post("/recording")
    async def record(wish: Switch) -> Sentence:
        """Begin or end a recording."""
        return Sentence(text=await fleet.record(on=wish.on))


# The description of the API.


def _picture_message(network: str) -> type[msgspec.Struct]:
    """The type of a message with the whole picture, for built-in networks and this one."""
    pictures = [Picture(rows.About(each)) for each in (*registry.BUILT_IN, "study", network)]
    kinds = {table.name: table.kind for picture in pictures for table in picture.tables}
    tables = msgspec.defstruct(
        "Tables",
        [(name, dict[str, kind], {}) for name, kind in kinds.items()],  # type: ignore[valid-type]
        namespace={"__doc__": "Rows by table and key. Each kind of network has its own tables."},
    )
    return msgspec.defstruct(
        "PictureMessage",
        [("n", int), ("at", float), ("reset", Literal[True]), ("set", tables)],
        namespace={
            "__doc__": "A message of the stream. Only the first has `reset`; later ones may have"
            " keys to `drop`."
        },
    )


class _Api(FastAPI):
    """Adds the types of the rows to the description, since FastAPI does not know them."""

    def openapi(self) -> dict[str, object]:
        """The description. It is made when it is first asked for."""
        described = super().openapi()
        message = _picture_message(self.state.network)
        _, schemas = msgspec.json.schema_components([message], ref_template=_REF)
        described["components"]["schemas"].update(schemas)
        return described
