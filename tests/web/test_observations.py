"""What processes write and cores emit becomes the same observations."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from nonsuch.cli.logs import fact_logger
from nonsuch.networks.pool import facts
from nonsuch.web.observations import (
    FACT_CHARACTERS_MAX,
    LINE,
    TEXT_CHARACTERS_MAX,
    Observation,
    event_name,
    observed_fact,
    observed_line,
)
from tests.helpers.parts import simulated_of

FACT = facts.Worked("job", 0, 1000, 0.123456)


def test_a_fact_that_was_logged_is_the_fact_that_was_told(
    capsys: pytest.CaptureFixture[str],
) -> None:
    fact_logger(json=True, verbose=True)(FACT)
    line = capsys.readouterr().out
    read, told = observed_line(line, "miner-1", 0.0), observed_fact(FACT, "miner-1", 5.0)
    assert (read.node, read.fact, read.values) == (told.node, told.fact, told.values)
    # It says when it was written, to the microsecond.
    assert read.at > 1_700_000_000
    assert read.at != int(read.at)


def test_a_time_is_read_in_seconds() -> None:
    line = '{"event": "x", "timestamp": "1970-01-02T00:00:01.250000Z"}'
    assert observed_line(line, "a", 0.0) == Observation(86_401.25, "a", "x", {})


@pytest.mark.parametrize(
    ("kind", "name"),
    [(facts.MinerJoined, "miner joined"), (facts.Worked, "worked"), (facts.Restored, "restored")],
)
def test_a_kind_of_fact_has_a_name_in_words(kind: type, name: str) -> None:
    assert event_name(kind) == name


@pytest.mark.parametrize(
    "line",
    [
        "Node1 started on port 5000",
        "",
        "{",
        "{}",
        "[]",
        '{"event": "x"}',
        '{"event": 7, "timestamp": "2026-01-01T00:00:00Z"}',
        '{"event": "x", "timestamp": "tomorrow"}',
        "{" * 100_000,
        '{"a":' * 100_000,
        '{"event": "x", "timestamp": "2026-01-01T00:00:00Z", '
        + ", ".join(f'"{number}": 0' for number in range(65))
        + "}",
        "{" + " " * FACT_CHARACTERS_MAX + "}",
    ],
)
def test_any_other_line_is_its_text(line: str) -> None:
    observed = observed_line(line, "a", 7.0)
    assert observed == Observation(7.0, "a", LINE, {"text": line[:TEXT_CHARACTERS_MAX]})


@pytest.mark.slow
@given(st.text() | st.dictionaries(st.text(), st.text()).map(json.dumps))
def test_no_line_is_an_error(line: str) -> None:
    assert observed_line(line, "a", 7.0).node == "a"


@given(st.dictionaries(st.text(max_size=5), st.none() | st.integers(-9, 9) | st.text(max_size=5)))
def test_an_observation_is_written_and_read(values: dict[str, object]) -> None:
    observation = Observation(1.5, "a", "x", values)
    assert msgspec.json.decode(msgspec.json.encode(observation), type=Observation) == observation


class Odd(msgspec.Struct):
    value: object


class Mute:
    def __repr__(self) -> str:
        raise RuntimeError("no text")


def endless() -> list[object]:
    inner: list[object] = []
    inner.append(inner)
    return inner


ODD_FACTS = [
    *("a text", "\udcff", 7, 10**5000, None, b"\xff", [1], {1: 2}, ValueError("bad"), object()),
    *(Mute(), endless(), Odd(Odd), Odd(Mute()), Odd({b"key": 1}), Odd({(1, 2): 3}), Odd("\udcff")),
    Odd(10**5000),
]


@pytest.mark.parametrize("as_json", [False, True])
def test_any_object_is_logged_as_one_line(
    as_json: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    for fact in ODD_FACTS:
        fact_logger(json=as_json)(fact)
    lines = "".join(capsys.readouterr()).splitlines()
    assert len(lines) == len(ODD_FACTS)
    if as_json:
        assert observed_line(lines[0], "node", 0.0).values == {"text": "a text"}
        assert LINE not in {observed_line(line, "node", 0.0).fact for line in lines[:2]}
    else:
        assert lines[0].endswith(" str text='a text'")


async def test_a_simulated_fleet_goes_on_after_any_fact(tmp_path: Path) -> None:
    heard: list[bytes] = []
    fleet = simulated_of("pool")(
        1,
        seed=1,
        speed=50,
        recordings=tmp_path,
        control=True,
        hear=lambda observation: heard.append(msgspec.json.encode(observation)),
    )
    await fleet.start()
    before = len(heard)
    for fact in ODD_FACTS:
        fleet.world.tell("miner-1", fact)
    assert len(heard) == before + len(ODD_FACTS)
    assert json.loads(heard[before])["values"] == {"text": "a text"}
