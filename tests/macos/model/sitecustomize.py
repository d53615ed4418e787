"""A model of macOS for Linux. With this folder on PYTHONPATH, each Python behaves as on a Mac.

Each function of the `macos_*.py` files is one behaviour, and names its source. None was compared
with a real Mac. The model changes only calls from Python: it has no kqueue, no firewall and no BSD
commands, /proc stays, and file names still differ by their case.

It needs only the standard library. It changes `socket` and `psutil` when a program imports them,
so that a program starts nearly as fast as without it.
"""

import sys
from importlib.machinery import PathFinder

import macos_files
import macos_python


class AfterImport:
    """Passes the module `name` to `change` of `macos_NAME.py`, before any program uses it."""

    def __init__(self, name):
        self.name = name

    def install(self):
        if self.name in sys.modules:  # A .pth file has imported it.
            self.change(sys.modules[self.name])
        else:
            sys.meta_path.insert(0, self)

    def change(self, module):
        __import__(f"macos_{self.name}").change(module)
        del sys.modules[f"macos_{self.name}"]  # Some tests list what a program has imported.

    def find_spec(self, name, path=None, _target=None):
        spec = PathFinder.find_spec(name, path) if name == self.name else None
        if spec is not None:
            execute = spec.loader.exec_module
            spec.loader.exec_module = lambda module: (execute(module), self.change(module))
        return spec


if sys.platform == "linux":
    macos_python.change()
    macos_files.change()
    AfterImport("socket").install()
    AfterImport("psutil").install()
