"""Only `nonsuch.support.system` asks which system runs, or calls what differs between systems.

`mypy --platform win32` finds the names that Windows lacks. This test also finds those that exist
there and do something else.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from tests.test_layers import MODULES, is_in, module_name

FORBIDDEN = {
    "the name of the system": r"sys\.platform|os\.(name|uname)|platform\.system\(\) ==",
    "a test of what the system has": r"(has|get)attr\((os|signal|socket|subprocess)\)",
    "a module of one system": r"(fcntl|msvcrt|_winapi|winreg|resource|termios|pwd|grp|uvloop)\b.*"
    r"|ctypes\.(windll|WinDLL|wintypes).*",
    "clock.py": r"time\.thread_time(_ns)?",
    "locks.py or files.py": r"os\.(rename|replace|pread|pwrite|fsync)|\.rename\(.*\)"
    r"|\.replace\([\w.]*(path|place|file|folder|target)\)",
    "permissions.py": r"os\.(f?chmod|f?chown|gete?uid|umask)|\.chmod\(.*\)",
    "signals.py": r"signal\.(pthread_\w+|SIG(?!INT$|TERM$|_)\w+)",
    "processes.py": r"os\.(kill|killpg|fork|register_at_fork|getsid|setsid)"
    r"|subprocess\.(run|call|check_\w+)|\.(Popen|ProcessPoolExecutor)\(.*\)"
    r"|concurrent\.futures\.ProcessPoolExecutor|multiprocessing\.(Process|Pool)"
    r"|(pass_fds|start_new_session|process_group|creationflags|preexec_fn)=",
    "quoting.py": r"shlex\b.*",
    "sockets.py": r"socket\.(SO_(REUSE\w+|EXCLUSIVEADDRUSE|LINGER|ERROR)|AF_UNIX)",
    "event_loop.py": r"asyncio\.(run|Runner|new_event_loop|create_subprocess_\w+)|select(\..*)?"
    r"|\.subprocess_(exec|shell)\(.*\)",
}
"""Names, calls of methods, and keywords; by what they are or what to use."""

FREE = ("support.system", "samples")
"""The samples are programs for people to copy, and most do not import this package."""


def used(source: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Import(names=names):
                yield from (each.name for each in names)
            case ast.ImportFrom(module=module, names=names):
                yield from (f"{module}.{each.name}" for each in names)
            case ast.Attribute(value=ast.Name(id=module), attr=name):
                yield f"{module}.{name}"
            case ast.keyword(arg=name):
                yield f"{name}="
            case ast.Call(func=ast.Name(id=name), args=[ast.Name(id=first), *_]):
                yield f"{name}({first})"
            case ast.Call(func=ast.Attribute(attr=name), args=arguments):
                yield f".{name}({', '.join(map(ast.unparse, arguments))})"
            case ast.Compare(left=ast.Call() as call):
                yield f"{ast.unparse(call)} =="


def violations(source: str) -> list[str]:
    names = sorted(set(used(source)))
    return [
        f"{n}: {why}" for n in names for why, rule in FORBIDDEN.items() if re.fullmatch(rule, n)
    ]


@pytest.mark.slow
def test_what_differs_between_systems_is_in_one_package() -> None:
    outside = (each for each in MODULES if not is_in(module_name(each), *FREE))
    found = {module_name(each): violations(each.read_text(encoding="utf-8")) for each in outside}
    assert {module: lines for module, lines in found.items() if lines} == {}


@pytest.mark.parametrize(
    "source",
    [
        "import fcntl as f",
        "from shlex import quote",
        "from time import thread_time",
        "sys.platform == 'win32'",
        "platform.system() != 'Linux'",
        "hasattr(os, 'killpg')",
        "new.replace(path)",
        "(folder / name).rename(other)",
        "signal.SIGKILL",
        "Popen(words, start_new_session=True)",
        "subprocess.Popen(words)",
        "from concurrent.futures import ProcessPoolExecutor",
        "asyncio.run(main())",
    ],
)
def test_a_call_for_one_system_is_found(source: str) -> None:
    assert len(violations(source)) == 1


def test_what_all_systems_share_is_let_through() -> None:
    source = "text.replace('a', 'b'); structs.replace(x, a=1); signal.SIGINT; signal.SIG_IGN"
    assert violations(source) == []
