"""The code for shares works with the installed llvmlite, which may be the oldest allowed one."""

import pytest

from nonsuch.extras.bitcoin.share_hash import ShareHasher, share_module
from nonsuch.search.cpu import backends
from nonsuch.search.llvm import jit
from tests.extras.bitcoin.test_sharehash import GENESIS_COINBASE, GENESIS_HASH, GENESIS_HEADER
from tests.search.test_backends import needs_compiler

pytestmark = needs_compiler


@pytest.mark.quick
def test_the_code_for_shares_is_compiled():
    assert ShareHasher().digest(GENESIS_HEADER, GENESIS_COINBASE, ())[::-1].hex() == GENESIS_HASH


@pytest.mark.parametrize("architecture", backends.BACKENDS)
def test_llvm_accepts_the_code_for_other_processors(architecture):
    for has_sha in (True, False):
        jit.parse(share_module(architecture, has_sha=has_sha))
