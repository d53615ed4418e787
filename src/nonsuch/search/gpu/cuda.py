"""NVIDIA's cards, with nothing but their driver: it compiles the PTX of `ptx.py`, and runs it.

The calls are those of `cuda.h`, through ctypes. NVIDIA's own package for Python needs a newer
driver than many clusters have.
"""

from __future__ import annotations

import ctypes
import functools
import weakref
from collections.abc import Sequence
from ctypes import POINTER, byref, c_char_p, c_int, c_size_t, c_uint, c_uint64, c_void_p

from nonsuch.errors import KernelUnavailable
from nonsuch.search.gpu.driver import Card, CardInUse, Driver, Reserve
from nonsuch.search.gpu.job_format import FOUND_BYTES, GROUP
from nonsuch.search.gpu.ptx import ENTRY, PREAMBLE, Mix, ptx_source
from nonsuch.search.gpu.visibility import CUDA_VARIABLE
from nonsuch.search.trace.graph import WORD_SIZE
from nonsuch.search.trace.hashes.algorithm import Algorithm
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.system import processors

MIXES = {
    "plain": Mix(),
    "most additions": Mix(0.7),
    "additions": Mix(1),
    "shifts": Mix(1, 1),
    "6 % of rotations": Mix(1, 1, 0.06),
    "18 % of rotations": Mix(1, 1, 0.18),
    "40 % of rotations": Mix(1, 1, 0.4),
    "75 % of rotations": Mix(1, 1, 0.75),
}
"""More and more work for the multiplier. By the count of their instructions, both units are equally
busy in SHA-512 with the additions, in SHA-256 with 6 %, in SHA-1 with 18 % and in SHA-3 with 75 %.
"""

CAPABILITY_MIN = 5
FAST_PRODUCTS_CAPABILITY = 7
"""The first major compute capability that runs our PTX, and the first with a fast multiplier."""

VERSION_MIN = 11_000
"""CUDA 11.0, which came with driver 450 in 2020, has all of `SIGNATURES`."""

NAME_BYTES_MAX = 256

# Numbers of cuda.h.
ATTRIBUTE_COMPUTE_MODE = 20
ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR = 75
COMPUTEMODE_PROHIBITED = 2
CTX_SCHED_BLOCKING_SYNC = 4
STREAM_PER_THREAD = 2
ERROR_DEVICE_UNAVAILABLE = 46

SIGNATURES: dict[str, Sequence[type]] = {
    "cuGetErrorString": (c_int, POINTER(c_char_p)),
    "cuDriverGetVersion": (POINTER(c_int),),
    "cuInit": (c_uint,),
    "cuDeviceGetCount": (POINTER(c_int),),
    "cuDeviceGet": (POINTER(c_int), c_int),
    "cuDeviceGetName": (c_char_p, c_int, c_int),
    "cuDeviceGetAttribute": (POINTER(c_int), c_int, c_int),
    "cuDevicePrimaryCtxSetFlags_v2": (c_int, c_uint),
    "cuDevicePrimaryCtxRetain": (POINTER(c_void_p), c_int),
    "cuCtxSetCurrent": (c_void_p,),
    "cuModuleLoadData": (POINTER(c_void_p), c_void_p),
    "cuModuleGetFunction": (POINTER(c_void_p), c_void_p, c_char_p),
    "cuModuleUnload": (c_void_p,),
    "cuMemAlloc_v2": (POINTER(c_uint64), c_size_t),
    "cuMemFree_v2": (c_uint64,),
    "cuMemcpyHtoDAsync_v2": (c_uint64, c_void_p, c_size_t, c_void_p),
    "cuMemcpyDtoHAsync_v2": (c_void_p, c_uint64, c_size_t, c_void_p),
    "cuLaunchKernel": (c_void_p, *[c_uint] * 7, c_void_p, POINTER(c_void_p), POINTER(c_void_p)),
    "cuStreamSynchronize": (c_void_p,),
}
"""The parameters of each function that is called. All return an error's number, or 0."""

ADVICE = {
    2: "end other programs that use the card",
    34: f"this {processors.CUDA_LIBRARY} is the toolkit's stub: remove it from LD_LIBRARY_PATH",
    46: "another program uses the card in exclusive mode: choose another card with --device",
    100: f"check nvidia-smi and the variable {CUDA_VARIABLE}",
    221: "install the library libnvidia-ptxjitcompiler of NVIDIA's driver",
    223: "unset the variable CUDA_DISABLE_PTX_JIT",
    802: "start the service nvidia-fabricmanager",
    803: "the driver's library does not fit its kernel module: restart the machine after an update",
    804: "remove the package cuda-compat from the container, or install a newer driver",
    999: "load the kernel module nvidia_uvm, or restart the machine",
}
"""What a user can do about these errors."""

_FAST_PRODUCTS, _TOO_OLD = "fast products", "too old"


@functools.cache
def _function(name: str) -> ctypes._NamedFuncPointer:
    try:
        function = ctypes.CDLL(processors.CUDA_LIBRARY)[name]
    except OSError as error:
        raise KernelUnavailable(
            f"NVIDIA's driver is missing ({error}); for an NVIDIA card, install it, or start the"
            " container with --gpus all"
        ) from None
    function.argtypes = SIGNATURES[name]
    return function


def call(name: str, *arguments: object) -> None:
    """Call a function of `SIGNATURES`. Raises `KernelUnavailable`, with the cause."""
    if code := _function(name)(*arguments):
        text = c_char_p()
        _function("cuGetErrorString")(code, byref(text))
        cause = f"{(text.value or b'unknown error').decode()} (error {code} of {name})"
        error = CardInUse if code == ERROR_DEVICE_UNAVAILABLE else KernelUnavailable
        raise error(f"{cause}; {ADVICE[code]}" if code in ADVICE else cause)


def _number_from(name: str, *arguments: int) -> int:
    number = c_int()
    call(name, byref(number), *arguments)
    return number.value


def _initialize() -> str:
    """Returns the version of CUDA that the driver has."""
    number = _number_from("cuDriverGetVersion")
    version = f"CUDA {number // 1000}.{number % 1000 // 10}"
    if number < VERSION_MIN:
        raise KernelUnavailable(f"NVIDIA's driver is too old ({version}); install 450 or newer")
    call("cuInit", 0)
    return version


def attribute_of(number: int, attribute: int) -> int:
    """A `CUdevice_attribute` of the card with this number, after `Cuda.cards`."""
    return _number_from("cuDeviceGetAttribute", attribute, _number_from("cuDeviceGet", number))


def _describe_card(number: int, version: str) -> Card:
    name = ctypes.create_string_buffer(NAME_BYTES_MAX)
    call("cuDeviceGetName", name, len(name), _number_from("cuDeviceGet", number))
    major = attribute_of(number, ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR)
    has = {_TOO_OLD: major < CAPABILITY_MIN, _FAST_PRODUCTS: major >= FAST_PRODUCTS_CAPABILITY}
    features = frozenset(filter(has.get, has))
    return Card(name.value.decode(), Cuda, version, number, maker="NVIDIA", features=features)


class Cuda(Driver):
    """A card of NVIDIA. The methods are those of `Driver`."""

    title = "CUDA"
    variants = tuple(MIXES)

    @staticmethod
    def check_installed() -> None:
        """Only the attempt to load the library can say, and that belongs into a worker."""

    @staticmethod
    def cards() -> list[Card]:
        """Without a card, `cuInit` fails."""
        version = _initialize()
        return [_describe_card(n, version) for n in range(_number_from("cuDeviceGetCount"))]

    @staticmethod
    def serves(card: Card, _algorithm: Algorithm) -> bool:
        """All functions or none: a word of 64 bits is two registers."""
        return _TOO_OLD not in card.features

    @staticmethod
    def usual_variant(card: Card) -> str:
        """With a fast multiplier, the additions are a gain for each function that has some."""
        return "additions" if _FAST_PRODUCTS in card.features else "plain"

    @staticmethod
    def source(layout: Layout, variant: str) -> str:
        """PTX."""
        return ptx_source(layout, MIXES[variant])

    def __init__(self, card: Card) -> None:
        if _TOO_OLD in card.features:
            raise KernelUnavailable(
                f"CUDA needs a compute capability of {CAPABILITY_MIN}.0 or more; Vulkan may reach"
                " this card, with the extra `gpu`"
            )
        _initialize()
        if attribute_of(card.number, ATTRIBUTE_COMPUTE_MODE) == COMPUTEMODE_PROHIBITED:
            raise CardInUse("its compute mode is Prohibited: choose another card with --device")
        device, self._context = _number_from("cuDeviceGet", card.number), c_void_p()
        # By default, a thread that waits for the card keeps a processor busy.
        call("cuDevicePrimaryCtxSetFlags_v2", device, CTX_SCHED_BLOCKING_SYNC)
        call("cuDevicePrimaryCtxRetain", byref(self._context), device)
        # A driver without its compiler must fail now, while Vulkan can still take the card.
        self.compile(f"{PREAMBLE}.visible .entry {ENTRY}() {{ ret; }}\n")

    def call(self, name: str, *arguments: object) -> None:
        """`call` for this card. Each thread has its own current context."""
        call("cuCtxSetCurrent", self._context)
        call(name, *arguments)

    def compile(self, source: str) -> Reserve:
        """The driver keeps what it has compiled in a cache of its own."""
        return functools.partial(_Buffers, self, _Kernel(self, source))


class _Kernel:
    """A module in the card's memory, and its only `function`."""

    def __init__(self, card: Cuda, source: str) -> None:
        module, self.function = c_void_p(), c_void_p()
        card.call("cuModuleLoadData", byref(module), source.encode())
        weakref.finalize(self, card.call, "cuModuleUnload", module)
        card.call("cuModuleGetFunction", byref(self.function), module, ENTRY.encode())


class _Buffers:
    """A kernel with its buffers: a `Run`.

    Each thread has its own stream. So the next job fills the multiprocessors that are done with the
    one before it, and the card is never idle.
    """

    def __init__(
        self, card: Cuda, kernel: _Kernel, job_bytes: int, tables: Sequence[bytes]
    ) -> None:
        self._card, self._kernel = card, kernel
        rows, *lows = tables
        contents = bytes(job_bytes), rows, b"".join(lows), bytes(FOUND_BYTES)
        self._job, *others, self._found = map(self._new_buffer, contents)
        self._arguments = self._job, *others, self._found, c_uint(len(lows[0]))
        card.call("cuStreamSynchronize", STREAM_PER_THREAD)  # Another thread may run the job.

    def __call__(self, job: bytes, groups: int) -> bytes:
        card, stream = self._card, STREAM_PER_THREAD
        self._upload(self._job, job)
        self._upload(self._found, bytes(WORD_SIZE))
        arguments = (c_void_p * len(self._arguments))(*map(ctypes.addressof, self._arguments))
        grid, block = (groups, 1, 1), (GROUP, 1, 1)
        card.call(
            "cuLaunchKernel", self._kernel.function, *grid, *block, 0, stream, arguments, None
        )
        card.call("cuStreamSynchronize", stream)  # The copy would wait too, but need not sleep.
        found = ctypes.create_string_buffer(FOUND_BYTES)
        card.call("cuMemcpyDtoHAsync_v2", found, self._found, FOUND_BYTES, stream)
        card.call("cuStreamSynchronize", stream)
        return found.raw

    def _new_buffer(self, content: bytes) -> c_uint64:
        address = c_uint64()
        self._card.call("cuMemAlloc_v2", byref(address), len(content))
        weakref.finalize(self, self._card.call, "cuMemFree_v2", address)
        self._upload(address, content)
        return address

    def _upload(self, address: c_uint64, content: bytes) -> None:
        """The driver copies pageable memory before it returns, so `content` may be freed then."""
        self._card.call("cuMemcpyHtoDAsync_v2", address, content, len(content), STREAM_PER_THREAD)
