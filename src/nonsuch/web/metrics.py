"""Metrics for Prometheus: the statistics of a node, and the numbers of a dashboard's picture.

A node's server runs in the event loop of the node, because only there its core may be used.
"""

from __future__ import annotations

import collections
from collections.abc import Callable, Iterator, Mapping
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, ClassVar, get_type_hints

import msgspec
import prometheus_client
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Mount, Route

from nonsuch.errors import LocalError
from nonsuch.live.httpserver import HttpServer
from nonsuch.reporting import Counter, Gauge, Measured
from nonsuch.support.text.encodings import escape_controls

if TYPE_CHECKING:
    from nonsuch.web.feed import Feed

Labels = str | tuple[str, ...]

AddressReport = Callable[[str], object]
"""Describes what a node knows of an address, or everything without one, in fields for JSON.

Raises `LocalError` if the address is invalid."""

REPORT_PATH = "/mining.json"
HEALTH_PATH = "/health"

_NAMES = {"rate": "hashes_per_second"}
"""Metric names that are clearer than the name of the field."""


class Statistics(Collector):
    """The metrics of one node, or of a dashboard."""

    def __init__(self, snapshot: Callable[[], Measured]) -> None:
        self._snapshot = snapshot

    def collect(self) -> Iterator[Metric]:
        """Called at each scrape."""
        statistics = self._snapshot()
        for field, hint in get_type_hints(type(statistics), include_extras=True).items():
            name = f"{statistics.metrics_prefix}_{_NAMES.get(field, field)}"
            for mark in getattr(hint, "__metadata__", ()):
                if isinstance(mark, Gauge | Counter):
                    yield _to_metric(name, mark, getattr(statistics, field))


def _to_metric(name: str, mark: Gauge | Counter, value: float | Mapping[Labels, float]) -> Metric:
    family = GaugeMetricFamily if isinstance(mark, Gauge) else CounterMetricFamily
    if not isinstance(value, Mapping):
        return family(name, mark.description, value)
    numbers = family(name, mark.description, labels=mark.labels)
    for labels, number in sorted({_escape_labels(key): value[key] for key in value}.items()):
        numbers.add_metric(labels, number)
    return numbers


def _escape_labels(labels: Labels) -> tuple[str, ...]:
    """Miners choose their names, and people read metrics in a terminal."""
    return tuple(map(escape_controls, [labels] if isinstance(labels, str) else labels))


def _create_registry(statistics: Callable[[], Measured]) -> prometheus_client.CollectorRegistry:
    registry = prometheus_client.CollectorRegistry()
    registry.register(Statistics(statistics))
    return registry


# A node.


def _health_route(statistics: Callable[[], Measured]) -> Route:
    async def answer(_request: Request) -> Response:
        outage = getattr(statistics(), "outage", "")
        status = HTTPStatus.SERVICE_UNAVAILABLE if outage else HTTPStatus.OK
        return PlainTextResponse(f"{escape_controls(outage) or 'ok'}\n", status)

    return Route(HEALTH_PATH, answer)


def _mining_json_route(report: AddressReport) -> Route:
    # Starlette calls it in the event loop because it is `async`. Only there the core may be read.
    async def answer(request: Request) -> Response:
        try:
            fields, status = report(request.query_params.get("address", "")), HTTPStatus.OK
        except LocalError as error:
            fields, status = {"error": str(error)}, HTTPStatus.NOT_FOUND
        text = escape_controls(msgspec.json.encode(fields).decode())
        return Response(text, status, media_type="application/json")

    return Route(REPORT_PATH, answer)


async def serve_metrics(
    statistics: Callable[[], Measured], host: str, port: int, report: AddressReport | None = None
) -> HttpServer:
    """Serve the metrics of a node, and its health. Raises `OSError` if the port is not available.

    With `report`, the server also has JSON at `REPORT_PATH`.
    """
    routes = [_health_route(statistics), *([] if report is None else [_mining_json_route(report)])]
    metrics = Mount("/", prometheus_client.make_asgi_app(_create_registry(statistics)))
    server = HttpServer(Starlette(routes=[*routes, metrics]))
    await server.listen(host, port)
    return server


# A dashboard.

_NODE = ("node",)


class _Counts(msgspec.Struct, frozen=True):
    """The numbers of a picture, and of the feed that shows it."""

    metrics_prefix: ClassVar = "nonsuch"

    dashboard_clients: Annotated[int, Gauge("Streams")]
    dashboard_clients_dropped: Annotated[
        int, Counter("Streams ended because the client was too slow")
    ]
    observations_unreadable: Annotated[int, Counter("Log events with invalid values")]
    facts: Annotated[Mapping[str, int], Counter("Log events observed", ("fact",))]
    nodes: Annotated[Mapping[tuple[str, str], int], Gauge("Nodes, by state", ("role", "state"))]
    node_rate: Annotated[Mapping[str, float], Gauge("Hashes per second", _NODE)]
    node_height: Annotated[Mapping[str, int], Gauge("Height of the tip", _NODE)]
    node_mined: Annotated[Mapping[str, int], Gauge("Blocks found", _NODE)]
    node_kept: Annotated[Mapping[str, int], Gauge("Blocks found that are on the best chain", _NODE)]
    rows: Annotated[Mapping[str, int], Gauge("Rows of each table", ("table",))]


def _dashboard_metrics(feed: Feed) -> _Counts:
    picture = feed.present or feed.picture  # A counter must not go back.
    nodes = picture.board.nodes.rows
    return _Counts(
        dashboard_clients=feed.clients,
        dashboard_clients_dropped=feed.dropped,
        observations_unreadable=picture.unreadable,
        facts=picture.facts,
        nodes=collections.Counter((row.role, row.state) for row in nodes.values()),
        node_rate={name: row.rate for name, row in nodes.items() if row.rate is not None},
        node_height={name: row.height for name, row in nodes.items() if row.height is not None},
        node_mined={name: row.mined for name, row in nodes.items()},
        node_kept={name: row.kept for name, row in nodes.items()},
        rows={table.name: len(table.whole()) for table in picture.tables},
    )


def metrics_text(feed: Feed) -> bytes:
    """The metrics of the picture, in the format `CONTENT_TYPE_LATEST`."""
    return prometheus_client.generate_latest(_create_registry(lambda: _dashboard_metrics(feed)))
