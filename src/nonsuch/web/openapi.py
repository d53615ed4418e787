"""The description of the dashboard's API, in OpenAPI 3.1.

msgspec makes the schemas from the types of rows and requests. Generated clients name their methods
after the ids of the operations, so an id must not change.
"""

from __future__ import annotations

import functools
import re
from http import HTTPStatus
from typing import Annotated, Literal, NamedTuple

import msgspec
from msgspec import Meta

from nonsuch import registry
from nonsuch.web import actions, rows
from nonsuch.web.picture import Picture


class Sentence(msgspec.Struct, frozen=True):
    """What was done, or what was wrong and what to do."""

    text: Annotated[str, Meta(title="Text")]


class Allowed(msgspec.Struct, frozen=True):
    """What the browser or program that asks may do, besides reading."""

    change: Annotated[bool, Meta(title="Change")]


class _Operation(NamedTuple):
    """A method at a path. It answers with `content`, or with one of `errors` and a sentence."""

    method: Literal["get", "post"]
    path: str
    name: str
    text: str
    content: dict[str, object]
    errors: tuple[int, ...] = ()
    request: type[actions.ApiRequest] | None = None


_INFO = {
    "title": "Nonsuch",
    "summary": "A proof-of-work network, live or replayed.",
    "version": "0.1.0",  # This is the version of the API, not of the package.
}

_REF = "#/components/schemas/{name}"


def _json_schema_ref(name: str) -> dict[str, object]:
    return {"application/json": {"schema": {"$ref": _REF.format(name=name)}}}


_SENTENCE = _json_schema_ref("Sentence")
_UNTYPED: dict[str, object] = {"application/json": {"schema": {}}}
_ACTION_ERRORS = (400, 403, 404, 409, 422)

_READING = (
    _Operation(
        "get",
        "/api/picture",
        "picture",
        "Every row of every table, as it is now.\n\n"
        "Without the token, or with `?public`, a contest gives only what its projector shows.",
        _json_schema_ref("PictureMessage"),
    ),
    _Operation(
        "get",
        "/api/stream",
        "stream",
        "The whole picture, then its changes, as server-sent events.",
        {**_UNTYPED, "text/event-stream": {"schema": {"type": "string"}}},
        errors=(503,),
    ),
    _Operation(
        "get",
        "/api/recording",
        "recording",
        "The current recording as far as it is written, or else the last one.",
        _UNTYPED,
        errors=(404,),
    ),
    _Operation(
        "get",
        "/api/access",
        "allowed",
        "Whether requests from here may change anything. Everybody may read an open dashboard.",
        _json_schema_ref("Allowed"),
    ),
)


@functools.cache
def description(network: str) -> dict[str, object]:
    """The whole document, for a dashboard that shows this network."""
    operations = [*_READING]
    operations += (
        _Operation(
            "post", path, action.name, action.summary, _SENTENCE, _ACTION_ERRORS, action.request
        )
        for path, action in actions.actions_of(network).items()
    )
    paths: dict[str, dict[str, object]] = {}
    for operation in operations:
        paths.setdefault(operation.path, {})[operation.method] = _describe_operation(operation)
    requests = [operation.request for operation in operations if operation.request]
    _, answers = msgspec.json.schema_components([Allowed, Sentence])
    types = [_picture_message_type(network), *requests]
    # In one call, msgspec would rename `Sentence` if a plug-in has a row with the same name.
    _, others = msgspec.json.schema_components(types, ref_template=_REF)
    components = {"schemas": answers | others}
    return {"openapi": "3.1.0", "info": _INFO, "paths": paths, "components": components}


def _describe_operation(operation: _Operation) -> dict[str, object]:
    answers = {"200": {"description": "Successful Response", "content": operation.content}}
    for status in operation.errors:
        answers[str(status)] = {"description": HTTPStatus(status).phrase, "content": _SENTENCE}
    return {
        "summary": operation.name.title(),
        "description": operation.text,
        "operationId": re.sub(r"\W", "_", f"{operation.name}{operation.path}_{operation.method}"),
        **_describe_request(operation.request),
        "responses": answers,
    }


def _describe_request(request: type[actions.ApiRequest] | None) -> dict[str, object]:
    """Describe what an action takes: a body, the parts of its path, or nothing."""
    if request is not actions.OnNode:
        content = request and _json_schema_ref(request.__name__)
        return {"requestBody": {"required": True, "content": content}} if request else {}
    fields = msgspec.structs.fields(request)
    parts = ({"name": field.name, "schema": msgspec.json.schema(field.type)} for field in fields)
    return {"parameters": [{"in": "path", "required": True, **part} for part in parts]}


def _picture_message_type(network: str) -> type[msgspec.Struct]:
    """The type of a message with the whole picture, for built-in networks and this one."""
    pictures = [Picture(rows.About(name)) for name in (*registry.built_in(), "study", network)]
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
