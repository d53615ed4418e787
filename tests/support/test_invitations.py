"""The text of an invitation, as people copy, paste and save it."""

import os
import shutil
import subprocess
import sys

import pytest

from nonsuch import LocalError
from nonsuch.cli.access import Access
from nonsuch.networks.pool.cli.address_argument import split_jobs, split_submit
from nonsuch.networks.pool.cli.options import LOCAL_POOL
from nonsuch.support.text.addresses import HostPort
from nonsuch.support.text.invitations import PoolInvitation, read_address
from tests.cli.conftest import run_here

KEY = "qxzv2w7m"
INVITATION = PoolInvitation(HostPort("127.0.0.1", 7270), "0123456789abcdef" * 4, KEY)
TEXT = INVITATION.text

SHELLS = {
    "bash": ["-O", "failglob", "-c"],
    "zsh": ["-f", "-o", "extendedglob", "-c"],
    "cmd": ["/d", "/c"],
    "pwsh": ["-NoProfile", "-Command"],
}


@pytest.mark.slow
@pytest.mark.parametrize("shell", SHELLS)
def test_a_shell_passes_it_on_without_quotes(shell, tmp_path):
    if not shutil.which(shell) or " " in sys.executable:
        pytest.skip(f"needs {shell}, and a Python without a space in its path")
    (tmp_path / "words.py").write_text("import sys; print(*sys.argv[1:])")
    both = [INVITATION, INVITATION._replace(address=HostPort("2001:db8::7", 443))]
    line = f"{sys.executable} words.py {both[0].text} {both[1].text}"
    words = subprocess.check_output([shell, *SHELLS[shell], line], cwd=tmp_path, text=True).split()
    assert [read_address(word)[0] for word in words] == both


@pytest.mark.parametrize("copied", [TEXT, f"“{TEXT}”.", f" <{TEXT}>\r\n", TEXT.upper()])
def test_what_a_chat_adds_does_not_count(copied):
    assert read_address(copied) == (INVITATION, None)


def test_a_cut_is_noticed_at_every_position():
    ends = [TEXT[:length] for length in range(len("nonsuch:/"), len(TEXT))]
    beginnings = [TEXT[length:] for length in range(1, TEXT.index("/key-"))]
    for damaged in [*ends, *beginnings, TEXT + "a", f"{TEXT[:50]}\n{TEXT[50:]}"]:
        with pytest.raises(LocalError, match="the invitation is cut off or changed") as error:
            Access.found(damaged)
        assert KEY[:3] not in str(error.value)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_a_file_may_have_a_whole_letter(encoding, tmp_path, monkeypatch):
    file = tmp_path / "my pool.txt"
    file.write_bytes(f"Grüße!\r\n\r\n  nonsuch miner {TEXT}\r\n".encode(encoding))
    monkeypatch.setenv("NONSUCH_POOL", f"file:{file}")
    assert read_address(f"file:{file}") == read_address("env:NONSUCH_POOL") == (INVITATION, file)


@pytest.mark.parametrize(
    ("content", "complaint"),
    [
        (KEY, "has no invitation"),
        (TEXT[:-1], "pool.txt is cut off"),
        (f"{TEXT}\n{TEXT.replace('7270', '7271')}", "there are 2 invitations"),
        (TEXT.replace("7270", "72700"), "with a port from 1 to 65535"),
        (TEXT * 1000, "has more than 65536 bytes"),
    ],
    ids=["token", "cut", "two", "port", "long"],
)
def test_a_wrong_file_is_named_and_not_quoted(content, complaint, tmp_path):
    (tmp_path / "pool.txt").write_text(content)
    with pytest.raises(LocalError, match=complaint) as error:
        read_address(f"file:{tmp_path / 'pool.txt'}")
    assert KEY[:3] not in str(error.value)


@pytest.mark.parametrize("host", ["nonsuch", "file", "env"])
def test_hosts_with_these_names_stay_hosts(host):
    assert Access.found(f"{host}:7000").place == Access.found(f"{host}:7000?key=a").place
    assert Access.found(f"{host}:7000").place == (host, 7000)


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        (["status", "--key", TEXT], "--key has an invitation"),
        (["status", "--token-file", TEXT], "cannot read the token"),
        (["status", TEXT, "--tls"], "remove the options for TLS"),
        (["miner", "env:NO_SUCH_VARIABLE"], "NO_SUCH_VARIABLE has no invitation"),
        (["miner", "env:NONSUCH_PROGRAM"], "NONSUCH_PROGRAM has no invitation"),
        (["cancel", "0123456789abcdef", TEXT], "JOB has an invitation"),
        (["submit", "7270", TEXT, "--upto", "9"], "MESSAGE has an invitation"),
        (["miner", "file:no-such-file"], "cannot read no-such-file"),
        (["status", "file:/no-such-file"], "cannot read "),
        (["cancel", "7270", TEXT[-60:]], "JOB has an invitation"),
        (["status", TEXT[-60:]], "is cut off"),
        (["submit", "7270", f"{TEXT[:80]}\n{TEXT[80:]}", "--upto", "9"], "has an invitation"),
        (["submit", f"join {TEXT[:-1]}", "hello", "--upto", "9"], "is cut off"),
        (["solve", "db/key-1", "more", "--upto", "9"], "extra argument 'more'"),
        (["status", "--token-file", "2026/key-rotation"], "key-rotation"),
        (["miner", TEXT[:-8], KEY], "is cut off"),
        (["cancel", TEXT], "no JOB to cancel"),
        ([TEXT], "nonsuch://"),
        (["pool", "--invite", "--tls-cert", "own.crt"], "--tls-cert is of no use here"),
        (["pool", "--invite", "--port", "0"], "the same port after a restart"),
    ],
)
def test_a_mistake_gets_one_line_without_the_key(arguments, complaint):
    done = run_here(*arguments)
    assert (done.code, done.errors.count("\n")) == (2, 1)
    assert complaint in done.errors
    assert KEY not in done.errors


@pytest.mark.parametrize(
    "message", ["mount nonsuch:/data", "see nonsuch://x", "a file/key-exchange"]
)
def test_similar_texts_stay_messages(message):
    assert split_submit(message, None, str, has_source=False)[1] == message
    assert split_submit("7270", message, str, has_source=False)[1] == message


@pytest.fixture
def _files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("STAGE", "test")
    monkeypatch.setenv("INVITED", TEXT)
    for name, content in {"a.txt": "a list", "cut.txt": TEXT[:-1], "pool.txt": TEXT}.items():
        (tmp_path / name).write_text(content)
    (tmp_path / "folder").mkdir()


@pytest.mark.usefixtures("_files")
@pytest.mark.parametrize(
    "word",
    [
        *("file:a.txt", "file:cut.txt", "file:missing.txt", "file:folder", "env:STAGE", "env:none"),
        *("env:NONSUCH_POOL", "db/key-1", "2026/key-rotation", "2026/key-rotation notes"),
        *(f"{'5e' * 20}/key-rotation", "miner nonsuch://x", "nonsuch:// is a scheme"),
    ],
)
def test_a_word_without_a_whole_invitation_stays_an_id_or_a_message(word):
    assert split_jobs([word], needs_job=False) == (LOCAL_POOL, [word])
    assert split_jobs([word, "b"], needs_job=True) == (LOCAL_POOL, [word, "b"])
    assert split_jobs(["7000", word], needs_job=True) == ("7000", [word])
    assert split_submit(word, None, str, has_source=False) == (LOCAL_POOL, word)
    assert split_submit("7000", word, str, has_source=False) == ("7000", word)
    assert Access.found("lab", key=word).token == Access.found("lab", key=word).options[1] == word


def test_a_message_may_be_too_long_for_the_name_of_a_file():
    assert split_submit("file:" + "x" * 5000, None, len, has_source=False) == (LOCAL_POOL, 5005)


def test_a_token_before_the_host_may_have_key_in_it():
    assert Access.found("db/key-rotation@lab").token == "db/key-rotation"


@pytest.mark.usefixtures("_files")
def test_a_command_says_why_a_file_is_not_its_pool(capsys):
    split_jobs(["file:cut.txt"], needs_job=False)
    assert "names no whole invitation, so it is taken for a job" in capsys.readouterr().err


@pytest.mark.usefixtures("_files")
@pytest.mark.parametrize("word", [TEXT, f"“{TEXT}”", "file:pool.txt", "env:INVITED"])
def test_a_word_with_a_whole_invitation_is_the_address(word):
    assert split_jobs([word], needs_job=False) == split_jobs([word], needs_job=True) == (word, [])
    assert split_submit(word, None, lambda _: "piped", has_source=False) == (word, "piped")


@pytest.mark.posix
@pytest.mark.usefixtures("_files")
def test_a_pipe_is_the_address_without_being_read():
    os.mkfifo("pipe")
    assert split_jobs(["file:pipe"], needs_job=False) == ("file:pipe", [])


def test_it_is_never_sent_as_a_token():
    assert "NONSUCH_TOKEN has an invitation" in run_here("status", NONSUCH_TOKEN=TEXT).errors
