"""scrypt on generated code: its digests, its searches, and its memory."""

import functools
import hashlib
import json
import random
import subprocess
import sys
import threading
import weakref
from dataclasses import dataclass
from pathlib import Path

import pytest

from nonsuch import Alphabet, First, Halt, Hex, Lowest, Mask, Puzzle, Raw, Shares, Target, search
from nonsuch.errors import KernelUnavailable
from nonsuch.search import choice, machine, searcher
from nonsuch.search.code_loader import CodeLoader
from nonsuch.search.llvm.jit import calls_observed
from nonsuch.search.scrypt import code as scrypt
from nonsuch.search.scrypt import loop, romix
from nonsuch.search.scrypt.code import ScryptCode, tables_size
from nonsuch.search.scrypt.scanner import (
    NONCE_BYTES_MAX,
    ScryptScanner,
    memory_for,
    scrypt_code,
    tables_for,
)
from nonsuch.search.trace.fields import word_of
from nonsuch.support.basics import once_log
from nonsuch.support.system.memory_pages import Pages
from nonsuch.work.hashes import hash_function
from tests.helpers.threads import finish_loading

LITECOIN = json.loads((Path(__file__).parents[1] / "data" / "litecoin.json").read_text())
USUAL = Puzzle(b"usual", hash="scrypt")
NO_SHARES = Shares(Target(1))

# SHA-256 pads from 56 bytes on in another block, and PBKDF2 adds 4 bytes to a salt.
LENGTHS = 0, 1, 51, 52, 55, 56, 59, 60, 61, 63, 64, 65, 115, 116, 119, 120, 128
EDGES = [
    (hash_function(f"scrypt:{parameters}"), *rest)
    for parameters, *rest in (
        *(("n=2", size, 3, 8) for size in (*LENGTHS, 9000)),
        *((f"n=2,salt={bytes(range(size)).hex()}", 7, 2, 8) for size in LENGTHS),
        *((f"n=4,size={size}", 9, 2, 8) for size in (4, 31, 33, 1024)),
        *(("n=8,r=2", 9, count, 16) for count in (1, 4, 5, 7, 8, 9, 15, 16, 17, 33)),
        *(("n=8,r=3,p=3", 9, 7, tables) for tables in (4, 5, 7, 8, 16)),
        ("n=2,r=65", 9, 2, 4),  # PBKDF2 counts beyond one byte.
        ("n=1024", 80, 9, 16),
    )
]
"""A function, the length and the number of its messages, and the number of tables."""


def messages_of(size, count):
    return [random.Random(seed).randbytes(size) for seed in range(count)]


def generated(function, messages, tables=8):
    code = scrypt_code.load(None)
    tables = min(tables, code.tables_max)
    found = code.digests(function, messages, Pages(tables_size(function, tables)), tables, Halt())
    starts = range(0, len(found), len(found) // len(messages))
    return [found[start : start + function.size] for start in starts]


@pytest.fixture
def code():
    try:
        return scrypt_code.load(None)
    except KernelUnavailable as reason:
        pytest.skip(str(reason))


@pytest.fixture
def checked(code, monkeypatch):
    """The messages that `hashlib` gets, with the code in memory."""
    real, messages = hashlib.scrypt, []
    monkeypatch.setattr(
        hashlib, "scrypt", lambda text, **named: messages.append(text) or real(text, **named)
    )
    return messages


def allow(monkeypatch, size, processors=1):
    """A machine on which hashes may take this much."""
    monkeypatch.setattr(machine, "memory_limit", lambda: int(size / machine.MEMORY_SHARE))
    monkeypatch.setattr(machine, "processor_count", lambda: processors)
    monkeypatch.setattr(machine, "processor_quota", lambda: processors)


# Digests.


@pytest.mark.usefixtures("kernel_level")
def test_the_digests_are_those_of_hashlib_at_every_edge():
    for function, size, count, tables in EDGES:
        messages = messages_of(size, count)
        expected = [*map(function.digest, messages)]
        assert generated(function, messages, tables) == expected, (function.name, size, count)


@pytest.mark.usefixtures("code")
@pytest.mark.parametrize("model", ["skylake-avx512", "znver4", "znver5"])
def test_avx512_has_pairs_unless_the_processor_is_a_zen_4(monkeypatch, model):
    style = scrypt.style_for({"avx512"}, model)
    assert style.has_pairs == (model != "znver4")
    # LLVM divides the vectors if this processor's are narrower.
    monkeypatch.setattr(scrypt, "style_for", lambda *_: style)
    monkeypatch.setattr(scrypt_code, "load", functools.cache(lambda _: ScryptCode()))
    test_the_digests_are_those_of_hashlib_at_every_edge()


@pytest.mark.usefixtures("kernel_level")
def test_the_published_vectors():
    for password, salt, parameters, begins in (  # RFC 7914, section 12.
        (b"", b"", "n=16", "77d6576238657b203b19ca42c18a0497"),
        (b"password", b"NaCl", "n=1024,r=8,p=16", "fdbabe1c9d3472007856e7190d01e9fe"),
        (b"pleaseletmein", b"SodiumChloride", "n=16384,r=8", "7023bdcb3afd7348461c06cd81fd38eb"),
    ):
        function = hash_function(f"scrypt:{parameters},size=64,salt={salt.hex()}")
        assert generated(function, [password])[0].hex().startswith(begins)
    for block in LITECOIN["blocks"]:
        (digest,) = generated(USUAL.function, [bytes.fromhex(block["header"])])
        assert digest[::-1].hex() == block["hash"]


@pytest.mark.usefixtures("code")
def test_wrong_code_is_not_used(monkeypatch):
    monkeypatch.setattr(romix, "_ROTATIONS", (7, 9, 13, 17))
    with pytest.raises(KernelUnavailable, match="does not hash as hashlib"):
        ScryptCode()


@pytest.mark.usefixtures("code")
def test_code_that_misses_candidates_is_not_used(monkeypatch):
    monkeypatch.setattr(loop, "_BYTE_VALUES", 255)
    with pytest.raises(KernelUnavailable, match="does not hash as hashlib"):
        ScryptCode()


# Searches.


@dataclass(frozen=True)
class Uneven:
    count = 1000

    def encode(self, nonce):
        return b"%d" % nonce + b"." * (nonce % 3 * 40)


@pytest.mark.parametrize(
    "puzzle",
    [
        Puzzle(b"a", hash="scrypt:n=512"),
        Puzzle(bytes(70), Raw(4, "little"), bytes(3000), "scrypt:n=128,p=3,size=21", "little"),
        Puzzle(b"", Alphabet("ab", 1, 9), hash="scrypt:n=256,size=4", origin=3**161),
        Puzzle(b"a", Uneven(), hash="scrypt:n=128,r=2,size=70,salt=00ff").ends("abc")[0],
        Puzzle(b"a", hash="scrypt:n=256,size=21", highest=True),
    ],
)
def test_every_goal_is_exact_and_hashlib_checks_few_nonces(puzzle, checked):
    nonces = range(3, 302)
    ranks = {nonce: puzzle.prove(nonce).rank for nonce in nonces}
    limit = Target(sorted(ranks.values())[19])
    shares = tuple(nonce for nonce in nonces if limit.admits(ranks[nonce]))
    checked.clear()
    assert search(puzzle, nonces, Shares(limit), threads=2).shares == shares
    assert set(checked) >= {*map(puzzle.preimage, shares)}
    assert search(puzzle, nonces, First(limit), threads=1).proof.nonce == shares[0]
    outcome = search(puzzle, nonces, Lowest(), threads=1)
    assert (outcome.proof.nonce, outcome.hashes) == (min(ranks, key=ranks.get), len(nonces))
    assert len(checked) < 70


@pytest.mark.parametrize(
    ("puzzle", "start"),
    [
        (Puzzle(b"a", hash="scrypt:n=4"), 9_500),
        (Puzzle(b"a", Hex(), b"z", "scrypt:n=4,salt=").ends("1")[0], 0xE00),
        (Puzzle(b"a", hash="scrypt:n=4", order="little", highest=True), 1_000),
        (Puzzle(b"a", Raw(8, "little"), b"z", "scrypt:n=4,size=37", "little"), 2**64 - 1_003),
        (Puzzle(b"a", Raw(3, "big"), hash="scrypt:n=4,r=2,p=2,salt=5a", origin=3**161), 65_000),
        (Puzzle(b"a", Alphabet("za", 1, 12), hash="scrypt:n=4,size=4"), 0),
        (
            Puzzle(
                b"a",
                Mask(["xyz", "-", "9876543210", "ab", "?", "qZ+0123456789abcdef"]),
                hash="scrypt:n=4",
            ),
            7,
        ),
    ],
)
def test_the_code_writes_the_nonces_and_stops_only_at_candidates(code, puzzle, start):
    nonces, calls = range(start, start + 1_003), []
    words = {nonce: word_of(puzzle, puzzle.digest(nonce)) for nonce in nonces}
    limit = sorted(words.values())[5]
    scanner = ScryptScanner(puzzle, Halt(), code, 16)
    with calls_observed(lambda: calls.append(None)):
        found = [*scanner.candidates(nonces.start, nonces.stop, lambda: limit)]
    assert found == [nonce for nonce in nonces if words[nonce] <= limit]
    assert len(calls) // 2 < (50 if isinstance(puzzle.nonce, Alphabet) else 20)


def test_a_halt_ends_a_scan_and_its_whole_batches_count(code):
    halt, puzzle = Halt(), Puzzle(hash="scrypt:n=4")
    scanner = ScryptScanner(puzzle, halt, code, 8)
    steps = scanner.steps(10**15, 10**16, lambda: 0)
    next(steps)
    thread = threading.Thread(target=next, args=(steps,))
    thread.start()
    while thread.is_alive() and (reached := scanner.reached()) < 10**15 + 100:
        thread.join(0.001)
    halt.set()
    thread.join()
    assert reached <= scanner.position < 10**16


def test_litecoins_first_block_is_found_with_one_hash_by_hashlib(checked):
    header, nonce = bytes.fromhex(LITECOIN["genesis"]["header"]), LITECOIN["genesis"]["nonce"]
    puzzle = Puzzle(header[:76], Raw(4, "little"), hash="scrypt", order="little")
    outcome = search(puzzle, range(nonce - 999, nonce + 601), Shares(Target(2**236)), threads=1)
    assert (outcome.shares, checked) == ((nonce,), [header])


@pytest.mark.usefixtures("code")
def test_only_a_long_search_gets_the_code_and_does_not_wait_for_it(monkeypatch):
    asked, searched, halt = threading.Event(), threading.Event(), Halt()
    loader = CodeLoader(lambda _: (asked.set(), searched.wait(60)))
    monkeypatch.setattr(choice, "scrypt_code", loader)
    search(USUAL, range(20), Lowest())
    assert not loader.is_loading
    search(USUAL, range(10**9), Lowest(), halt=halt, progress=lambda now: now.hashes and halt.set())
    assert asked.wait(60)
    assert loader.is_loading
    searched.set()
    finish_loading()


@pytest.mark.parametrize(
    ("puzzle", "count", "goal"),
    [
        (USUAL, 7, NO_SHARES),
        (USUAL, 20, Shares(Target.from_work(2))),
        (Puzzle(bytes(NONCE_BYTES_MAX), hash="scrypt:n=2048"), 8, NO_SHARES),
        (Puzzle(bytes(513), hash="scrypt:n=2"), 200, NO_SHARES),
        (Puzzle(hash="scrypt:n=2"), 20, NO_SHARES),
    ],
    ids=["few nonces", "easy shares", "long message", "mostly SHA-256", "short search"],
)
def test_hashlib_searches_alone(puzzle, count, goal, checked):
    search(puzzle, range(count), goal, threads=1)
    assert len(checked) == count


def test_a_halt_ends_the_hashes_of_a_step_and_they_do_not_count(code, monkeypatch):
    halt, digests, found = Halt(), code.digests, []

    def halted(*arguments):
        halt.set()
        found.append(digests(*arguments))
        return found[0]

    monkeypatch.setattr(code, "digests", halted)
    outcome = search(USUAL, range(99), NO_SHARES, threads=1, halt=halt)
    assert (outcome.stopped, outcome.hashes) == (True, 0)
    assert not found[0].startswith(USUAL.digest(0))


# Memory.


@pytest.mark.parametrize(
    ("mebibytes", "processors", "threads", "tables"),
    [(137, 1, 1, 16), (135, 1, 1, 8), (200, 4, 1, 5), (200, 1, 4, 5), (39, 1, 1, 0)],
)
def test_a_thread_has_the_tables_that_fit(monkeypatch, mebibytes, processors, threads, tables):
    allow(monkeypatch, mebibytes << 20, processors)
    assert tables_for(Puzzle(hash="scrypt:n=8192,r=8"), threads) == tables


def test_the_limit_of_a_node_holds_in_its_worker_processes():
    program = "from nonsuch.search.machine import *; print(thread_memory(1))"
    with machine.thread_memory_limited(2):
        assert tables_for(USUAL) == 8
        assert int(subprocess.check_output([sys.executable, "-c", program])) == 2 << 20
    assert tables_for(USUAL) == 16


@pytest.mark.usefixtures("code")
def test_all_searches_together_keep_to_the_memory_and_free_it(monkeypatch):
    allow(monkeypatch, allowed := memory_for(USUAL, 16))
    monkeypatch.setattr(searcher, "STRIPE_SECONDS", 0.001)
    alive, totals = weakref.WeakSet(), []

    def counted(size):
        alive.add(pages := Pages(size))
        totals.append(sum(each.size for each in alive))
        return pages

    monkeypatch.setattr(machine, "Pages", counted)
    search(USUAL, range(500), NO_SHARES, threads=1)
    assert len(totals) == 1, "all stripes use the same pages"
    puzzles = USUAL, USUAL, Puzzle(hash="scrypt:n=512,r=3")
    threads = [threading.Thread(target=search, args=(p, range(500), NO_SHARES)) for p in puzzles]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert max(totals) <= allowed
    assert not alive


def test_hashlib_goes_on_if_the_system_refuses_the_tables(monkeypatch, checked, caplog):
    monkeypatch.setattr(machine, "Pages", lambda _: Pages(2**62))
    once_log.logged.clear()
    assert search(USUAL, range(20), NO_SHARES, threads=1).hashes == len(checked) == 20
    assert "the system does not give 2 MiB" in caplog.text
