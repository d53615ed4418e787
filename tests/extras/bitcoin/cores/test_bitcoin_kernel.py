"""Bitcoin Core's own consensus code judges our blocks: good ones, and every kind of bad one."""

import itertools
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from nonsuch.extras.bitcoin.block import MiningJob
from nonsuch.extras.bitcoin.coinbase import Coinbase
from nonsuch.extras.bitcoin.template import Template
from nonsuch.work.presets import bitcoin
from tests.extras.bitcoin.cores.answers import ANYONE, Transaction, subsidy, template

pbk = pytest.importorskip(
    "pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError
)

MATURITY = 100
"""Blocks after which a coinbase may be spent."""

COUNTS = (1, 2, 3, 4)
"""Transactions in a block beside the coinbase: trees of different shapes."""

EXTRANONCES = b"\xae" * 8
"""As opcodes, these would be OP_CHECKMULTISIG."""

SIGNATURES_FREE = 100
"""How many of a block's 20,000 signatures Bitcoin Core's templates leave for the coinbase."""

VERSION = 0x20000000


class Chain:
    """A regtest chain in memory. `judge` gives the verdict on a block."""

    def __init__(self, folder: str) -> None:
        self._verdicts: list[str] = []
        seen = pbk.ValidationInterfaceCallbacks(block_checked=self._checked)
        context = pbk.make_context(pbk.ChainType.REGTEST, validation_callbacks=seen)
        options = pbk.ChainstateManagerOptions(context, folder, f"{folder}/blocks")
        options.update_block_tree_db_in_memory(True)
        options.update_chainstate_db_in_memory(True)
        self._manager = pbk.ChainstateManager(options)
        self._manager.import_blocks([])
        self._coinbase_ids: list[bytes] = []

    def _checked(self, _data: object, _block: object, state: "pbk.BlockValidationState") -> None:
        self._verdicts.append(state.block_validation_result.name)

    @property
    def height(self) -> int:
        return self._manager.get_active_chain().height

    @property
    def tip(self) -> str:
        return str(self._manager.get_active_chain().block_tree_entries[self.height].block_hash)

    def next(self, spent: tuple[Transaction, ...] = (), **fields: object) -> Template:
        return template(self.height + 1, self.tip, spent, **fields)

    def judge(self, block: str) -> str:
        self._verdicts.clear()
        try:
            self._manager.process_block(pbk.Block(bytes.fromhex(block)))
        except pbk.ProcessBlockException:
            assert self._verdicts != ["UNSET"]
        (verdict,) = self._verdicts
        return "valid" if verdict == "UNSET" else verdict

    def extend(self, spent: tuple[Transaction, ...] = ()) -> str:
        job = job_of(self.next(spent))
        verdict = self.judge(mined(job))
        self._coinbase_ids.append(job.coinbase.id(EXTRANONCES))
        return verdict

    def spend(self, count: int, script: bytes = ANYONE) -> tuple[Transaction, ...]:
        """Transactions that spend the oldest coinbases."""
        oldest, self._coinbase_ids = self._coinbase_ids[:count], self._coinbase_ids[count:]
        return tuple(Transaction.spending(each, subsidy(1), script) for each in oldest)


def job_of(found: Template) -> MiningJob:
    return MiningJob(found, Coinbase.of(found, ANYONE, tag=b"/nonsuch/"))


def mined(job: MiningJob, *, wins: bool = True, **fields: int) -> str:
    """The block, with the first nonce that solves it, or with `wins=False` does not."""
    chosen = {"timestamp": job.template.timestamp, "version": VERSION} | fields
    header = job.header(EXTRANONCES, nonce=0, **chosen)
    puzzle, target = bitcoin(header), job.template.target
    nonce = next(n for n in itertools.count() if target.admits(puzzle.prove(n).rank) == wins)
    return job.block(job.header(EXTRANONCES, nonce=nonce, **chosen), EXTRANONCES)


@pytest.fixture(scope="module")
def chain(tmp_path_factory: pytest.TempPathFactory) -> Chain:
    chain = Chain(str(tmp_path_factory.mktemp("regtest")))
    verdicts = {chain.extend() for _ in range(MATURITY + sum(COUNTS) + 1)}
    assert verdicts == {"valid"}
    return chain


def test_a_chain_grows_with_our_blocks(chain: Chain) -> None:
    height = chain.height
    assert chain.extend() == "valid"
    assert chain.height == height + 1


@pytest.mark.parametrize("count", COUNTS)
def test_a_block_with_transactions_and_witnesses_is_valid(chain: Chain, count: int) -> None:
    assert chain.extend(chain.spend(count)) == "valid"


def test_extranonces_do_not_count_as_signatures(chain: Chain) -> None:
    checks = b"\xac" * (20_000 - SIGNATURES_FREE)  # OP_CHECKSIG
    assert chain.extend(chain.spend(1, checks)) == "valid"


def test_a_block_without_commitment_and_witness_is_valid(chain: Chain) -> None:
    assert chain.judge(mined(job_of(chain.next(default_witness_commitment=None)))) == "valid"


def too_hard(chain: Chain) -> str:
    return mined(job_of(chain.next()), wins=False)


def wrong_root(chain: Chain) -> str:
    return mined(job_of(msgspec.structs.replace(chain.next(), branches=(bytes(32),))))


def one_satoshi_too_much(chain: Chain) -> str:
    return mined(job_of(chain.next(coinbasevalue=subsidy(chain.height + 1) + 1)))


def wrong_height(chain: Chain) -> str:
    return mined(job_of(chain.next(height=chain.height + 2)))


def wrong_commitment(chain: Chain) -> str:
    return mined(job_of(chain.next(default_witness_commitment="6a24aa21a9ed" + "00" * 32)))


def witness_left_out(chain: Chain) -> str:
    job = job_of(chain.next())
    plain = msgspec.structs.replace(job.coinbase, has_witness=False)
    return mined(msgspec.structs.replace(job, coinbase=plain))


def long_script(chain: Chain) -> str:
    job = job_of(chain.next())
    head, tail = bytearray(job.coinbase.head), bytes(100) + job.coinbase.tail
    head[41] += 100  # the length of the script
    longer = msgspec.structs.replace(job.coinbase, head=bytes(head), tail=tail)
    return mined(msgspec.structs.replace(job, coinbase=longer))


def too_old(chain: Chain) -> str:
    job = job_of(chain.next())
    return mined(job, timestamp=job.template.timestamp_min - 1)


def too_new(chain: Chain) -> str:
    return mined(job_of(chain.next()), timestamp=2**32 - 1)


def old_version(chain: Chain) -> str:
    return mined(job_of(chain.next()), version=1)


def unknown_parent(chain: Chain) -> str:
    return mined(job_of(chain.next(previousblockhash="ab" * 32)))


@pytest.mark.parametrize(
    ("build", "verdict"),
    [
        (too_hard, "INVALID_HEADER"),
        (wrong_root, "MUTATED"),
        (one_satoshi_too_much, "CONSENSUS"),
        (wrong_height, "CONSENSUS"),
        (wrong_commitment, "MUTATED"),
        (witness_left_out, "MUTATED"),
        (long_script, "CONSENSUS"),
        (too_old, "INVALID_HEADER"),
        (too_new, "TIME_FUTURE"),
        (old_version, "INVALID_HEADER"),
        (unknown_parent, "MISSING_PREV"),
    ],
)
def test_a_bad_block_is_refused(chain: Chain, build: Callable[[Chain], str], verdict: str) -> None:
    height = chain.height
    assert chain.judge(build(chain)) == verdict
    assert chain.height == height


def test_the_earliest_time_of_the_template_is_valid(tmp_path: Path) -> None:
    chain = Chain(str(tmp_path))
    for _ in range(12):
        chain.extend()
    job = job_of(chain.next())
    assert chain.judge(mined(job, timestamp=job.template.timestamp_min)) == "valid"
