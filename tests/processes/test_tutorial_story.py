"""The story of the tutorial happens as its pages say."""

import contextlib

import pytest

from tests.processes.tutorial import Reader, has_printed, story

PAID = (
    "fe552dc3…",
    "waits in the mempool",
    "1 confirmation, in block 9",
    "2 confirmations, in block 9",
)


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_reader_sees_what_the_pages_show(tmp_path) -> None:
    with contextlib.closing(Reader(tmp_path)) as reader:
        for step in story():
            reader.follow(step)
        assert not reader.running


@pytest.mark.parametrize(
    ("counts", "fits"),
    [([1, 2], True), ([2], True), ([1, 4], True), ([], False), ([1], False), ([2, 3], False)],
)
def test_a_wallet_may_skip_confirmations_but_must_end_at_the_last(counts, fits) -> None:
    lines = ["a" * 64, "waits in the mempool"]
    lines += [f"{count} confirmation{'s' * (count > 1)}, in block 70" for count in counts]
    assert has_printed("\n".join(lines) + "\n", PAID) == fits


@pytest.mark.parametrize(("coins", "fits"), [(20, True), (50, False), (120, False)])
def test_a_height_may_differ_but_a_balance_may_not(coins, fits) -> None:
    output = f"ns1abc has {coins} coins at height 7\n"
    assert has_printed(output, ("ns1… has 20 coins at height 66",)) == fits
