"""Programs that use the API of a released dashboard get the same answers from this one."""

from __future__ import annotations

import json
from pathlib import Path

from tests.web.served import CONTROL, Stage, served

RELEASED = json.loads((Path(__file__).parents[1] / "data" / "dashboard_api.json").read_bytes())


async def exchange(stage: Stage, method: str, path: str, body: str) -> list[object]:
    """The status, three headers and the body of the answer."""
    answer = await (
        stage.post(path, body.encode()) if method == "POST" else stage.ask(method, path)
    )
    headers = (answer.headers.get(name) for name in ("content-type", "allow", "location"))
    return [answer.status, *headers, answer.body.decode()]


def without_prose(value: object) -> object:
    """Descriptions may change. That of status 422 also depends on the version of Python."""
    if not isinstance(value, dict):
        return value
    return {key: "" if key == "description" else without_prose(each) for key, each in value.items()}


async def test_valid_and_invalid_requests_get_the_released_answers(tmp_path: Path) -> None:
    async with served(tmp_path, CONTROL) as stage:
        for request, answer in RELEASED["exchanges"]:
            assert await exchange(stage, *request) == answer, request


async def test_operations_keep_their_ids_parameters_and_schemas(tmp_path: Path) -> None:
    async with served(tmp_path) as stage:
        described = without_prose(json.loads((await stage.ask("GET", "/api/openapi.json")).body))
    for keys, released in RELEASED["openapi"]:
        found = described
        for key in keys:
            found = found[key]
        assert found == released, keys
