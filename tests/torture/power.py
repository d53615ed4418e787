"""A power cut, as POSIX and fsync(2) describe it. `kill -9` alone loses nothing.

- Only the content that the system had at a file's last `fsync` is certain. That excludes what was
  still in a buffer of the program. A new file is empty until then.
- That call does not store the file's name. A name that was created, renamed, linked or removed is
  certain only after an `fsync` of its folder. The same is true for the name of a folder.
- The system may store any change earlier, and in any order.

The model tears no single write (`tests/live/test_damage.py` does), and does not see the syncs of C
libraries such as SQLite. It may take a new folder for a deleted one that had the same inode.

As a program, this file runs `nonsuch` with its store on such a disk.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import pickle
import runpy
import shutil
import stat
import sys
import threading
from pathlib import Path

STORES = ("--journal", "--store", "--data")
"""Options whose files can lose what was not synced."""

TEMPORARY = "nonsuch-"
"""How the name of a temporary folder begins. It may be large, and no restart reads it."""


class Disk:
    """The drive below a folder. What is there now is certain.

    The model keeps its own files in `notes`. A *tree* is the bytes of a file, or a folder as a
    tuple of pairs of a name and a tree.
    """

    def __init__(self, folder, notes):
        self._folder, self._notes = folder, notes
        self._root = _inode(folder.stat())
        self._states = {}
        """For each inode, its certain state and all later ones: bytes, or inodes by their names."""
        notes.mkdir(parents=True, exist_ok=True)
        self.observe()
        for states in self._states.values():
            del states[:-1]

    def observe(self):
        """Note what the system has now, since it may store that at any time."""
        self._observe(self._folder)

    def _names_in(self, folder):
        return os.listdir(folder)  # noqa: PTH208

    def _observe(self, path):
        is_folder, number = inode = _inode(path.stat())
        if is_folder:
            state = {}
            for name in self._names_in(path):
                with contextlib.suppress(FileNotFoundError):
                    state[name] = self._observe(path / name)
        else:
            if inode not in self._states:
                with contextlib.suppress(FileExistsError):
                    os.link(path, self._notes / str(number))  # No later file gets this number.
            state = path.read_bytes()
        states = self._states.setdefault(inode, [{} if is_folder else b""])
        if state != states[-1]:
            states.append(state)
        return inode

    def sync(self, handle):
        """What `os.fsync` does."""
        self.observe()
        del self._states.get(_inode(os.fstat(handle)), [])[:-1]

    def outcomes(self, choose=lambda _name, possible: possible):
        """All trees that a power cut can leave now. `choose` may narrow those of each name."""

        def trees(inode):
            if inode is None:
                return [None]
            is_folder, states = inode[0], self._states[inode]
            if not is_folder:
                return states
            choices = []
            for name in sorted(set().union(*states)):
                inodes = dict.fromkeys(state.get(name) for state in states)
                possible = choose(name, itertools.chain.from_iterable(map(trees, inodes)))
                choices.append([(name, tree) for tree in dict.fromkeys(possible)])
            return [
                tuple((name, tree) for name, tree in pairs if tree is not None)
                for pairs in itertools.product(*choices)
            ]

        self.observe()
        return trees(self._root)


def _inode(status):
    return stat.S_ISDIR(status.st_mode), status.st_ino


def write_tree(path, tree):
    """Make the files and folders of an outcome, for their owner alone."""
    if isinstance(tree, bytes):
        path.write_bytes(tree)
        path.chmod(0o600)
    else:
        path.mkdir(0o700, exist_ok=True)
        for name, inner in tree:
            write_tree(path / name, inner)


class StoreDisk(Disk):
    """The drive of one node's file or folder. It outlasts the node's process.

    Nodes share a folder, but the sync of one must not help another.
    """

    def __init__(self, store):
        notes = store.parent / "synced" / store.name
        self._names = store.name, f".{store.name}.new"
        super().__init__(store.parent, notes)
        self._lock = threading.Lock()
        with contextlib.suppress(FileNotFoundError):
            self._states = pickle.loads((notes / "states").read_bytes())
        self._save()

    def _names_in(self, folder):
        names = self._names if folder == self._folder else super()._names_in(folder)
        return [name for name in names if not name.startswith(TEMPORARY)]

    def sync(self, handle):
        with self._lock:
            super().sync(handle)
            self._save()

    def _save(self):
        """A kill cannot interrupt a rename."""
        (self._notes / "draft").write_bytes(pickle.dumps(self._states))
        (self._notes / "draft").replace(self._notes / "states")

    def lose_power(self, rng):
        """Leave one outcome, after the node was killed. Most names keep only what is certain."""

        def choose(_name, possible):
            return [next(possible) if rng.random() < 0.75 else rng.choice([*possible])]

        (tree,) = self.outcomes(choose)
        for name in self._names:
            with contextlib.suppress(FileNotFoundError):
                (self._folder / name).rename(self._notes / f"old {name}")
        shutil.rmtree(self._notes)
        write_tree(self._folder, tree)


def store_of(arguments):
    """The file or folder in which a command keeps its data, or None."""
    pairs = itertools.pairwise(arguments)
    return next((Path(value) for option, value in pairs if option in STORES), None)


if __name__ == "__main__":
    if store := store_of(sys.argv):
        os.fsync = StoreDisk(store).sync
    runpy.run_module("nonsuch", run_name="__main__", alter_sys=True)
