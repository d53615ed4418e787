"""NVIDIA's assembler accepts the PTX of each function, and the PTX finds what `hashlib` finds."""

import random
import re
import subprocess

import pytest

from nonsuch import Decimal, Halt, Hex, Puzzle, Raw
from nonsuch.search import gpus
from nonsuch.search.code_loader import general_code
from nonsuch.search.gpu import ptx
from nonsuch.search.gpu.cuda import MIXES, Cuda
from nonsuch.search.gpus import SUFFIX_BYTES_MAX, GpuScanner, gpus_of
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.hashes import ALGORITHMS, DOUBLE
from tests.search import forms
from tests.search.edges import present

FUNCTIONS = [*present(ALGORITHMS), *DOUBLE, "blake2s:size=20", "blake2b:size=21"]
FAMILIES = "sha256", "sha1", "md5", "blake2s", "ripemd160", "sha512", "blake2b", "sha3_256"
OLD, NEW = "sm_50", "sm_120"


def spilled_bytes(ptxas, source, card, folder):
    command = [ptxas, "--verbose", "--warning-as-error", "-arch", card, "-o", folder / "code", "-"]
    done = subprocess.run(command, input=source, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return int(re.search(r"(\d+) bytes spill stores", done.stderr)[1])


@pytest.mark.parametrize(("card", "variant"), [(OLD, "plain"), (NEW, "18 % of rotations")])
@pytest.mark.parametrize("name", FUNCTIONS)
def test_an_old_and_a_new_card_get_code_without_spills(ptxas, tmp_path, name, card, variant):
    layout = Field(Puzzle("Your transaction data", hash=name), 12).layout
    assert spilled_bytes(ptxas, Cuda.source(layout, variant), card, tmp_path) == 0


@pytest.mark.full
@pytest.mark.parametrize("name", FAMILIES)
def test_each_variant_has_no_spills(ptxas, tmp_path, name):
    layout = Field(Puzzle("Your transaction data", hash=name), 12).layout
    for source in {Cuda.source(layout, variant) for variant in MIXES}:
        assert spilled_bytes(ptxas, source, "sm_90", tmp_path) == 0


@pytest.mark.parametrize(
    "name",
    [
        "sha1",
        *(pytest.param(n, marks=pytest.mark.full) for n in ("sha256", "sha512")),
    ],
)
def test_shared_memory_keeps_the_longest_suffix_from_spilling(ptxas, tmp_path, monkeypatch, name):
    layout = Field(Puzzle(bytes(50), suffix=bytes(SUFFIX_BYTES_MAX), hash=name), 12).layout
    assert spilled_bytes(ptxas, Cuda.source(layout, "additions"), "sm_90", tmp_path) == 0
    monkeypatch.setattr(ptx, "UNIFORM_REGISTERS_MAX", 10_000)
    assert spilled_bytes(ptxas, Cuda.source(layout, "additions"), "sm_90", tmp_path) > 0


def test_the_text_has_nothing_of_the_message_or_the_target():
    puzzles = Puzzle(b"a" * 21, origin=2**250), Puzzle(b"b" * 85, origin=3**150)
    first, second = (Cuda.source(Field(puzzle, 12).layout, "shifts") for puzzle in puzzles)
    assert first == second


def assert_exact(puzzle, width):
    """Around the ends of the field, of a row and of a chunk."""
    (gpu,), field = gpus_of().load(None), Field(puzzle, width)
    scanner, count = GpuScanner(field, Halt(), gpu), 0
    for nonces in forms.borders(field, random.Random(width)):
        found = [*scanner.candidates(nonces.start, nonces.stop, lambda: forms.LIMIT)]
        assert found == forms.candidates(puzzle, nonces)
        count += len(found)
    assert count > 20


@pytest.mark.usefixtures("model")
@pytest.mark.parametrize("name", FUNCTIONS)
def test_each_function_finds_what_hashlib_finds(name):
    order = "little" if len(name) % 2 else "big"
    assert_exact(Puzzle("Your transaction data", hash=name, order=order, origin=3**161), 9)


@pytest.mark.usefixtures("model")
@pytest.mark.parametrize(
    ("puzzle", "width"),
    [
        (Puzzle(bytes(76), Raw(4, "little"), hash="sha256d", order="little"), 4),
        (Puzzle(bytes(58), Decimal(), b"; and what follows"), 7),  # Two blocks have low digits.
        (Puzzle(bytes(122), hash="blake2b"), 13),  # The block before has high digits.
        (Puzzle(bytes(21), Hex(8), bytes(range(250)) * 2, "sha1"), 8),
        (Puzzle(bytes(121), Raw(8, "big"), bytes(range(200)), "sha512"), 8),
        (Puzzle(bytes(130), Hex(8, upper=True), b"end", "sha3_256"), 8),
        (Puzzle(bytes(20), forms.mask(26, 26, 26, 1, 7, 10, 10, 3), hash="md5"), 8),
        (Puzzle(bytes(59), forms.alphabet(2), b"end", "ripemd160", "little").ends("abc")[0], 31),
        (Puzzle(bytes(3), forms.alphabet(62), hash="blake2s", highest=True), 6),
    ],
)
def test_each_kind_of_nonce_and_suffix_finds_what_hashlib_finds(puzzle, width):
    assert_exact(puzzle, width)


@pytest.mark.usefixtures("model")
@pytest.mark.parametrize("name", ["sha256", "blake2s"])
def test_the_processors_code_hashes_the_block_with_the_high_digits(name):
    general_code.load(ALGORITHMS[name])
    assert_exact(Puzzle(bytes(2 * 64 + 58), hash=name), 13)


@pytest.mark.parametrize("name", FAMILIES)
def test_each_variant_passes_the_check_of_new_code(model, monkeypatch, name):
    (gpu,), layout = gpus_of().load(None), Field(Puzzle(bytes(21), hash=name), 9).layout
    for variant in MIXES:
        monkeypatch.setattr(gpus, "known_variant", lambda *_, variant=variant: variant)
        gpu.load(layout)
    assert model.events()["launch"] == len(MIXES)
