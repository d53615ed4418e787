"""Bitcoin Core's consensus code, with the blocks and databases of one regtest chain.

Its databases are in memory. Its blocks are in files, which it makes large in advance, and it writes
nothing if the disk would have less than 50 MiB left. So these files are temporary, on any disk with
enough room; `block_store.py` has the blocks that must last.
"""

from __future__ import annotations

import contextlib
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

from nonsuch.errors import LocalError
from nonsuch.live.data_folders import remove_abandoned, temporary_folder
from nonsuch.support.system.files import ascii_folders

if TYPE_CHECKING:
    import pbk

FREE_BYTES = 68 * 2**20
"""Bitcoin Core, src/node/blockstorage.h and src/util/fs_helpers.cpp: files of 16 and 1 MiB, and the
50 MiB that it leaves to others. The last MiB is for small files."""

_MEGABYTES = round(FREE_BYTES / 1e6)

MEMORY = Path("/dev/shm")
"""Linux keeps the files of this folder in memory."""


class Consensus:
    """Judges blocks, and keeps the valid ones until `close`.

    Its files go to `folder`, to the folder for temporary files, or into memory. Raises `LocalError`
    if none of them has enough room.
    """

    def __init__(self, kernel: ModuleType, folder: Path | None = None) -> None:
        self.verdicts: dict[str, str] = {}
        """The names of the verdicts on the last blocks."""
        self._failure = kernel.ProcessBlockException
        self._closing = contextlib.ExitStack()
        path = str(self._closing.enter_context(temporary_folder(_folder_with_free_space(folder))))
        self._folder = Path(path).parent
        seen = kernel.ValidationInterfaceCallbacks(block_checked=self._on_block_checked)
        self._context = kernel.make_context(kernel.ChainType.REGTEST, validation_callbacks=seen)
        options = kernel.ChainstateManagerOptions(self._context, path, f"{path}/blocks")
        options.update_block_tree_db_in_memory(True)
        options.update_chainstate_db_in_memory(True)
        options.set_wipe_dbs(True, True)  # There is nothing to read.
        try:
            self.manager: pbk.ChainstateManager = kernel.ChainstateManager(options)
            self.manager.import_blocks([])
        except RuntimeError as error:
            self._closing.close()
            raise LocalError(f"cannot begin a chain in {path}: {error}") from None

    def validate(self, block: pbk.Block) -> bool:
        """Take a block if it is valid. Returns whether it is new; `verdicts` has the rest.

        Raises `LocalError` if the code could not write its files. It must then be made again.
        """
        self.verdicts.clear()
        try:
            return bool(self.manager.process_block(block))
        except self._failure:
            # It names no reason for its own errors, only for those of a block.
            if self.verdicts.get(str(block.block_hash), "UNSET") == "UNSET":
                raise LocalError(
                    "Bitcoin Core's code cannot write its temporary files in"
                    f" {self._folder}: it needs {_MEGABYTES} MB of free disk there"
                ) from None
            return False

    def _on_block_checked(
        self, _: object, block: pbk.Block, state: pbk.BlockValidationState
    ) -> None:
        self.verdicts[str(block.block_hash)] = state.block_validation_result.name

    def close(self) -> None:
        """Free the chain and its files."""
        del self.manager, self._context
        self._closing.close()


def _folder_with_free_space(folder: Path | None) -> Path:
    """The first folder with enough room. Files of processes that were killed are removed there."""
    folders = ascii_folders([*_candidate_folders(folder)])
    for candidate in folders:
        remove_abandoned(candidate)
        with contextlib.suppress(OSError):
            if shutil.disk_usage(candidate).free >= FREE_BYTES:
                return candidate
    raise LocalError(
        f"Bitcoin Core's code needs {_MEGABYTES} MB of free disk for temporary files, and"
        f" there is less in {' and '.join(map(str, folders)) or 'every folder'}: free some, or name"
        " a folder on another disk in the variable TMPDIR"
    )


def _candidate_folders(folder: Path | None) -> Iterator[Path]:
    if folder is not None:
        yield folder
    with contextlib.suppress(FileNotFoundError):  # Python tries to write there.
        yield Path(tempfile.gettempdir())
    if MEMORY.is_dir():
        yield MEMORY
