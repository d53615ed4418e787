// For play.py: compiles modules with Pyodide, so that a browser need not compile them at each start.
// It reads sources.zip in the current folder, and writes python_stdlib.zip and packages there.

import { pathToFileURL } from "node:url";

const [fetched] = Deno.args;
const { loadPyodide } = await import(pathToFileURL(`${fetched}/pyodide.mjs`).href);
const python = await loadPyodide();
for (const archive of ["sources.zip", `${fetched}/msgspec.whl`])
  python.unpackArchive(Deno.readFileSync(archive).slice(), "zip", { extractDir: "/lib/python" });

python.runPython(`
import importlib.util, json, marshal, sys, zipfile
from pathlib import Path

ROOT = Path("/lib/python")
LIBRARY = next(each for each in sys.path if each.endswith(".zip"))

HEAD = importlib.util.MAGIC_NUMBER + b"\\1" + bytes(11)
"""Of a .pyc file that is never compared with its source (PEP 552)."""

# Compiled modules are larger than sources, so only those that a tab imports are compiled.
sys.path.append(str(ROOT))
sys.dont_write_bytecode = False
importlib.import_module("nonsuch.extras.play.manifest").menu()
used = {getattr(each, "__file__", None) for each in list(sys.modules.values())}

files = {}
for file in sorted([*ROOT.rglob("*.py"), *ROOT.rglob("*.so")]):
    name, cached = str(file.relative_to(ROOT)), Path(importlib.util.cache_from_source(file))
    if cached.exists():
        files[f"{name}c"] = HEAD + cached.read_bytes()[len(HEAD) :]
    else:
        files[name] = file.read_bytes()
sizes = json.dumps({name: len(data) for name, data in files.items()})
Path("/tmp/packages").write_bytes(b"".join([sizes.encode(), b"\\n", *files.values()]))  # See worker.js.

with zipfile.ZipFile(LIBRARY) as old, zipfile.ZipFile("/tmp/python_stdlib.zip", "w") as new:
    for name in old.namelist():
        data, path = old.read(name), f"{LIBRARY}/{name}"
        if path in used:
            name, data = f"{name}c", HEAD + marshal.dumps(compile(data, path, "exec", dont_inherit=True))
        new.writestr(zipfile.ZipInfo(name), data)
`);
for (const name of ["python_stdlib.zip", "packages"])
  Deno.writeFileSync(name, python.FS.readFile(`/tmp/${name}`));
Deno.exit(0);
