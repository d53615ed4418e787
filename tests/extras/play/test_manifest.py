"""The modules that a browser's tab gets are all that it needs."""

import subprocess
import sys

from nonsuch.extras.play.manifest import is_shipped
from tests.test_layers import is_ours

NOT_IN_A_TAB = {"multiprocessing", "sqlite3", "mmap", "resource"}
"""Parts of the standard library that need processes or a disk."""


def test_a_tab_imports_only_what_it_has() -> None:
    """All networks and studies of `play/`, with all that they import, as far as they are run."""
    story = """
import sys
before = set(sys.modules)
from nonsuch.extras.play.manifest import menu
menu()
print(*sys.modules.keys() - before)
"""
    done = subprocess.run([sys.executable, "-c", story], capture_output=True, text=True, check=True)
    loaded = set(done.stdout.split())
    assert {"nonsuch.extras.bitcoin.fleets.simulated", "nonsuch.study.web.fleet"} <= loaded
    assert [name for name in loaded if is_ours(name) and not is_shipped(name)] == []
    foreign = {name.partition(".")[0] for name in loaded if not is_ours(name)}
    assert not foreign & NOT_IN_A_TAB
    # msgspec takes `typing_extensions` only if it is there. Python 3.15 does not list the other.
    optional = {"typing_extensions", "_missing_stdlib_info"}
    assert foreign - sys.stdlib_module_names - optional == {"msgspec"}
