"""Code for other kinds of machines than this one, to be inspected, or run in an emulator."""

from nonsuch.search.llvm import jit

LINUX = jit.OPTIONS | {"reloc": "pic", "codemodel": "small"}
"""The options on Linux, also if the tests run on Windows."""


def cross_compile(ir, triple, processor):
    """The module as an object."""
    machine, module = _abroad(ir, triple, processor)
    return machine.emit_object(module)


def cross_assembly(ir, triple, processor):
    """The same as assembly, for counting instructions."""
    machine, module = _abroad(ir, triple, processor)
    return machine.emit_assembly(module)


def _abroad(ir, triple, processor):
    module = jit.parse(ir)  # Or raise `KernelUnavailable` if there is no LLVM.
    from llvmlite import binding

    binding.initialize_all_targets()
    binding.initialize_all_asmprinters()
    module.triple = triple
    target = binding.Target.from_triple(triple)
    options = {"cpu": processor.model, "features": processor.features, **LINUX}
    return target.create_target_machine(**options), module
