"""Processors that may not be here: arm64 by qemu; AVX-512 and SHA instructions by Bochs.

A `Machine` links generated modules into one small program, with its data at a fixed address. Tests
are skipped if tools are missing; `.ci/run` lists their Debian packages.
"""

import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from nonsuch.errors import KernelUnavailable
from nonsuch.search.llvm import jit
from nonsuch.support.system import processors
from tests.helpers.needs import lacks
from tests.search.crossing import cross_compile

SOURCES = Path(__file__).with_name("emulated")
BIOS = Path("/usr/share/bochs/BIOS-bochs-latest")
TERMINAL = list(Path("/usr/lib").glob("*/bochs/plugins/libbx_term_gui.so"))

X86 = "x86_64-linux-gnu-"
"""Debian has the tools for x86-64 with this prefix, also on arm64."""

MEMORY = 0x4000000
SECTOR = 512
TRACK_SECTORS = 63
HEADS = 16
EMULATION_SECONDS = 110


def require(*tools: str) -> None:
    missing = [tool for tool in tools if shutil.which(tool) is None]
    if "bochs" in tools and not (BIOS.exists() and TERMINAL):
        missing.append("the BIOS or the terminal of Bochs")
    try:
        jit.compiler_version()
    except KernelUnavailable as reason:
        missing.append(str(reason))
    if missing:
        lacks("emulators", f"missing: {', '.join(missing)}")


class Machine:
    """Put data and modules into it, add calls, and run it once. The word at `MEMORY` is 0."""

    def __init__(self, folder):
        require(*self.tools)
        self.folder = folder
        self._memory = bytearray(64)
        self._objects = []
        self._declarations = []
        self.statements = []
        """Lines of C. `show(address, size)` adds these bytes to what `run` returns."""

    def put(self, data):
        """The address of a copy of these bytes, a multiple of 64."""
        self._memory += bytes(-len(self._memory) % 64) + data
        return MEMORY + len(self._memory) - len(data)

    def link(self, module):
        """Compile a module. Returns the names that its functions have in the program."""
        if "inteldialect" in module and processors.architecture() != "x86_64":
            pytest.skip("llvmlite has only the assembler of this machine")
        number, names = len(self._objects), {}
        for name, arguments in re.findall(
            r"^define (?!internal).*@(\w+)\(([^)]*)\)", module, re.MULTILINE
        ):
            names[name] = f"{name}_{number}"
            module = module.replace(f"@{name}(", f"@{names[name]}(")
            kinds = ", ".join("long" for _ in arguments.split(","))
            self._declarations.append(f"long {names[name]}({kinds});")
        self._objects.append(self.folder / f"{number}.o")
        self._objects[-1].write_bytes(cross_compile(module, self.triple, self.processor))
        return names

    def call(self, function, *arguments):
        """Call a function with numbers and addresses. Returns the address of its 8-byte result."""
        result, given = self.put(bytes(8)), ", ".join(f"{each}UL" for each in arguments)
        self.statements.append(f"*(long *){result} = {function}({given});")
        return result

    def show(self, address, size):
        """Have `run` return these bytes, as they are after the calls so far."""
        self.statements.append(f"show({address}, {size});")

    def run(self):
        """A list of all bytes that were shown."""
        lines = [f"#define MEMORY {MEMORY}", f"#define MEMORY_SIZE {len(self._memory)}"]
        lines += [*self._declarations, "static void run(void) {", *self.statements]
        (self.folder / "program.h").write_text("\n".join([*lines, "show(0, 0);", "}", ""]))
        shown = [*map(bytes.fromhex, re.findall(r"K([0-9a-f]*)\.", self._printed()))]
        assert shown[-1:] == [b""], "the program has run to its end"
        return shown[:-1]


class Arm64(Machine):
    architecture = "aarch64"
    triple = "aarch64-unknown-linux-gnu"
    processor = jit.Processor("cortex-a72", "+neon,+sha2")
    groups = "sha", "neon"
    tools = "qemu-aarch64", "aarch64-linux-gnu-gcc"

    def _printed(self):
        program, memory = self.folder / "program", self.folder / "memory"
        memory.write_bytes(self._memory)
        sources = f"-I{self.folder}", SOURCES / "driver.c", *self._objects
        call("aarch64-linux-gnu-gcc", "-O1", "-static", *sources, "-o", program)
        return call("qemu-aarch64", "-cpu", "max", program, memory)


class Bochs(Machine):
    """`model` is Bochs's name of the processor. It refuses instructions that this one lacks."""

    architecture = "x86_64"
    triple = "x86_64-unknown-linux-gnu"
    tools = "bochs", "nasm", f"{X86}gcc", f"{X86}ld", f"{X86}objcopy"

    def _printed(self):
        folder = self.folder
        make_disk(folder, self.model, link_bare(folder, self._objects), bytes(self._memory))
        # Debian's Bochs begins in its debugger, which "c" lets go.
        (folder / "debugger").write_text("c\n")
        return on_a_terminal(["bochs", "-q", "-f", folder / "bochsrc", "-rc", folder / "debugger"])


class Skylake(Bochs):
    model = "corei7_skylake_x"
    processor = jit.Processor("skylake-avx512", "")
    groups = ("avx512",)


class IceLake(Bochs):
    model = "corei7_icelake_u"
    processor = jit.Processor("icelake-client", "")
    groups = "sha", "avx512"


class Ryzen(Bochs):
    model = "ryzen"
    processor = jit.Processor("znver1", "")
    groups = "sha", "avx2", "sse2"


MACHINES = Arm64, IceLake, Ryzen
"""Together they have all groups of features."""


def call(*command: str | Path) -> str:
    shown = subprocess.run(
        command, capture_output=True, text=True, timeout=EMULATION_SECONDS, stdin=subprocess.DEVNULL
    )
    assert shown.returncode == 0, shown.stderr[-2000:]
    return shown.stdout


def on_a_terminal(command: list[str]) -> str:
    """What a command prints that insists on a terminal."""
    ours, its = os.openpty()
    process = subprocess.Popen(
        command, stdin=its, stdout=its, stderr=its, env={**os.environ, "TERM": "xterm"}
    )
    os.close(its)
    printed = b""
    with contextlib.suppress(OSError):  # how Linux says that the other end was closed
        while piece := os.read(ours, 65536):
            printed += piece
    os.close(ours)
    process.wait(EMULATION_SECONDS)
    return printed.decode(errors="replace")


def link_bare(folder: Path, objects: list[str]) -> bytes:
    """Driver and kernels as one flat piece of code that begins with `start`."""
    flags = ["-O1", "-ffreestanding", "-fno-pic", "-mno-red-zone", "-fno-stack-protector"]
    driver, linked, flat = folder / "driver.o", folder / "linked", folder / "flat"
    flags += ["-DBARE_METAL", f"-I{folder}"]
    call(f"{X86}gcc", *flags, "-c", SOURCES / "driver.c", "-o", driver)
    (folder / "script").write_text(
        "SECTIONS { . = 0x2000000;\n"
        ".all : { *(.start) *(.text*) . = ALIGN(64); *(.rodata*) *(.data*) *(.bss*) }\n"
        "/DISCARD/ : { *(.eh_frame) *(.comment) *(.note*) } }"
    )
    call(f"{X86}ld", "-T", folder / "script", "-nostdlib", "-o", linked, driver, *objects)
    call(f"{X86}objcopy", "-O", "binary", linked, flat)
    return flat.read_bytes()


def make_disk(folder: Path, model: str, code: bytes, memory: bytes) -> None:
    """A disk of boot sector, code and memory, and the description of the machine that boots it."""
    code, memory = (part + bytes(-len(part) % SECTOR) for part in (code, memory))
    boot = folder / "boot"
    sizes = [f"-DCODE_SECTORS={len(code) // SECTOR}", f"-DMEMORY_SECTORS={len(memory) // SECTOR}"]
    call("nasm", "-f", "bin", *sizes, SOURCES / "boot.asm", "-o", boot)
    content = boot.read_bytes() + code + memory
    cylinder = HEADS * TRACK_SECTORS * SECTOR
    content += bytes(-len(content) % cylinder)
    (folder / "disk").write_bytes(content)
    (folder / "bochsrc").write_text(
        f"cpu: model={model}, count=1, ips=200000000, reset_on_triple_fault=0\n"
        "megs: 256\n"
        f"romimage: file={BIOS}\n"
        f"vgaromimage: file={BIOS.with_name('VGABIOS-lgpl-latest')}\n"
        f"ata0-master: type=disk, path={folder / 'disk'}, mode=flat,"
        f" cylinders={len(content) // cylinder}, heads={HEADS}, spt={TRACK_SECTORS}\n"
        "boot: disk\n"
        "port_e9_hack: enabled=1\n"
        "display_library: term\n"
        f"log: {folder / 'log'}\n"
        "panic: action=fatal\n"
    )
