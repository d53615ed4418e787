"""Which argument of `submit`, `status` and `cancel` is the pool's address."""

import threading

import pytest

from nonsuch import LocalError
from nonsuch.cli.inputs import MessageMissing
from nonsuch.networks.pool.cli import address_argument
from nonsuch.networks.pool.cli.address_argument import split_jobs, split_submit
from nonsuch.networks.pool.cli.options import LOCAL_POOL

ID, SHORT_ID = "0123456789abcdef", "1a2b3c4d"

ADDRESSES = [
    *("7270", "localhost", "192.0.2.7", "192.0.2.7:7270", "pool.example", "pool.example."),
    *("lab:7270", "::1", "[::1]:7270", "fe80::1%eth0", "k3f9x7m2@lab", "lab?key=k3f9x7m2"),
    *("http://lab:8000/mine?key=k3f9x7m2", f"{ID}:7270"),
]
MISTYPED = ["192.168.120", "99999", "lab:", "pool.example:x", "tcp://lab:7270"]
NAMES = ["lab", "mine", "ad123456", "open sesame@lab"]


@pytest.fixture(autouse=True)
def looked_up(monkeypatch):
    """The names that were looked up. Only one machine has a name."""
    names = []

    def resolved(name):
        names.append(name)
        return ["192.0.2.7"] * (name == "ad123456")

    monkeypatch.setattr(address_argument, "host_ips", resolved)
    return names


def submitted(word, stdin=None, *, has_source=False):
    def read(message):
        if message in (None, "-") and stdin is None:
            raise MessageMissing("no message")
        return stdin if message in (None, "-") else message

    return split_submit(word, None, read, has_source=has_source)


@pytest.mark.parametrize("pool", ADDRESSES + MISTYPED + NAMES)
def test_a_complete_command_with_an_address_keeps_its_meaning(pool):
    assert split_jobs([pool], needs_job=False) == (pool, [])
    assert split_jobs([pool, "7270"], needs_job=True) == (pool, ["7270"])
    assert split_submit(pool, "7270", str, has_source=False) == (pool, "7270")
    assert submitted(pool, "piped") == (pool, "piped")
    assert submitted(pool, "a file", has_source=True) == (pool, "a file")


@pytest.mark.parametrize("job", [ID, "1" * 16, SHORT_ID, "12345678"])
def test_an_id_of_nonsuch_needs_no_address(job, looked_up, capsys):
    assert split_jobs([job], needs_job=False) == (LOCAL_POOL, [job])
    assert split_jobs([job, "mine"], needs_job=True) == (LOCAL_POOL, [job, "mine"])
    assert {*looked_up} <= {SHORT_ID}
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("job", ["mine", "ad123456x", "123456", "my job"])
def test_one_word_is_the_job_if_the_command_needs_one(job, looked_up, capsys):
    assert split_jobs([job], needs_job=True) == (LOCAL_POOL, [job])
    assert f"{job!r} is taken for a job of the pool at {LOCAL_POOL}" in capsys.readouterr().err
    assert not looked_up


@pytest.mark.parametrize("pool", ADDRESSES + MISTYPED)
def test_an_address_alone_is_neither_mined_nor_cancelled(pool):
    assert split_jobs([pool], needs_job=True) == (pool, [])
    with pytest.raises(LocalError, match=r"no message; .* is taken for the pool's address"):
        submitted(pool)


def test_a_message_goes_to_the_local_pool(looked_up, capsys):
    assert submitted("Alice pays Bob 4.50", "piped") == (LOCAL_POOL, "Alice pays Bob 4.50")
    assert submitted("") == (LOCAL_POOL, "")
    assert submitted("-", "piped") == submitted(None, "piped") == (LOCAL_POOL, "piped")
    assert capsys.readouterr().err == ""
    assert submitted("hello") == (LOCAL_POOL, "hello")
    assert "'hello' is taken for the message" in capsys.readouterr().err
    assert submitted("hello", "piped") == ("hello", "piped")
    assert "'hello' is taken for the pool's address" in capsys.readouterr().err
    assert not looked_up


def test_submit_says_that_it_waits_for_a_pipe_that_stays_open(monkeypatch):
    notes, noted = [], threading.Event()
    monkeypatch.setattr(address_argument, "INPUT_SECONDS", 0.0)
    monkeypatch.setattr(address_argument, "note", lambda text: (notes.append(text), noted.set()))
    split_submit("hello", None, lambda _: noted.wait(30), has_source=False)
    assert notes[0].startswith("waiting for a message on standard input")
    assert f"submit {LOCAL_POOL} hello" in notes[0]


@pytest.mark.parametrize(("pool", "is_explained"), [("mine", True), ("ad123456", False)])
def test_a_name_of_no_host_may_be_a_job(pool, is_explained):
    with (
        pytest.raises(LocalError) as raised,
        address_argument.unknown_host_explained(pool, "a job"),
    ):
        raise address_argument.PoolUnavailable("cannot reach it")
    assert ("if it is a job, type an address" in str(raised.value)) == is_explained
