"""What the dashboard of one node shows of its tree, whenever it looks."""

from typing import NamedTuple

import pytest

from nonsuch.chain.facts import BlockContent
from nonsuch.chain.tree import BlockTree
from nonsuch.cli.node_dashboard import BLOCKS_SHOWN, FORK_DEPTH_MAX, ChainView
from nonsuch.web.observations import observed_fact
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About


class Block(NamedTuple):
    id: bytes
    parent: bytes
    work: int = 1
    size: int = 1


class Page:
    """A node with a chain of 21 blocks, and its page."""

    def __init__(self):
        self.tree = BlockTree(b"root", lambda *_: None)
        self._view, self._picture = ChainView(), Picture(About("peer", reporter="B"))
        self.fork = self.grow(b"root", b"common", 21)

    def grow(self, parent, name, count):
        for number in range(count):
            block = Block(b"%b %d" % (name, number), parent)
            self.tree.connect(block)
            parent = block.id
        return parent

    def look(self):
        """Returns the number of facts."""
        facts = [*self._view.new(self.tree, content_of)]
        for fact in facts:
            self._picture.fold(observed_fact(fact, "B", 100.0))
        return len(facts)

    def blocks(self, *, best):
        rows = self._picture.whole()["blocks"].values()
        return {name_of(row.id): name_of(row.parent) for row in rows if row.best == best}

    def described(self):
        return {row.data for row in self._picture.whole()["blocks"].values() if row.data}


def name_of(digits):
    return bytes.fromhex(digits).decode()


def content_of(block, height):
    return BlockContent(block.id.hex(), height, block.parent.hex(), 0, block.id.decode())


@pytest.mark.parametrize("looks_before", [False, True])
@pytest.mark.parametrize(("left", "joined"), [(1, 2), (7, 32), (7, 300), (250, FORK_DEPTH_MAX - 1)])
def test_a_page_has_both_branches_whenever_it_first_looks(left, joined, looks_before):
    page = Page()
    page.grow(page.fork, b"own", left)
    if looks_before:
        page.look()
    page.grow(page.fork, b"other", joined)
    page.look()
    for name, count, best in [("own", left, False), ("other", joined, True)]:
        names = ["common 20", *(f"{name} {number}" for number in range(count))]
        shown = page.blocks(best=best)
        assert [shown[child] for child in names[1:]] == names[:-1]
    assert len(page.blocks(best=False)) == left
    assert "common 20" in page.blocks(best=True)
    assert {"own 0", "other 0", f"other {joined - 1}"} <= page.described()
    assert len(page.described()) <= 4 * BLOCKS_SHOWN
    assert page.look() == 0


def test_a_page_follows_the_tip_back_to_a_branch_that_it_has_shown():
    page = Page()
    own = page.grow(page.fork, b"own", 2)
    page.grow(page.fork, b"other", 3)
    page.look()
    page.grow(own, b"again", 2)
    page.look()
    assert [*page.blocks(best=False)] == ["other 0", "other 1", "other 2"]


def test_a_fork_that_is_too_old_is_left_out():
    page = Page()
    page.grow(page.fork, b"own", 3)
    page.grow(page.fork, b"other", FORK_DEPTH_MAX)
    assert page.look() == 2 * BLOCKS_SHOWN
