"""A pool, its miners and its clients: real processes, real sockets, real signals."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import random
import signal
import socket
import subprocess
import sys
import time
import urllib.parse
import urllib.request
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec
import pytest

import nonsuch
from nonsuch.networks.pool.messages import Refused, Welcome
from nonsuch.networks.pool.statistics import PoolStatistics
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.protocols.tokens import key_of
from tests.helpers.ports import free_port

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.processes.conftest import Network, Process

from tests.cli.conftest import Answer, run_here
from tests.processes.conftest import EVENT_SECONDS, answer_of, exact

SMALL = 300_000
"""A range that any search is through with in half a second."""

CHAOS_SECONDS = float(os.environ.get("CHAOS_SECONDS", "1.5"))
"""How long the chaos goes on; a minute is the long form."""

pytestmark = pytest.mark.timeout(180 + 4 * CHAOS_SECONDS)


@pytest.mark.quick
@pytest.mark.without_llvmlite
def test_a_pool_three_miners_and_a_client(network: Network) -> None:
    pool = network.pool()
    miners = [network.miner(f"miner {number}") for number in range(3)]
    for _ in miners:
        pool.wait_for("miner joined")
    answer = network.answer("Your transaction data", SMALL)
    assert answer.nonce == nonsuch.solve("Your transaction data", SMALL).nonce
    assert answer.verified
    for miner in miners:
        miner.signal(signal.SIGINT)
        assert miner.wait() == 0
        assert miner.facts[-1]["event"] == "stopped"
    pool.signal(signal.SIGTERM)
    assert pool.wait() == 0
    assert pool.facts[-1]["event"] == "stopped"
    assert pool.errors == ""


def test_solve_with_a_pool_is_submit(network: Network) -> None:
    network.pool()
    network.miner()
    client = run_here("solve", "hello", "--upto", "9999", "--pool", network.address)
    assert client.facts["nonce"] == str(nonsuch.solve("hello", 9999).nonce)


def test_a_target_is_met_by_the_first_nonce_that_meets_it(network: Network) -> None:
    network.pool()
    network.miner("a")
    network.miner("b")
    client = run_here("submit", network.address, "hello", "--zeros", "5")
    first = nonsuch.first("hello", nonsuch.Target.from_zero_digits(5))
    assert first is not None
    assert client.facts["nonce"] == str(first.nonce)


def test_status_shows_the_letters_of_a_detached_job_after_a_kill(network: Network) -> None:
    pool, end = network.pool(), hashlib.sha256(b"my cat sleeps").hexdigest()[-11:]
    question = "--template", "my {nonce:[a-z]{1,4}} sleeps", "--ends", end
    job = run_here("submit", network.address, *question, "--detach").output.strip()
    table = run_here("status", network.address).output
    assert "my {nonce" in table
    assert "zzzz" not in table  # No miner has searched, so the last nonce is not the best so far.
    pool.kill()
    network.pool()
    network.miner()
    assert run_here("status", network.address, job, "--wait").facts["written"] == "cat"
    shown = json.loads(run_here("status", network.address, job, "--json").output)
    assert (shown["nonce"], shown["characters"]) == (2073, "cat")


def test_a_job_waits_for_miners_and_its_client_is_told(network: Network) -> None:
    pool = network.pool()
    client = network.submit("patience", SMALL)
    pool.wait_for("job accepted", miners=0)
    client.wait_for_complaint("the pool has no miners; the job is queued")
    network.miner()
    assert answer_of(client).nonce == nonsuch.solve("patience", SMALL).nonce


def test_miners_wait_for_a_pool_that_is_not_there_yet(network: Network) -> None:
    miner = network.miner()
    miner.wait_for("connection lost")
    network.pool()
    miner.wait_for("pool reached")
    assert network.answer("late", SMALL).found
    # However often it tried, it complained once.
    events = [fact["event"] for fact in miner.facts]
    assert events[: events.index("pool reached")].count("connection lost") == 1


@pytest.mark.quick
def test_a_pool_that_is_killed_goes_on_where_it_was(
    network: Network, hash_count: Callable[[float], int]
) -> None:
    upto = hash_count(5)
    pool = network.pool("--shard-seconds", "0.1")
    miners = [network.miner(name, "--verbose") for name in ("a", "b")]
    client = network.submit("kill -9", upto)
    pool.wait_for("job accepted")  # Miners get leases before the job is on disk.
    miners[0].wait_for("worked")
    pool.kill()
    for miner in miners:
        miner.wait_for("connection lost")
    again = network.pool("--shard-seconds", "0.1")
    restored = again.has_seen("restored")
    assert [fact["jobs"] for fact in restored] == [1]
    for miner in miners:
        miner.wait_for("worked")
    network.fast_miner()
    answer = answer_of(client)
    assert answer.nonce == exact("kill -9", upto).nonce
    finished = again.wait_for("job finished")
    assert finished["nonce"] == answer.nonce


def test_a_client_leaves_and_comes_back_for_its_answer(network: Network) -> None:
    network.pool()
    client = run_here(
        "submit", network.address, "detached", "--upto", str(SMALL), "--detach", "--json"
    )
    assert client.code == 0
    job = json.loads(client.output)["job"]
    network.miner()
    back = run_here("status", network.address, job, "--wait", "--json")
    assert back.code == 0, back.errors
    nonce = json.loads(back.output)["nonce"]
    assert nonce == nonsuch.solve("detached", SMALL).nonce
    # And once more, now that it is finished.
    later = run_here("status", network.address, job, "--json")
    assert later.code == 0
    assert json.loads(later.output)["nonce"] == nonce
    assert f"{SMALL + 1:,}, 100.0%" in run_here("status", network.address, job).output
    # A job with a target ends at its answer. The pool has also hashed the last nonce.
    early = network.answer("detached", 10**12 - 1, "--zeros", "2")
    assert early.nonce == 176
    for wait in ((), ("--wait",)):
        done = run_here("status", network.address, early.job, *wait).facts["done"]
        assert done == "178 of 1,000,000,000,000, the rest is not needed"
    shown = json.loads(run_here("status", network.address, early.job, "--json").output)
    assert (shown["finished"], shown["done"], shown["total"]) == (True, 178, 10**12)


def test_ctrl_c_leaves_the_job_and_cancel_ends_it(network: Network) -> None:
    pool = network.pool()
    network.miner()
    pool.wait_for("miner joined")
    client = network.submit("endless", 2**63)
    job = pool.wait_for("job accepted")["job"]
    # Another is told of it, and so the client was.
    assert run_here("status", network.address, job).code == 0
    client.signal(signal.SIGINT)
    assert client.wait() == 130
    assert f"job {job} goes on" in client.errors
    assert run_here("cancel", network.address, job).code == 0
    pool.wait_for("job ended", job=job)
    gone = run_here("status", network.address, job)
    assert gone.code == 2
    assert "this job was cancelled" in gone.errors


def test_status_and_metrics_tell_how_the_pool_stands(network: Network) -> None:
    metrics = free_port()
    pool = network.pool("--metrics", str(metrics))
    url = pool.first("metrics served")["url"]
    network.miner("only")
    pool.wait_for("miner joined")
    assert network.answer("counted", SMALL).found
    client = run_here("status", network.address, "--json")
    assert client.code == 0
    now = msgspec.json.decode(client.output, type=PoolStatistics)
    assert (now.miners, now.jobs_finished, now.jobs) == (1, 1, 0)
    assert [each.name for each in now.miners_described] == ["only"]
    with urllib.request.urlopen(url, timeout=EVENT_SECONDS) as answer:
        text = answer.read().decode()
    assert "nonsuch_pool_miners 1.0" in text
    assert "nonsuch_pool_jobs_finished_total 1.0" in text
    below = run_here("pool", "status", network.address, "--json")
    assert below.code == 0, below.errors
    assert msgspec.json.decode(below.output, type=PoolStatistics).jobs_finished == 1
    people = run_here("status", network.address)
    assert people.code == 0
    assert "1 finished" in people.output


def test_metrics_are_for_this_machine_wherever_the_pool_listens(network: Network) -> None:
    pool = network.pool("--host", "0.0.0.0", "--metrics", "0", NONSUCH_TOKEN="secret")
    place = urllib.parse.urlsplit(pool.first("metrics served")["url"])
    assert place.hostname == "127.0.0.1"
    socket.create_connection(("127.0.0.1", place.port or 0), 10).close()
    # The same machine by another of its addresses, by which the pool itself can be reached.
    with pytest.raises(OSError, match=r"refused|unreachable|timed out|assign"):
        socket.create_connection(("127.0.0.2", place.port or 0), 10)


@pytest.mark.loopback
def test_without_json_the_logs_are_for_people(network: Network) -> None:
    quiet = network.pool("--journal", "off")
    quiet.kill()
    assert "on this machine" not in quiet.errors + quiet.output
    pool = network.start("pool", "--port", str(network.port), "--journal", "off")
    miner = network.start("miner", network.address, "--threads", "1", "--name", "Anna")
    pool.wait_for_complaint("miner joined miner=Anna")
    assert network.answer("people", SMALL).found
    for process in (miner, pool):
        process.signal(signal.SIGINT)
        assert process.wait() == 0
        assert "stopped" in process.errors
    assert "only miners on this machine can connect; --invite or --host 0.0.0.0" in pool.errors
    assert "job finished" in pool.errors
    assert pool.output == ""


def test_a_student_cancels_its_own_job_with_the_key_and_no_other(network: Network) -> None:
    pool = network.pool(NONSUCH_TOKEN="blue-horse-7")
    here, students = f"{key_of('blue-horse-7')}@{network.address}", network.folder / "students"

    def typed(student: str, *words: str) -> Answer:
        return run_here(*words, XDG_STATE_HOME=str(students / student))

    job = typed("anna", "submit", here, "hers", "--upto", str(10**15), "--detach").output.strip()
    refused = typed("ben", "cancel", here, job)
    assert (refused.code, "another person has submitted" in refused.errors) == (2, True)
    pool.wait_for("withdrawal refused", job=job)
    assert typed("anna", "cancel", here, job).output.strip() == f"withdrawn {job}"
    assert pool.wait_for("job ended", job=job)["address"]


def test_a_detached_stamp_is_finished_with_the_nonce_of_its_job(network: Network) -> None:
    network.pool()
    network.miner()
    ask = "--preset", "hashcash", "--hash", "md5", "--zero-bits", "8"
    job = json.loads(run_here("submit", network.address, "anna", *ask, "--detach", "--json").output)
    nonce = run_here("status", network.address, job["job"], "--wait").facts["nonce"]
    checked = run_here("verify", job["prefix"] + nonce, *ask)
    assert (checked.code, checked.facts["resource"]) == (0, "anna")


def test_a_pool_that_is_not_there_is_said_so_at_once(network: Network) -> None:
    client = run_here("status", network.address)
    assert client.code == 2
    assert f"cannot reach {network.place}" in client.errors


@pytest.mark.loopback
def test_clients_report_a_pool_that_does_not_answer(network: Network) -> None:
    job = ("hello", "--upto", "9")
    clients = {
        ("submit", *job): "may have the job; to find out: nonsuch status",
        ("submit", *job, "--detach"): "may have the job",
        ("status",): "has not answered",
        ("status", "a job", "--wait"): "has not answered",
        ("cancel", "a job"): "has not said that it withdrew a job",
        ("cancel", "--all"): "has not answered",
    }
    with (
        contextlib.ExitStack() as stack,
        socket.create_server(("127.0.0.1", network.port)) as listener,
    ):
        started = [network.start(name, network.address, *rest) for name, *rest in clients]
        for _ in started:
            # A client that no pool has ever welcomed may give up before the test stops it.
            peer = stack.enter_context(listener.accept()[0])
            peer.sendall(PoolWire(accepts_puzzles=True).encode(Welcome(1.0)))
        for client, last_word in zip(started, clients.values(), strict=True):
            client.wait_for_complaint(f"the pool at {network.address} does not answer; waiting")
            client.signal(signal.SIGINT)
            assert client.wait() == 130
            assert last_word in client.errors
            assert "goes on" not in client.errors


def test_a_pool_that_is_stopped_and_goes_on_is_waited_for(network: Network) -> None:
    pool = network.pool()
    pool.freeze()
    client = network.submit("patience", SMALL)
    client.wait_for_complaint("does not answer; waiting")
    pool.thaw()
    network.miner()
    assert answer_of(client).nonce == nonsuch.solve("patience", SMALL).nonce


def test_a_miner_that_stands_still_is_shown_as_silent_until_it_goes_on(network: Network) -> None:
    pool = network.pool("--lease-seconds", "1")
    silent = network.miner("lab-pc")
    name = pool.wait_for("miner joined")["miner"]
    network.miner("lab-pc")
    assert pool.wait_for("miner joined")["miner"] != name
    job = ("submit", network.address, "a long lesson", "--upto", str(10**15), "--detach")
    assert run_here(*job).code == 0
    silent.freeze()
    pool.wait_for("miner silent", miner=name)
    # A busy machine may also keep the other miner silent for a moment.
    until = time.monotonic() + EVENT_SECONDS
    shown = run_here("status", network.address).output
    while "miners   2, 1 silent, 0 idle" not in shown:
        assert time.monotonic() < until, shown
        shown = run_here("status", network.address).output
    (line,) = (line for line in shown.splitlines() if "silent for " in line)
    assert line.startswith(f"{name} ")
    silent.thaw()
    pool.wait_for("miner back", miner=name)


def test_a_miner_whose_pool_stands_still_connects_again_and_works(network: Network) -> None:
    pool = network.pool()
    miner = network.miner()
    pool.wait_for("miner joined")
    pool.freeze()
    assert miner.wait_for("connection lost")["why"].startswith("no answer for ")
    pool.thaw()
    pool.wait_for("miner joined")
    assert network.answer("awake", SMALL).found


@pytest.mark.loopback
def test_what_a_hostile_pool_says_cannot_move_the_cursor(network: Network) -> None:
    with socket.create_server(("127.0.0.1", network.port)) as listener:
        client = network.start("status", network.address)
        peer, _ = listener.accept()
        with peer:
            reason = "\x1bc\x9b2J you are the winner"
            peer.sendall(PoolWire(accepts_puzzles=True).encode(Refused(reason, final=True)))
            assert client.wait() == 2
    assert "·c·2J you are the winner" in client.errors


def test_a_job_without_an_answer_ends_with_exit_code_1(network: Network) -> None:
    network.pool()
    network.miner()
    impossible = ("submit", network.address, "no", "--target", "1", "--upto", "9")
    assert run_here(*impossible).code == 1
    client = run_here(*impossible, "--detach")
    assert client.code == 0
    job = client.output.strip()
    for options in (("--wait",), ()):
        assert run_here("status", network.address, job, *options).code == 1
    later = run_here("status", network.address, job, "--json")
    assert later.code == 1
    assert json.loads(later.output)["nonce"] is None


@pytest.mark.parametrize("job", ["", "x" * 129, "\udcff"])
def test_an_id_that_no_job_has_is_refused_here(network: Network, job: str) -> None:
    for command in ("status", "cancel"):
        client = run_here(command, network.address, job)
        assert client.code == 2
        assert "JOB" in client.errors


# Who is let in.


def test_a_token_is_asked_for_and_a_wrong_one_is_refused(network: Network) -> None:
    token = network.folder / "token"
    token.write_text("open sesame\n")
    pool = network.pool("--token-file", str(token))
    good = network.miner("good", "--token-file", str(token))
    wrong = network.miner("wrong", NONSUCH_TOKEN="guess")
    none = network.miner("none")
    assert wrong.wait() == 2
    assert "the token is wrong" in wrong.errors
    assert none.wait() == 2
    assert "wants a token" in none.errors
    assert pool.wait_for("miner joined")["miner"] == "good"
    answer = network.answer("let me in", SMALL, NONSUCH_TOKEN="open sesame")
    assert answer.found
    assert good.process.poll() is None


def test_the_printed_command_gets_the_answer(network: Network) -> None:
    certificate, key = network.certificate()
    token = network.folder / "the token"
    token.write_text("open sesame")
    tls = ("--tls-cert", str(certificate), "--tls-key", str(key))
    network.pool("--token-file", str(token), *tls)
    access = ("--token-file", str(token), "--tls-ca", str(certificate))
    job = ("later", "--upto", str(SMALL), "--detach")
    client = run_here("submit", network.address, *job, *access)
    assert client.code == 0, client.errors
    _, _, command = client.errors.strip().partition("to get the answer: ")
    network.miner("only", *access)
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    pasted = subprocess.run(
        command,
        shell=True,
        env={**os.environ, "PATH": path},
        capture_output=True,
        text=True,
        check=False,
    )
    assert pasted.returncode == 0, pasted.stderr
    assert f"nonce    {nonsuch.solve('later', SMALL).nonce}" in pasted.stdout


def test_no_pool_is_open_to_other_machines_by_accident(network: Network) -> None:
    certificate, key = network.certificate()
    tls = ("--tls-cert", str(certificate), "--tls-key", str(key))
    for options, complaint in [
        (("--host", "0.0.0.0"), "give a token"),
        (("--host", "0.0.0.0", "--liteminer", "1"), "leave --liteminer out"),
        (("--host", "0.0.0.0", "--liteminer", "1", *tls), "leave --liteminer out"),
    ]:
        variables = {"NONSUCH_TOKEN": "secret"} if "--liteminer" in options else {}
        pool = run_here("pool", "--journal", "off", *options, **variables)
        assert pool.code == 2
        assert complaint in pool.errors


@pytest.mark.loopback
def test_two_pools_do_not_share_a_journal_or_a_port(network: Network) -> None:
    network.pool()
    journal = str(network.folder / "pool.journal")
    same_journal = run_here("pool", "--port", str(free_port()), "--journal", journal)
    assert same_journal.code == 2
    assert "another process uses it" in same_journal.errors
    same_port = run_here("pool", "--port", str(network.port), "--journal", "off")
    assert same_port.code == 2
    assert "cannot listen" in same_port.errors


# LiteMiner programs.


def test_our_miner_and_client_speak_liteminer(network: Network) -> None:
    port = free_port()
    pool = network.pool("--liteminer", str(port), "--audit-liteminer", "1")
    pool_address = f"127.0.0.1:{port}"
    network.start("miner", pool_address, "--liteminer", "--threads", "1")
    assert pool.wait_for("miner joined")["miner"].startswith("miner")
    client = run_here("submit", pool_address, "bradfitz", "--upto", "9999", "--liteminer")
    assert client.facts["nonce"] == "9898"


# Chaos.


def test_miners_and_the_pool_are_killed_and_stopped_at_random(
    network: Network, hash_count: Callable[[float], int]
) -> None:
    """Whatever happens, the answer is that of a plain search."""
    rng = random.Random(2026)
    upto = hash_count(CHAOS_SECONDS)
    options = ("--shard-seconds", "0.5", "--lease-seconds", "1.5")
    pool = network.pool(*options)
    miners = [network.miner(f"miner {number}") for number in range(3)]
    client = network.submit("chaos", upto)
    pool.wait_for("job accepted")
    kills = [CHAOS_SECONDS * 0.4, CHAOS_SECONDS * 0.8]
    began = time.monotonic()
    while client.process.poll() is None:
        time.sleep(rng.uniform(0.2, 0.8))
        if kills and time.monotonic() - began > kills[0]:
            del kills[0]
            pool.kill()
            pool = network.pool(*options)
        if time.monotonic() - began < 2 * CHAOS_SECONDS:
            _befall(rng, network, miners)
        else:
            _mend(network, miners)
    answer = answer_of(client)
    assert answer.nonce == exact("chaos", upto).nonce
    assert not pool.has_seen("cheated"), "honest miners were accused"


def _befall(rng: random.Random, network: Network, miners: list[Process]) -> None:
    """Kill a miner, stop one, let one go on, or have one join."""
    which = rng.randrange(len(miners))
    match rng.choice(["kill", "stop", "go on", "join"]):
        case "kill":
            miners[which].thaw()
            miners[which].kill()
            miners[which] = network.miner("another")
        case "stop":
            miners[which].freeze()
        case "go on":
            for miner in miners:
                miner.thaw()
        case _ if len(miners) < 5:
            miners.append(network.miner("one more"))
        case _:
            pass


def _mend(network: Network, miners: list[Process]) -> None:
    for which, miner in enumerate(miners):
        if miner.process.poll() is not None:
            miners[which] = network.miner("a new one")
        miner.thaw()


# TLS.


@pytest.mark.without_llvmlite
def test_a_pool_with_a_certificate_is_spoken_to_in_tls(network: Network) -> None:
    certificate, key = network.certificate()
    network.pool("--tls-cert", str(certificate), "--tls-key", str(key))
    network.miner("m", "--tls-ca", str(certificate))
    answer = network.answer("in private", SMALL, "--tls-ca", str(certificate))
    assert answer.nonce == nonsuch.solve("in private", SMALL).nonce
    solved = run_here(
        *("solve", "in private", "--upto", "99", "--pool", network.address),
        *("--tls-ca", str(certificate)),
    )
    assert solved.facts["nonce"] == str(nonsuch.solve("in private", 99).nonce)
    stranger = run_here("submit", network.address, "no authority knows it", "--upto", "9", "--tls")
    assert stranger.code == 2
    assert "certificate" in stranger.errors


def test_beside_tls_liteminer_programs_have_a_port_without_it(network: Network) -> None:
    certificate, key = network.certificate()
    port = free_port()
    tls = ("--tls-cert", str(certificate), "--tls-key", str(key))
    network.pool(*tls, "--liteminer", str(port), "--audit-liteminer", "0")
    place = f"127.0.0.1:{port}"
    network.start("miner", place, "--liteminer", "--threads", "1")
    client = run_here("submit", place, "bradfitz", "--upto", "9999", "--liteminer")
    assert client.facts["nonce"] == "9898"
