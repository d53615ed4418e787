"""`nonsuch.submit` and jobs of other formats, with a real pool, relay and miner."""

import asyncio
import contextlib
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time

import pytest

import nonsuch
from nonsuch import Hex, LocalError, Puzzle, Target
from nonsuch.networks.pool import submitting as client
from nonsuch.networks.pool.messages import Answer
from nonsuch.protocols.frames import framed
from nonsuch.protocols.tokens import key_of
from tests.cli.conftest import run_here
from tests.helpers.ports import free_port
from tests.manual.test_readme import ROOT
from tests.processes.conftest import EVENT_SECONDS, Network
from tests.search.test_published import PUBLISHED
from tests.work.test_formats import NOSTR

TOKEN = "open sesame"
EASY = Target.from_zero_digits(3)


def test_jobs_of_all_formats_go_through_a_relay_to_an_engine(network: Network) -> None:
    pool, relay_port = network.pool("--audit", "1"), str(free_port())
    network.start("pool", "--port", relay_port, "--upstream", network.address, "--json")
    network.start("miner", relay_port, "--engine", "processes", "--threads", "1", "--json")
    note = Puzzle("a note", Hex(6), " with text after its nonce" * 10)
    for puzzle, target in (
        note.begins("bee"),
        Puzzle("salt", order="little").least(2**256 - 2**244),
        note.equals(note.prove(12_345).hexdigest),
        note.equals(f"{int(note.prove(12_345).hexdigest, 16) - 1:064x}"),
    ):
        answer = nonsuch.submit(network.address, puzzle, target, upto=20_000)
        assert answer == nonsuch.first(puzzle, target, stop=20_001)
    assert answer is None

    seen = []
    lowest = nonsuch.submit(network.address, "hello", upto=5_000, start=300, progress=seen.append)
    assert lowest == nonsuch.search("hello", range(300, 5_001), nonsuch.Lowest()).proof
    assert (seen[-1].hashes, seen[-1].total, seen[-1].best) == (4_701, 4_701, lowest)

    seen.clear()
    proof = nonsuch.submit(network.address, "hello", EASY, progress=seen.append)
    assert proof.nonce < seen[-1].hashes < 2**40, "nonces behind the answer were not hashed"

    slow, target = "scrypt:n=64", Target.from_work(100)
    proof = nonsuch.submit(network.address, "hello", target, hash=slow, progress=seen.append)
    assert proof == seen[-1].best == nonsuch.first("hello", target, hash=slow)

    vector = NOSTR["vectors"][-1]
    event = "--preset", "nostr", json.dumps(vector["event"]), "--zero-bits", "12"
    assert json.loads(run_here("submit", network.address, *event).output) == vector["mined"]
    assert not pool.has_seen("cheated")


async def test_proofs_of_nano_and_bitmessage_come_from_a_pool_and_its_journal(network) -> None:
    def ask():
        return asyncio.gather(
            *(
                nonsuch.submit_async(network.address, *asked, start=nonce - 20_000, job=f"{nonce}")
                for *asked, nonce in PUBLISHED.values()
            )
        )

    pool, miner = network.pool("--audit", "1"), network.miner()
    published = [nonce for *_, nonce in PUBLISHED.values()]
    assert [proof.nonce for proof in await ask()] == published
    assert not pool.has_seen("cheated")
    miner.kill()
    pool.kill()
    network.pool()
    assert [proof.nonce for proof in await ask()] == published, "no miner has searched again"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_during_or_between_jobs_keeps_the_proofs_so_far(network, number) -> None:
    pool = network.pool()
    network.miner()
    lower = "import nonsuch.networks.pool.cli.submit as s; s.PROOFS_MAX = 2"
    script = f"import sys, nonsuch.cli; {lower}; nonsuch.cli.main(sys.argv[4:])"
    asked = "submit", network.address, "a", "--zeros", "3", "--count", "1e6"
    client = network.start(*asked, before=(sys.executable, "-c", script))
    for _ in range(4):
        pool.wait_for("job accepted")
    client.signal(number)
    assert client.wait() == 128 + number, client.errors
    nonces = [int(each) for each in re.findall(r"nonce +(\d+)", client.output)]
    assert len(nonces) >= 6
    assert nonces == [each.nonce for each in nonsuch.proofs("a", EASY, stop=nonces[-1] + 1)]


def test_the_proofs_of_a_job_that_still_runs_can_be_seen_and_survive_a_signal(network) -> None:
    pool = network.pool("--shard-seconds", "0.2")
    network.miner()
    client = network.start("submit", network.address, "a", "--zeros", "5", "--count", "10000")
    job, seen = pool.wait_for("job accepted")["job"], [[]]
    while len(seen) < 2:
        shown = json.loads(run_here("status", network.address, job, "--json").output)["proofs"]
        seen += [shown] if shown != seen[-1] else []
    with nonsuch.Client(network.address) as other:
        watched = other.job(job)
        later = watched.progress.seconds + 1  # After two rounds, the command has read them too.
        while watched.progress.seconds < later:
            time.sleep(0.02)
    client.signal(signal.SIGINT)
    assert client.wait() == 130, client.errors
    nonces = [int(text) for text in re.findall(r"nonce +(\d+)", client.output)]
    assert nonces[: len(seen[1])] == [proof["nonce"] for proof in seen[1]]
    assert nonces == [proof.nonce for proof in nonsuch.solve("a", zeros=5, count=len(nonces))]
    assert f"job {job} goes on" in client.errors


def test_the_script_of_the_documentation_gets_its_answer(network: Network) -> None:
    network.pool(NONSUCH_TOKEN=TOKEN)
    network.miner(NONSUCH_TOKEN=TOKEN)
    script = [sys.executable, ROOT / "src/nonsuch/samples/pool_client.py", network.address]
    variables = {**os.environ, "NONSUCH_TOKEN": TOKEN}
    printed = subprocess.check_output(script, env=variables, text=True, timeout=EVENT_SECONDS)
    *progress, answer = printed.splitlines()
    nonce, digits = answer.split()
    assert Puzzle("Your transaction data").prove(int(nonce)).hexdigest == digits < "000001"
    assert " hashes in " in progress[0]


async def test_a_cancelled_call_withdraws_its_job_unless_the_job_has_an_id_of_its_own(
    network: Network, caplog: pytest.LogCaptureFixture
) -> None:
    certificate, key = network.certificate()
    pool = network.pool("--tls-cert", str(certificate), "--tls-key", str(key), NONSUCH_TOKEN=TOKEN)
    access = {"token": key_of(TOKEN), "tls": ssl.create_default_context(cafile=certificate)}

    def submit(**options):
        return nonsuch.submit_async(network.address, "hello", EASY, **access | options)

    for job in ("mine", None):
        accepted = asyncio.Event()
        task = asyncio.create_task(submit(job=job, progress=lambda _, told=accepted: told.set()))
        await accepted.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
    assert pool.wait_for("job ended")["job"] != "mine"
    assert "the pool has no miners; the job waits for one" in caplog.text
    assert len(caplog.records) == 2, "nothing else is worth a warning"
    with pytest.raises(ZeroDivisionError):
        await submit(progress=lambda _: 1 / 0)
    pool.wait_for("job ended", reason="withdrawn")
    with pytest.raises(LocalError, match="the token is wrong"):
        await submit(token="guessed")

    network.miner("m", "--tls-ca", str(certificate), NONSUCH_TOKEN=TOKEN)
    pool.wait_for("job finished", job="mine")
    assert await submit(job="mine") == nonsuch.first("hello", EASY)

    def kill_the_pool(_now: nonsuch.Progress) -> None:
        pool.kill()
        raise InterruptedError

    with pytest.raises(InterruptedError):
        await nonsuch.submit_async(
            network.address, "a", upto=2**60, progress=kill_the_pool, **access
        )
    assert f"to end it: nonsuch cancel {network.address} " in caplog.text


def test_a_notebook_waits_for_a_pool_and_its_interrupt_withdraws_the_job(network, kernel) -> None:
    pool = network.pool()
    call = f"nonsuch.submit({network.address!r}, 'hello', upto=%d, progress=%s)"
    kernel.run("import nonsuch, threading")
    stopped = kernel.run(call % (10**9, True), interrupt_at="H/s", may_fail=True)
    assert stopped.error == "KeyboardInterrupt"
    assert stopped.shown["text/plain"].startswith("stopped · 0% · ")
    pool.wait_for("job ended", reason="withdrawn")

    # The pool needs no miner for one nonce.
    answered = kernel.run(call % (0, "lambda _: print(threading.current_thread().name)") + ".nonce")
    assert (answered.shown["text/plain"], {*answered.stdout.split()}) == ("0", {"MainThread"})


@pytest.mark.parametrize(
    ("options", "advice"),
    [
        ({}, "a job needs an end"),
        ({"target": 4}, "from_zero_digits"),
        ({"upto": 2**64}, "too large"),
        ({"upto": 5, "start": 6}, "the range is empty"),
        ({"upto": 5, "job": ""}, "1 to 128 characters"),
        ({"upto": 5, "token": None}, "a token must be a text"),
        ({"upto": 5, "tls": "ca.pem"}, "cafile="),
        ({"upto": 5}, "127.0.0.1"),
        ({"target": EASY}, "127.0.0.1"),
    ],
)
def test_an_invalid_job_or_a_missing_pool_is_an_error(options, advice, monkeypatch) -> None:
    monkeypatch.setattr(client, "FIRST_CONTACT_SECONDS", 0.0)
    with pytest.raises(LocalError, match=advice):
        nonsuch.submit(f"127.0.0.1:{free_port()}", "hello", **options)


# Answers that are wrong, or very unlikely to be the best.

LATE = next(n for n in range(2_000_000, 2_100_000) if Puzzle("hello").prove(n).verify(EASY))


@contextlib.contextmanager
def hasty_pool(answer):
    """The address of a pool that answers the first bytes of one client with `answer(bytes)`."""

    def serve() -> None:
        with server.accept()[0] as connection:
            heard = b""
            while not (said := answer(heard)):
                heard += connection.recv(4096)
            connection.sendall(said)
            while connection.recv(4096):
                pass

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{server.getsockname()[1]}"


def pool_that_answers(nonce):
    def answer(heard: bytes) -> bytes:
        job = re.search(rb"submit.([0-9a-f]{16})", heard)
        return framed(Answer(job[1].decode(), nonce, 1, 1.0)) if job else b""

    return hasty_pool(answer)


def liteminer_answer(heard: bytes) -> bytes:
    """Nonce 9898, the lowest up to 9999: the bytes of Go's encoder, in networks/third-party.md."""
    proof = "1cff8201060108627261646669747a04f9050b0af9732d6c01fe26aa00"
    descriptor = heard[: heard[0] + 1] if heard else b""  # It is the same in both directions.
    return descriptor + bytes.fromhex(proof) if b"bradfitz" in heard else b""


@pytest.mark.parametrize(("upto", "chance"), [(9999, ""), (2_000_000, "1e-66")])
def test_submit_warns_of_a_liteminer_pool_that_answers_too_early(upto: int, chance: str) -> None:
    """One hash in 12,997 is lower than that of nonce 9898."""
    arguments = "bradfitz", "--upto", str(upto), "--liteminer"
    with hasty_pool(liteminer_answer) as pool:
        plain = run_here("submit", pool, *arguments)
    with hasty_pool(liteminer_answer) as pool:
        report = json.loads(run_here("submit", pool, *arguments, "--json").output)
    assert (plain.code, plain.facts["nonce"], report["nonce"]) == (0, "9898", 9898)
    assert report["verified"] == ("checked" in plain.facts) == (not chance)
    if chance:
        assert f"the lowest of the range is below {chance};" in report["warning"]
        assert f"warning: {report['warning']}" in plain.errors
    else:
        assert "warning" not in report
        assert "warning" not in plain.errors


@pytest.mark.parametrize(
    ("target", "nonce", "claim"),
    [
        (None, 0, "this hash is the lowest of the range"),
        (EASY, None, "no nonce of the range meets the target"),
        (EASY, LATE, "no earlier nonce"),
    ],
)
def test_python_logs_a_warning_for_an_unlikely_answer(target, nonce, claim, caplog) -> None:
    with pool_that_answers(nonce) as pool:
        proof = nonsuch.submit(pool, "hello", target, upto=10_000_000)
    assert (proof and proof.nonce) == nonce
    assert f"the chance that {claim}" in caplog.text


@pytest.mark.parametrize(
    ("message", "zeros", "upto", "nonce", "why"),
    [
        ("x", None, 1000, 84, "names nonce 84, but a search on this machine finds nonce 919"),
        ("hello", 3, 20_000, None, "names no nonce, but .* finds nonce 10284"),
        ("hello", 3, 2**60, 100_004, "names nonce 100004, but .* finds nonce 10284"),
        ("hello", 3, 2**60, LATE + 1, "does not meet the target"),
    ],
)
def test_a_wrong_answer_is_refused(message, zeros, upto, nonce, why) -> None:
    options = "--upto", str(upto), *(("--zeros", str(zeros)) if zeros else ())
    with pool_that_answers(nonce) as pool:
        done = run_here("submit", pool, message, *options)
    assert (done.code, done.output) == (2, "")
    assert re.search(why, done.errors)
    with pool_that_answers(nonce) as pool, pytest.raises(LocalError, match=why):
        nonsuch.submit(pool, message, zeros and Target.from_zero_digits(zeros), upto=upto)


@pytest.mark.parametrize(
    ("options", "nonce", "checked", "trusted"),
    [
        ("--upto 200000", 156_056, "a search on this machine", None),
        ("--upto 2000000", 156_056, "the hash is about as low", "this hash is the lowest"),
        ("--zeros 3", LATE, "the hash meets the target", "no earlier nonce"),
        ("--zeros 20 --upto 1e9", None, None, "no nonce of the range"),
    ],
)
def test_submit_says_what_it_has_checked_and_what_it_trusts(options, nonce, checked, trusted):
    with pool_that_answers(nonce) as pool:
        facts = run_here("submit", pool, "hello", *options.split()).facts
    for line, words in (("checked", checked), ("trusted", trusted)):
        assert words in facts[line] if words else line not in facts
