"""Keeps compiled code between runs of the tests. `pytest --cache-clear` deletes it.

The key of an entry has its whole source, so a changed generator never gets old code. Calibrations
are not kept: one that was measured on a busy machine would choose the back ends of all later runs.
"""

import contextlib
import shutil

from nonsuch.support.system.permissions import ensure_private_folder


@contextlib.contextmanager
def code_kept(cache, kept):
    """Fill a run's cache from `kept`. Afterwards `kept` has the same code, so it is bounded."""
    _copy_missing(kept, cache)
    yield
    _copy_missing(cache, kept)
    for name in _entries(kept) - _entries(cache):
        with contextlib.suppress(OSError):
            (kept / name).unlink()


def _entries(folder):
    return {path.name for path in folder.glob("code-*")}


def _copy_missing(source, target):
    """Other processes may do the same meanwhile. An incomplete copy fails its checksum."""
    for name in _entries(source) - _entries(target):
        with contextlib.suppress(OSError):
            ensure_private_folder(target)
            shutil.copy2(source / name, target / name)
