"""The dashboard's routes: the page, the event stream, a typed API, and metrics.

The page loads nothing from other hosts. FastAPI's own documentation pages would, so they are off.
The description of the API is at /api/openapi.json.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Literal

import msgspec
from fastapi import FastAPI, Request
from fastapi.responses import Response
from fastapi.telemetry import TelemetryConfig
from prometheus_client import CONTENT_TYPE_LATEST
from starlette.exceptions import HTTPException

from nonsuch import registry
from nonsuch.errors import LocalError, os_errors_told
from nonsuch.text.addresses import is_loopback
from nonsuch.text.program import program, program_elsewhere
from nonsuch.web import actions, rows
from nonsuch.web.counts import metrics_text
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from nonsuch.web.guard import HAS_TOKEN, Access, Guard
from nonsuch.web.lesson import add_lesson
from nonsuch.web.linking import Links, add_links
from nonsuch.web.mining import Mining
from nonsuch.web.mining.routes import add_mining
from nonsuch.web.picture import Picture
from nonsuch.web.static import PAGE, Page, told
from nonsuch.web.stream import Stream


@dataclass(frozen=True)
class Sentence:
    """What was done, or what was wrong and what to do."""

    text: str


@dataclass(frozen=True)
class Allowed:
    """What the browser or program that asks may do, besides reading."""

    change: bool


async def _on_local_error(_request: Request, error: Exception) -> Response:
    return told(str(error), actions.status_of(error))


async def _on_http_error(_request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    response = told(str(error.detail), HTTPStatus(error.status_code))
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

    @app.get("/api/access")
    async def allowed(request: Request) -> Allowed:
        """Whether requests from here may change anything. Everybody may read an open dashboard."""
        return Allowed(change=access.control and request.scope[HAS_TOKEN])

    async def perform(request: Request) -> Sentence:
        path, body = request.scope["path"], await request.body()
        return Sentence(await actions.perform(fleet, path, body, control=access.control))

    for path, action in actions.ACTIONS.items():
        app.post(
            path,
            name=action.name,
            description=action.summary,
            responses=_ERRORS,
            openapi_extra=_request(action.wish),
        )(perform)


def _request(wish: type[actions.Wish] | None) -> dict[str, object]:
    """Describe what an action takes: a body, the parts of its path, or nothing."""
    if wish is not actions.OnNode:
        return {"requestBody": {"required": True, **_json(wish.__name__)}} if wish else {}
    fields = msgspec.structs.fields(wish)
    parts = ({"name": each.name, "schema": msgspec.json.schema(each.type)} for each in fields)
    return {"parameters": [{"in": "path", "required": True, **each} for each in parts]}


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
    """Adds the types of rows and requests to the description, since FastAPI does not know them."""

    def openapi(self) -> dict[str, object]:
        """The description. It is made when it is first asked for."""
        described = super().openapi()
        message = _picture_message(self.state.network)
        wishes = [each.wish for each in actions.ACTIONS.values() if each.wish]
        _, schemas = msgspec.json.schema_components([message, *wishes], ref_template=_REF)
        described["components"]["schemas"].update(schemas)
        return described
