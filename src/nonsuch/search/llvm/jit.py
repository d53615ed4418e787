"""LLVM IR to a function in memory, by llvmlite: the only file that imports it, when called.

A layout is compiled to an object once; the object is kept on disk and loaded again by the next
process, which is much faster than compiling it.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from types import ModuleType
from typing import Protocol, cast

from nonsuch.errors import KernelUnavailable
from nonsuch.search.cache import read_cache, write_cache
from nonsuch.support.system import processors
from nonsuch.support.system.forks import no_fork

OPTIONS = {"opt": 2, **processors.CODE_MODEL}
"""How LLVM compiles the code."""


_ONLY_OPAQUE_POINTERS = (17,)
"""The first version of LLVM without typed pointers. llvmlite 0.44 has LLVM 15, and 0.45 has 20."""


@dataclass(frozen=True, slots=True)
class Processor:
    """What code is generated for: LLVM's name for the model, and features as `+avx2,-avx512f`."""

    model: str
    features: str


_observers: list[Callable[[], None]] = []


@functools.cache
def compiler_version() -> str:
    """llvmlite's and LLVM's versions. Raises `KernelUnavailable` where there is no llvmlite."""
    binding = _load_llvm()
    import llvmlite

    llvm = ".".join(map(str, binding.llvm_version_info))
    return f"llvmlite {llvmlite.__version__}, LLVM {llvm}"


@functools.cache
def host_model() -> str:
    """LLVM's name for the host's processor. Raises `KernelUnavailable`."""
    binding = _load_llvm()
    with no_fork:
        return str(binding.get_host_cpu_name()) if processors.can_read_model() else "generic"


def target_model() -> str:
    """The model that code is generated for. Raises `KernelUnavailable`."""
    model = host_model()
    return model if processors.may_trust_model() else "generic"


@functools.cache
def host_features() -> Mapping[str, bool]:
    """LLVM's names of features, and whether the host's processor has each.

    Raises `KernelUnavailable`.
    """
    binding = _load_llvm()
    with no_fork:
        features = processors.reported_features() or binding.get_host_cpu_features()
    return {str(name): bool(has) for name, has in features.items()}


@functools.cache
def _load_llvm() -> ModuleType:
    if reason := processors.why_no_new_code():
        raise KernelUnavailable(reason)
    try:
        from llvmlite import binding
    except (ImportError, OSError) as error:
        raise KernelUnavailable(f"llvmlite cannot be imported: {error}") from error
    try:
        with no_fork:
            binding.initialize_native_target()
            binding.initialize_native_asmprinter()
            binding.initialize_native_asmparser()
    except RuntimeError as error:
        raise KernelUnavailable(f"LLVM has no code generator for this machine: {error}") from error
    return binding  # type: ignore[no-any-return]


def compile_functions[F](
    ir: str, processor: Processor, prototypes: Mapping[str, Callable[[int], F]]
) -> dict[str, F]:
    """Functions of the module's `object_code` by name. Each prototype is a type of `ctypes`."""
    return load_functions(object_code(ir, processor), processor, prototypes)


def load_functions[F](
    code: bytes, processor: Processor, prototypes: Mapping[str, Callable[[int], F]]
) -> dict[str, F]:
    """The same for an object. Each call loads it into other pages of memory."""
    binding = _load_llvm()
    with no_fork:
        engine = binding.create_mcjit_compiler(parse(""), _target_machine(processor))
        engine.add_object_file(binding.ObjectFileRef.from_data(code))
        engine.finalize_object()
        functions = {}
        for name, prototype in prototypes.items():
            function = prototype(engine.get_function_address(name))
            # The engine owns the code and must live as long as this does.
            function.engine = engine  # type: ignore[attr-defined]
            functions[name] = cast("F", _notifying_observers(cast("_Function", function)))
    return functions


@contextlib.contextmanager
def calls_observed(observer: Callable[[], None]) -> Iterator[None]:
    """Meanwhile, each thread calls `observer` before and after each call of generated code."""
    _observers.append(observer)
    try:
        yield
    finally:
        _observers.remove(observer)


class _Function(Protocol):
    def __call__(self, *arguments: object) -> object: ...


def _notifying_observers(function: _Function) -> _Function:
    @functools.wraps(function, updated=())
    def call(*arguments: object) -> object:
        if not _observers:
            return function(*arguments)
        observers = [*_observers]
        for observer in observers:
            observer()
        result = function(*arguments)
        for observer in observers:
            observer()
        return result

    return call


def object_code(ir: str, processor: Processor) -> bytes:
    """The module as an object: from the cache, or compiled now. Raises `KernelUnavailable`."""
    with no_fork:  # Each call of LLVM holds a lock of llvmlite.
        system = _load_llvm().get_default_triple()  # Machines with one home folder may differ.
    key = repr((ir, processor, compiler_version(), system, OPTIONS))
    code = read_cache("code", key)
    if code is None:
        try:
            with no_fork:
                code = emit_object(ir, processor)
        except RuntimeError as error:
            raise KernelUnavailable(f"LLVM cannot generate the code: {error}") from error
        write_cache("code", key, code)
    return code


def emit_object(ir: str, processor: Processor) -> bytes:
    """Compile a module for a processor of the host's architecture."""
    return _target_machine(processor).emit_object(parse(ir))


def parse(ir: str) -> object:
    """llvmlite's module for this text. Raises `RuntimeError` if the text is invalid."""
    module = _load_llvm().parse_assembly(ir, _llvm_context())
    module.verify()
    return module


@functools.cache
def _llvm_context() -> object:
    """A context of LLVM that knows the type `ptr`.

    The contexts of llvmlite 0.44 have only typed pointers. Its public switch is for the whole
    process, so it would also change the code of numba.
    """
    binding = _load_llvm()
    if binding.llvm_version_info >= _ONLY_OPAQUE_POINTERS:
        return binding.get_global_context()
    # This class never frees the context, which must live longer than all its modules.
    return binding.context.GlobalContextRef(binding.ffi.lib.LLVMPY_ContextCreate(True))


class _TargetMachine(Protocol):
    """The part of llvmlite's class that is used; llvmlite ships no types."""

    def emit_object(self, module: object) -> bytes: ...


def _target_machine(processor: Processor) -> _TargetMachine:
    target = _load_llvm().Target.from_default_triple()
    machine: _TargetMachine = target.create_target_machine(
        cpu=processor.model, features=processor.features, jit=True, **OPTIONS
    )
    return machine
