"""A real IPython kernel of this environment, which runs cells as Jupyter does.

Tests get it as the fixture `kernel`:

    kernel.run("import nonsuch")
    assert "<table" in kernel.run("rows").shown["text/html"]
    assert kernel.run(endless, interrupt_at="begun", may_fail=True).error == "KeyboardInterrupt"
"""

from __future__ import annotations

import os
import sys
from dataclasses import dataclass, field
from pathlib import Path

from jupyter_client.kernelspec import KernelSpecManager
from jupyter_client.manager import KernelManager

CELL_SECONDS_MAX = 100
"""A little less than pytest gives a test, so that the failure names the cell."""


@dataclass
class Outputs:
    """What a cell has sent to the notebook."""

    stdout: str = ""
    stderr: str = ""
    displays: list[dict] = field(default_factory=list)
    """Each value, display and update of a display in their order, as data by MIME type."""
    added: int = 0
    """How many of them are displays that add an output to the cell."""
    error: str = ""
    """The name of the exception that has ended the cell."""
    message: str = ""
    traceback: str = ""

    @property
    def shown(self) -> dict:
        """The last display; if the cell ends with an expression, its value."""
        return self.displays[-1]

    def take(self, kind: str, content: dict) -> None:
        if kind == "stream":
            setattr(self, content["name"], getattr(self, content["name"]) + content["text"])
        elif kind in ("execute_result", "display_data", "update_display_data"):
            self.displays.append(content["data"])
            self.added += kind == "display_data"
        elif kind == "error":
            self.error, self.message = content["ename"], content["evalue"]
            self.traceback = "\n".join(content["traceback"])


class Kernel:
    """It keeps its files in `folder`, and reads no settings or kernels of the user."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._manager = KernelManager(
            kernel_spec_manager=KernelSpecManager(kernel_dirs=[]),
            connection_file=str(folder / "connection.json"),
        )

    def __enter__(self) -> Kernel:
        own = ("IPYTHONDIR", "JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "MPLCONFIGDIR")
        variables = os.environ | dict.fromkeys(own, str(self._folder))
        variables.pop("PYTEST_CURRENT_TEST", None)  # With it, ipykernel hides children's output.
        self._manager.kernel_spec.argv[0] = sys.executable
        self._manager.start_kernel(cwd=self._folder, env=variables)
        self._client = self._manager.client()
        self._client.start_channels(hb=False)
        try:
            self._client.wait_for_ready(CELL_SECONDS_MAX)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._client.stop_channels()
        self._manager.shutdown_kernel(now=True)

    def run(self, cell: str, *, interrupt_at: str | None = None, may_fail: bool = False) -> Outputs:
        """Run a cell. An exception in it fails the test, unless it `may_fail`.

        Jupyter's button "interrupt" is pressed once, when an output has the text `interrupt_at`.
        """
        outputs = Outputs()

        def take(message: dict) -> None:
            nonlocal interrupt_at
            outputs.take(message["msg_type"], message["content"])
            so_far = f"{outputs.stdout}{outputs.stderr}{outputs.displays[-1:] or ''}"
            if interrupt_at is not None and interrupt_at in so_far:
                interrupt_at = None
                self._manager.interrupt_kernel()

        try:
            self._client.execute_interactive(
                cell, output_hook=take, timeout=CELL_SECONDS_MAX, stop_on_error=False
            )
        except TimeoutError:
            self._manager.interrupt_kernel()  # The next test needs the kernel.
            raise TimeoutError(f"this cell does not end:\n{cell}") from None
        assert may_fail or not outputs.error, f"{cell}\n{outputs.traceback}"
        return outputs
