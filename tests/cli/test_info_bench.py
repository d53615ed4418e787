"""`nonsuch info` and `nonsuch bench`: facts about a machine, whichever it is."""

from __future__ import annotations

import platform
from typing import TYPE_CHECKING

import msgspec
import pytest

import nonsuch
from nonsuch.search import measure
from nonsuch.search.cpu.backends import BACKENDS

if TYPE_CHECKING:
    from tests.cli.conftest import Run

PRESETS_MEASURED = ["plain", "liteminer", "race", "gossip", "coordinator", "bitcoin"]


class Info(msgspec.Struct, forbid_unknown_fields=True):
    """What `info --json` promises."""

    nonsuch: str
    python: str
    system: str
    architecture: str
    threads: int
    cache: str | None
    processor: str | None
    compiler: str | None
    features: list[str]
    kernels: dict[str, str]
    rates: dict[str, dict[str, float]]
    fallback: str | None
    gpus: list[dict[str, object]]
    no_gpu: str | None
    unused_drivers: list[str]
    hashes: list[str]
    search: dict[str, object] | None


def read_info(output: str) -> Info:
    return msgspec.json.decode(output, type=Info)


@pytest.fixture(autouse=True)
def _short_measurements(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nonsuch.cli.commands.info.SEARCH_SECONDS", 0.01)
    monkeypatch.setattr(measure, "_NONCES_MIN", 20_000)
    monkeypatch.setattr(measure, "_WARM_SECONDS", 0)
    monkeypatch.setattr(measure, "_SERIAL_SECONDS_MIN", 0)


@pytest.mark.without_llvmlite
def test_info_names_the_fastest_back_end_or_says_why_there_is_none(run: Run) -> None:
    info = read_info(run("info", "--json").output)
    assert (info.nonsuch, info.python) == (nonsuch.__version__, platform.python_version())
    assert info.threads >= 1
    assert info.fallback or set(info.kernels) == {"sha256", "sha256d"}
    # A close result goes to the assembly loop, or to the shorter code.
    backends = (backend for row in BACKENDS.values() for backend in row if backend.bits == 32)
    factors = {backend.name: backend.preference for backend in backends}
    for kind, name in info.kernels.items():
        scores = {other: rate * factors[other] for other, rate in info.rates[kind].items()}
        assert scores[name] == max(scores.values()) > 0


@pytest.mark.without_llvmlite
def test_info_for_people_begins_with_the_version(run: Run) -> None:
    answer = run("info")
    assert answer.facts["nonsuch"].startswith(f"{nonsuch.__version__}, Python ")
    assert {"processor", "kernel"} <= set(answer.facts)
    assert (answer.code, answer.errors) == (0, "")


def test_the_environment_can_forbid_the_kernel_and_the_cache(run_process: Run) -> None:
    forbidden = {"NONSUCH_CPU_FEATURES": "none", "NONSUCH_CACHE": "off"}
    info = read_info(run_process("info", "--json", **forbidden).output)
    assert info.fallback
    assert (info.kernels, info.rates, info.cache) == ({}, {}, None)
    assert "hashlib instead" in run_process("info", **forbidden).output


@pytest.mark.without_llvmlite
def test_bench_measures_one_preset(run: Run) -> None:
    answer = run("bench", "--preset", "race", "--seconds", "0.01", "--rounds", "1", "--json")
    measured = msgspec.json.decode(answer.output, type=dict[str, dict[str, object]])
    assert list(measured) == ["race"]
    assert {"search", "hashlib", "midstate", "serial"} <= set(measured["race"])
    assert (answer.code, answer.errors) == (0, "")


def test_bench_measures_every_preset_and_prints_a_table(run: Run) -> None:
    answer = run("bench", "--seconds", "0.001", "--rounds", "1")
    heading, *rows = answer.output.splitlines()
    assert heading.split()[:3] == ["preset", "search", "hashlib"]
    assert [row.split()[0] for row in rows] == PRESETS_MEASURED
    assert all("H/s" in row for row in rows)
    assert heading.split()[-2] == "serial"
    assert all(" % " in row or row.endswith("hashlib") for row in rows)


@pytest.mark.without_llvmlite
@pytest.mark.parametrize("name", ["sha512d", "scrypt:n=16,r=1,p=1,size=32"])
def test_info_shows_the_code_of_any_function(run: Run, name: str) -> None:
    info = read_info(run("info", "--hash", name.upper(), "--json").output)
    assert name.partition(":")[0] in info.hashes
    assert info.search["hash"] == name
    assert info.search["code"] == (info.kernels[name] if info.features else "hashlib")


def test_info_names_the_library_of_a_function_without_generated_code(run: Run) -> None:
    facts = run("info", "--hash", "argon2id:m=64").facts
    assert facts["kernel"].startswith("none, argon2-cffi instead: ")
    assert facts["search"].endswith("H/s a thread, with argon2-cffi")


def test_bench_measures_a_function_that_has_no_midstate(run: Run) -> None:
    command = "bench", "--hash", "argon2id:m=4096", "--seconds", "0.01", "--rounds", "1"
    heading, row = map(str.split, run(*command).output.splitlines())
    assert (heading[2], row[0], row[-4:]) == ("argon2-cffi", "plain", [*"---", "argon2-cffi"])
    measured = msgspec.json.decode(run(*command, "--preset", "bitcoin", "--json").output)["bitcoin"]
    assert (measured["hash"], measured["midstate"]) == ("argon2id:m=4096,t=2,p=1,size=32", None)


def test_the_version_and_the_help_are_on_standard_output(run: Run) -> None:
    assert run("--version").output == f"nonsuch {nonsuch.__version__}\n"
    nothing = run()
    assert nothing.output == run("--help").output == run("-h").output
    assert (nothing.code, nothing.errors) == (0, "")


def test_help_fits_eighty_columns_and_names_every_preset(run: Run) -> None:
    for command in ("solve", "verify", "bench", "info"):
        lines = run(command, "--help", COLUMNS="80").output.splitlines()
        assert max(map(len, lines)) <= 80
        assert lines[0].startswith(f"Usage: nonsuch {command} [OPTIONS]")
    text = run("solve", "--help", COLUMNS="80").output
    assert all(f"    {name} " in text for name in nonsuch.PRESETS)
