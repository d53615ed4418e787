"""The GPUs of this machine, as the package wgpu offers them: by Vulkan, Metal or Direct3D 12.

This file only calls the package; `gpus.py` decides what runs on which GPU. Each call may block, and
may raise whatever a driver comes up with. It may also end the process, as when a GPU is lost.
So the program calls it in processes of their own (`process.py`).
"""

from __future__ import annotations

import contextlib
import functools
import importlib.util
import logging
import os
import sys
from typing import TYPE_CHECKING, NamedTuple

from nonsuch.errors import KernelUnavailable, install_advice

if TYPE_CHECKING:
    from collections.abc import Sequence

    import wgpu

BACKENDS = ("Vulkan", "Metal", "D3D12")
"""Interfaces with which a GPU may be reached, best first. OpenGL has the same GPUs once more."""

MISSING = f"the package wgpu is not installed; {install_advice('gpu')}"


class Adapter(NamedTuple):
    """A GPU that may be opened. `is_software` if it is only a program for the processor.

    `number` is its index in the list of `adapters`, which has the same order in all processes.
    """

    name: str
    driver: str
    is_software: bool
    number: int


def adapters() -> list[Adapter]:
    """The GPUs of this machine, each once.

    Raises `KernelUnavailable` if the package is missing or does not work here.
    """
    return list(_adapter_handles())


def check_installed() -> None:
    """Raise `KernelUnavailable` if the package is missing, without importing it."""
    if importlib.util.find_spec("wgpu") is None:
        raise KernelUnavailable(MISSING)


@functools.cache
def _adapter_handles() -> dict[Adapter, wgpu.GPUAdapter]:
    check_installed()
    is_first_use = "wgpu" not in sys.modules
    # Mesa has a layer that sorts GPUs for a desktop. On a server it prints errors.
    os.environ.setdefault("NODEVICE_SELECT", "1")
    try:
        import wgpu
        from wgpu.backends.wgpu_native.extras import set_instance_extras
    except Exception as error:  # noqa: BLE001  # its library may not load on an old system
        raise KernelUnavailable(f"the package wgpu does not work: {error}") from None
    if is_first_use:  # It logs what it also raises. A program that uses it too may want that.
        logging.getLogger("wgpu").setLevel(logging.CRITICAL + 1)
    with contextlib.suppress(RuntimeError):  # The program has used wgpu before: that is fine too.
        set_instance_extras(backends=["Vulkan", "Metal", "DX12"])
    by_backend: dict[str, dict[Adapter, wgpu.GPUAdapter]] = {name: {} for name in BACKENDS}
    for handle in wgpu.gpu.enumerate_adapters_sync():
        info = handle.info
        backend = str(info["backend_type"])
        if backend in by_backend:
            driver = " ".join(filter(None, (backend, str(info["description"]))))
            is_software = info["adapter_type"] == "CPU"
            adapter = Adapter(str(info["device"]), driver, is_software, len(by_backend[backend]))
            by_backend[backend][adapter] = handle
    hardware = (group for group in by_backend.values() if not all(a.is_software for a in group))
    return next(hardware, next(filter(None, by_backend.values()), {}))


class WebGpu:
    """An open GPU. Raises `KernelUnavailable` if this machine has it no more."""

    def __init__(self, adapter: Adapter) -> None:
        handle = _adapter_handles().get(adapter)
        if handle is None:
            raise KernelUnavailable(f"{adapter.name} is gone")
        self.device = handle.request_device_sync()

    def program(self, source: str) -> wgpu.GPUComputePipeline:
        """Compile a shader whose entry point is `scan`."""
        module = self.device.create_shader_module(code=source)
        stage = {"module": module, "entry_point": "scan"}
        return self.device.create_compute_pipeline(layout="auto", compute=stage)


class Dispatch:
    """A program with its buffers, to be run any number of times, by one thread.

    The buffers are those of the shader: the job, these tables, and what is found.
    """

    def __init__(
        self,
        gpu: WebGpu,
        program: wgpu.GPUComputePipeline,
        job_bytes: int,
        tables: Sequence[bytes],
        found_bytes: int,
    ) -> None:
        import wgpu

        device, usage = gpu.device, wgpu.BufferUsage
        self._device = device
        self._program = program
        writable = usage.STORAGE | usage.COPY_DST
        self._job = device.create_buffer(size=job_bytes, usage=writable)
        self._found = device.create_buffer(size=found_bytes, usage=writable | usage.COPY_SRC)
        constant = (device.create_buffer_with_data(data=t, usage=usage.STORAGE) for t in tables)
        entries = [
            {"binding": binding, "resource": {"buffer": buffer}}
            for binding, buffer in enumerate((self._job, *constant, self._found))
        ]
        layout = program.get_bind_group_layout(0)
        self._group = device.create_bind_group(layout=layout, entries=entries)

    def run(self, job: bytes, groups: tuple[int, int]) -> bytes:
        """Run the workgroups of these two dimensions on a job. Returns what was found."""
        self._device.queue.write_buffer(self._job, 0, job)
        encoder = self._device.create_command_encoder()
        encoder.clear_buffer(self._found, 0, 4)
        work = encoder.begin_compute_pass()
        work.set_pipeline(self._program)
        work.set_bind_group(0, self._group)
        work.dispatch_workgroups(*groups)
        work.end()
        self._device.queue.submit([encoder.finish()])
        return bytes(self._device.queue.read_buffer(self._found))
