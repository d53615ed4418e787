"""The cards that the package wgpu offers: by Vulkan, Metal or Direct3D 12."""

from __future__ import annotations

import contextlib
import functools
import importlib.util
import logging
import os
import sys
from typing import TYPE_CHECKING

from nonsuch.errors import KernelUnavailable, install_advice
from nonsuch.search.gpu.driver import Card, Driver, Reserve
from nonsuch.search.gpu.job_format import FOUND_BYTES
from nonsuch.search.gpu.wgsl import wgsl_source
from nonsuch.search.trace.graph import WORD_BITS
from nonsuch.search.trace.hashes.algorithm import Algorithm
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.system.gpu_access import missing_gpu_advice

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    import wgpu

BACKENDS = ("Vulkan", "Metal", "D3D12")
"""Interfaces with which a GPU may be reached, best first. OpenGL has the same GPUs once more."""

GROUPS_MAX = 65_535
"""Workgroups that WebGPU allows in one dimension."""

LONG_WORDS = "shader-int64"
"""The feature of a card that has integers of 64 bits."""

MAKERS = {0x10DE: "NVIDIA", 0x1002: "AMD", 0x8086: "Intel"}
"""By their numbers as vendors of PCI devices."""


class WebGpu(Driver):
    """A card of any maker. The methods are those of `Driver`."""

    title = "WebGPU"
    variants = ("plain",)

    @staticmethod
    def check_installed() -> None:
        """It does not import the package."""
        if importlib.util.find_spec("wgpu") is None:
            advice = install_advice("gpu")
            raise KernelUnavailable(
                f"the package wgpu is not installed; for GPUs that are not NVIDIA's, {advice}"
            )

    @staticmethod
    def cards() -> list[Card]:
        """Those of the best interface that has hardware."""
        if cards := [*_adapter_handles()]:
            return cards
        raise KernelUnavailable(missing_gpu_advice())

    @staticmethod
    def serves(card: Card, algorithm: Algorithm) -> bool:
        """Some cards have only integers of 32 bits."""
        return algorithm.bits == WORD_BITS or LONG_WORDS in card.features

    @staticmethod
    def usual_variant(_card: Card) -> str:
        """The only one."""
        return "plain"

    @staticmethod
    def source(layout: Layout, _variant: str) -> str:
        """WGSL."""
        return wgsl_source(layout)

    def __init__(self, card: Card) -> None:
        handle = _adapter_handles().get(card)
        if handle is None:
            raise KernelUnavailable(f"{card.name} is gone")
        self._device = handle.request_device_sync(required_features=[*card.features])

    def compile(self, source: str) -> Reserve:
        """The entry point is `scan`."""
        module = self._device.create_shader_module(code=source)
        stage = {"module": module, "entry_point": "scan"}
        pipeline = self._device.create_compute_pipeline(layout="auto", compute=stage)
        return functools.partial(_Buffers, self._device, pipeline)


@functools.cache
def _adapter_handles() -> dict[Card, wgpu.GPUAdapter]:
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
    by_backend: dict[str, dict[Card, wgpu.GPUAdapter]] = {name: {} for name in BACKENDS}
    for handle in _with_one_driver(wgpu.gpu.enumerate_adapters_sync()):
        if (group := by_backend.get(str(handle.info["backend_type"]))) is not None:
            group[_describe_card(handle, len(group))] = handle
    hardware = (group for group in by_backend.values() if not all(a.is_software for a in group))
    return next(hardware, next(filter(None, by_backend.values()), {}))


def _with_one_driver(handles: Sequence[wgpu.GPUAdapter]) -> Iterator[wgpu.GPUAdapter]:
    """Each driver of an interface lists a card again. The first one keeps all cards of a model."""
    drivers: dict[object, object] = {}
    for handle in handles:
        model = tuple(map(handle.info.get, ("backend_type", "vendor_id", "device_id")))
        driver = handle.info["vendor"], handle.info["description"]
        if drivers.setdefault(model, driver) == driver:
            yield handle


def _describe_card(handle: wgpu.GPUAdapter, number: int) -> Card:
    info = handle.info
    return Card(
        name=str(info["device"]),
        driver=WebGpu,
        driver_name=f"{info['backend_type']} {info['description']}".rstrip(),
        number=number,
        is_software=info["adapter_type"] == "CPU",
        maker=MAKERS.get(int(info["vendor_id"]), ""),
        features=frozenset(handle.features & {LONG_WORDS}),
    )


class _Buffers:
    """A pipeline with its buffers: a `Run`."""

    def __init__(
        self,
        device: wgpu.GPUDevice,
        program: wgpu.GPUComputePipeline,
        job_bytes: int,
        tables: Sequence[bytes],
    ) -> None:
        import wgpu

        usage, (rows, *lows) = wgpu.BufferUsage, tables
        self._device = device
        self._program = program
        writable = usage.STORAGE | usage.COPY_DST
        self._job = device.create_buffer(size=job_bytes, usage=writable)
        self._found = device.create_buffer(size=FOUND_BYTES, usage=writable | usage.COPY_SRC)
        constant = (
            device.create_buffer_with_data(data=t, usage=usage.STORAGE)
            for t in (rows, b"".join(lows))
        )
        entries = [
            {"binding": binding, "resource": {"buffer": buffer}}
            for binding, buffer in enumerate((self._job, *constant, self._found))
        ]
        layout = program.get_bind_group_layout(0)
        self._group = device.create_bind_group(layout=layout, entries=entries)

    def __call__(self, job: bytes, groups: int) -> bytes:
        lines = -(-groups // GROUPS_MAX)
        self._device.queue.write_buffer(self._job, 0, job)
        encoder = self._device.create_command_encoder()
        encoder.clear_buffer(self._found, 0, 4)
        work = encoder.begin_compute_pass()
        work.set_pipeline(self._program)
        work.set_bind_group(0, self._group)
        work.dispatch_workgroups(-(-groups // lines), lines)
        work.end()
        self._device.queue.submit([encoder.finish()])
        return bytes(self._device.queue.read_buffer(self._found))
