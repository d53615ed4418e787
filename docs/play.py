"""Build Nonsuch for a browser's tab, as a folder of static files.

    python docs/play.py FOLDER

`dev.py docs` does that for the website's `play/`. The folder gets the pages of the package, and
Pyodide, msgspec, webencodings and the package's modules, compiled and packed. The first build
downloads Pyodide with deno and msgspec with pip, into the environment's folder; later ones need no
network.
"""

from __future__ import annotations

import contextlib
import gzip
import hashlib
import json
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import zipfile
from collections.abc import Iterator, Mapping
from importlib.metadata import distribution
from pathlib import Path
from typing import get_args

import nonsuch
from nonsuch import registry
from nonsuch.extras.play.manifest import is_shipped, menu
from nonsuch.node import Effect, Event
from nonsuch.search.browser.javascript import block_source

# A wheel with compiled code works only with a Pyodide of the same Python and platform. So change
# these together; the message of a failed build has the new digest.
PYODIDE, PYTHON, PLATFORM = "314.0.8", "3.14", "pyemscripten_2026_0_wasm32"
MSGSPEC = "0.23.0"
DIGEST = "f45f459345e7a4f7c59710e355aac395e692b00cd818f2afc52c217f40530fe7"
"""SHA-256 of the files that are taken from both downloads."""

RUNTIME = ("pyodide.mjs", "pyodide.asm.mjs", "pyodide.asm.wasm")
LOCK, LIBRARY, WHEEL = "pyodide-lock.json", "python_stdlib.zip", "msgspec.whl"
COMPILED = (LIBRARY, "packages")

PACKAGE = Path(nonsuch.__file__).parent
SHELL = PACKAGE / "extras" / "play" / "page"
ENCODINGS = distribution("webencodings")
"""A race node needs it to read a transaction. It is pure Python, so the installed one serves."""

DOWNLOADS = Path(sys.prefix) / f"pyodide-{PYODIDE}-msgspec-{MSGSPEC}"

STRATEGY_NAMES = {
    "found(block)": "Called when the attacker has found a block on top of its tip.",
    "heard(block)": "Called when a block of another miner arrives.",
    "self.tip": "The block that the attacker mines on. Blocks are numbers; the first is 0.",
    "self.view.send(blocks)": "Publish a list of blocks, with the hidden blocks before them.",
    "self.view.height(block)": "The number of blocks before this one.",
    "self.view.parent(block)": "The block before this one.",
    "self.view.finder(block)": "The miner that found it; the attacker is self.view.me.",
    "self.view.common(a, b)": "The last block that the chains of two blocks both have.",
    "self.view.share": "The attacker's share of the hash rate.",
    "self.view.rng": "Random numbers that follow from the seed.",
}
"""A student who has only the link cannot look into the manual."""

NOTICE = f"""The files in this folder are compiled and packed copies of:

Pyodide {PYODIDE}: Mozilla Public License 2.0, https://mozilla.org/MPL/2.0/
    Its source is at https://github.com/pyodide/pyodide/tree/{PYODIDE}
Python {PYTHON}, which is part of it: PSF License, https://docs.python.org/3/license.html
msgspec {MSGSPEC} and webencodings {ENCODINGS.version}: their licences follow.
Nonsuch {nonsuch.__version__}: MIT License.

"""


class BuildError(Exception):
    """The folder cannot be built; the message says why, and what to do."""


def downloads() -> Path:
    """The folder with Pyodide's files and msgspec's wheel. Raises `BuildError`."""
    if not DOWNLOADS.is_dir():
        with tempfile.TemporaryDirectory(dir=sys.prefix) as draft:
            fetched = _fetched(Path(draft))
            try:
                fetched.rename(DOWNLOADS)
            except OSError:
                if not DOWNLOADS.is_dir():  # Otherwise another build was quicker.
                    raise
    return DOWNLOADS


def _fetched(draft: Path) -> Path:
    (draft / "package.json").write_text(json.dumps({"dependencies": {"pyodide": PYODIDE}}))
    pip = (sys.executable, "-m", "pip", "download", "--no-deps", "--only-binary", ":all:")
    wheel = ("--python-version", PYTHON, "--platform", PLATFORM, f"msgspec=={MSGSPEC}")
    advice = "check the network, and the settings of npm and pip"
    _run(draft, f"cannot download Pyodide: {advice}", _deno(), "install", "--quiet")
    _run(draft, f"cannot download msgspec: {advice}", *pip, *wheel)
    taken = draft / "taken"
    taken.mkdir()
    next(draft.glob("msgspec-*.whl")).rename(taken / WHEEL)
    for name in (*RUNTIME, LOCK, LIBRARY):
        shutil.copyfile(draft / "node_modules" / "pyodide" / name, taken / name)
    files = sorted(taken.iterdir(), key=lambda file: file.name)
    digest = hashlib.sha256(b"".join(hashlib.sha256(each.read_bytes()).digest() for each in files))
    if digest.hexdigest() != DIGEST:
        raise BuildError(
            f"the downloads have the digest {digest.hexdigest()}, not DIGEST of {__file__}:"
            " if you have not changed their versions, do not trust them"
        )
    return taken


def _deno() -> str:
    found = shutil.which("deno", path=sysconfig.get_path("scripts")) or shutil.which("deno")
    if found is None:
        raise BuildError("deno is missing, since it has no wheel for this system: install it")
    return found


def _run(folder: Path, failure: str, *command: str | Path) -> None:
    variables = {"DENO_TLS_CA_STORE": "system,mozilla", "DENO_NO_UPDATE_CHECK": "1", **os.environ}
    done = subprocess.run(
        command,
        cwd=folder,
        env={**variables, "DENO_DIR": str(folder / "deno"), "NO_COLOR": "1"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        encoding="utf-8",
        errors="replace",
        check=False,
    )
    if done.returncode:
        raise BuildError(f"{failure}\n{done.stderr[-2000:]}")


def _compiled(fetched: Path) -> dict[str, bytes]:
    """The standard library and the packages. Only Pyodide can compile them, and that is slow.

    So the result is kept until a source changes.
    """
    script, kept = Path(__file__).with_name("play_compile.js"), fetched / "compiled.zip"
    with tempfile.TemporaryDirectory(dir=fetched) as name:
        folder = Path(name)
        with zipfile.ZipFile(folder / "sources.zip", "w") as sources:
            for path, file in _shipped():
                sources.writestr(zipfile.ZipInfo(path), file.read_bytes())
        key = hashlib.sha256(
            (folder / "sources.zip").read_bytes() + script.read_bytes()
        ).hexdigest()
        with (
            contextlib.suppress(OSError, zipfile.BadZipFile, KeyError),
            zipfile.ZipFile(kept) as old,
        ):
            return {each: old.read(f"{key}/{each}") for each in COMPILED}
        allowed = ("--no-config", "--allow-read", "--allow-env", f"--allow-write={folder}")
        _run(folder, "cannot compile for Pyodide", _deno(), "run", *allowed, script, fetched)
        files = {each: (folder / each).read_bytes() for each in COMPILED}
        with zipfile.ZipFile(folder / kept.name, "w") as new:
            for each, data in files.items():
                new.writestr(f"{key}/{each}", data)
        (folder / kept.name).replace(kept)
        return files


def _shipped() -> Iterator[tuple[str, Path]]:
    for file in sorted(PACKAGE.rglob("*.py")):
        path = file.relative_to(PACKAGE.parent).as_posix()
        if is_shipped(path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")):
            yield path, file
    yield from ((str(file), file.locate()) for file in ENCODINGS.files if file.suffix == ".py")


def _write_python(folder: Path, fetched: Path) -> dict[str, dict[str, object]]:
    """Write the packed files, and describe them for `worker.js`."""
    lock = {"info": json.loads((fetched / LOCK).read_bytes())["info"], "packages": {}}
    files = {name: (fetched / name).read_bytes() for name in RUNTIME}
    files |= {LOCK: json.dumps(lock).encode(), **_compiled(fetched)}
    (folder / "python").mkdir()
    described = {}
    for key, data in files.items():
        packed = gzip.compress(data, compresslevel=6, mtime=0)
        # The hash keeps caches from mixing versions. Some servers would unpack a name with .gz.
        name = f"python/{key.replace('.', '-')}-{hashlib.sha256(data).hexdigest()[:12]}.bin"
        (folder / name).write_bytes(packed)
        described[key] = {"name": name, "bytes": len(packed)}
    with zipfile.ZipFile(fetched / WHEEL) as wheel:
        licence = wheel.read(next(each for each in wheel.namelist() if "LICENSE" in each))
    licence += b"\n" + ENCODINGS.read_text("licenses/LICENSE").encode()
    (folder / "python" / "NOTICE.txt").write_bytes(NOTICE.encode() + licence)
    return described


def _write_pages(folder: Path) -> None:
    """The page around the frames, and what the dashboard's server would answer."""
    page = folder / "page"
    shutil.copytree(SHELL, folder, dirs_exist_ok=True)
    shutil.copytree(PACKAGE / "web" / "page", page, ignore=shutil.ignore_patterns("*.d.ts"))
    for name, network in {**registry.built_in(), "study": registry.STUDY}.items():
        view = shutil.copytree(network.page, page / "networks" / name)
        (view / "view.css").touch()
    (page / "learn" / "sha256.js").write_text(block_source(), encoding="utf-8")
    for file in (page / "index.html", page / "learn.html"):
        framed = b'<link rel="stylesheet" href="../framed.css"></head>'
        file.write_bytes(file.read_bytes().replace(b"</head>", framed))


def _editors() -> Mapping[str, object]:
    """The title of each editor, its file, the command that takes it, its sample, and its help."""
    classes = (*get_args(Event), *get_args(Effect))
    node_names = {
        f"{each.__name__}({', '.join(each.__match_args__)})": each.__doc__.partition("\n")[0]
        for each in classes
    }
    own_node = "nonsuch up --sim --network NETWORK --own-node node.py"
    return {
        "study": _editor("attack", "patient.py", "nonsuch study attack.py", STRATEGY_NAMES),
        "network": _editor("node", "quiet.py", own_node, node_names),
    }


def _editor(what: str, sample: str, command: str, names: Mapping[str, str]) -> Mapping[str, object]:
    file = f"{what}.py"
    code = (PACKAGE / "samples" / sample).read_text(encoding="utf-8").replace(sample, file)
    return {
        "title": f"Your {what}",
        "file": file,
        "command": command,
        "sample": code,
        "names": names,
    }


def build(folder: Path) -> None:
    """Write all files into a folder, in place of an earlier build. Raises `BuildError`."""
    written = {"contents.json", "page", "python", *(each.name for each in SHELL.iterdir())}
    present = {each.name for each in folder.glob("*")}
    if "contents.json" in present and present <= written:
        shutil.rmtree(folder)
    elif present:
        raise BuildError(f"{folder} has other files: name an empty folder, or a new one")
    fetched = downloads()
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "contents.json").touch()  # So that the next build replaces one that has failed.
    _write_pages(folder)
    contents = {
        "files": _write_python(folder, fetched),
        "menu": menu(),
        "editors": _editors(),
        "languages": sorted(each.stem for each in (folder / "page/learn/texts").iterdir()),
    }
    (folder / "contents.json").write_text(json.dumps(contents), encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    try:
        build(Path(sys.argv[1]).absolute())
    except BuildError as error:
        sys.exit(f"play.py: {error}")
