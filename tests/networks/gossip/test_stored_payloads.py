"""A restart neither doubles nor loses a payload."""

from __future__ import annotations

import msgspec
import pytest

from nonsuch.chain.tree import branch
from nonsuch.networks.gossip import facts, miner
from nonsuch.networks.gossip.messages import (
    DATA_BYTES_MAX,
    FileEnd,
    FileStart,
    Payload,
    decode_record,
    encode_record,
)
from nonsuch.node import LOCAL, Emit, Persist, Received, Send
from tests.networks.gossip.hand import Hand, chain, kept, mined, stored

(GENESIS,) = chain(1)
LINES = [b"tea", b"tea", b"milk", b"tea"]


class Restarts:
    def __init__(self):
        self.disk = [encode_record(GENESIS.announcement)]
        self.hand = Hand()
        self.restart()

    def restart(self, lines=(), from_file=True, path=b"file", others=(), inode=0):
        self.disk += map(encode_record, kept(self.hand.effects))
        self.hand = Hand(records=map(decode_record, self.disk), mines=True, counts=False)
        self.hand.happens(Received(LOCAL, FileStart(path, frozenset(others), inode)))
        for line in lines:
            self.hand.happens(Received(LOCAL, Payload(line, from_file)))
        self.hand.happens(Received(LOCAL, FileEnd()))

    def run(self, letters, count=100, from_file=True, **file):
        """Restart with a line for each letter. Returns the letters that the chain gains."""
        self.restart([letter.encode() for letter in letters], from_file, **file)
        before = len(self.mine(0))
        return b"".join(self.mine(count)[before:]).decode()

    def forget_hashes(self, fields=4):
        """Make the store that commit 9d560bbd would have written; with five fields, 0.6.0."""
        self.restart()
        self.disk = [encode_record(msgspec.msgpack.decode(record)[:fields]) for record in self.disk]

    def mine(self, count=100):
        """The data of the chain after `count` more blocks, without those of other miners."""
        for _ in range(count):
            if not self.hand.is_idle():
                self.hand.mine()
        data = [entry.block.data for entry in branch(self.hand.core.tree.tip)]
        return [text for text in reversed(data) if not text.startswith(b"block")]


@pytest.mark.parametrize("count", range(5))
def test_each_line_of_a_file_is_mined_once(count):
    story = Restarts()
    story.restart(LINES)
    story.mine(count)
    story.restart(LINES)
    assert story.mine() == LINES
    assert story.hand.told(facts.PayloadsSkipped) == [facts.PayloadsSkipped("tea", count)][:count]


@pytest.mark.parametrize(
    ("files", "new"),
    [
        pytest.param("abc xbz", "abc xbz", id="an equal line"),
        pytest.param("abc bcd", "abc bcd", id="the middle of an earlier file"),
        pytest.param("abc cba", "abc cba", id="another order"),
        pytest.param("abc xabc", "abc xabc", id="a new first line"),
        pytest.param("abc axc axc abc", "abc xc - -", id="an equal beginning"),
        pytest.param("ab abab ababa ab", "ab ab a -", id="a file that grows"),
        pytest.param("aa aaa a baa", "aa a - baa", id="repeated lines"),
        pytest.param("abc xbz xbz abc abcx", "abc xbz - - x", id="two files in turn"),
        pytest.param("ab xy abxy", "ab xy xy", id="two files joined"),
    ],
)
def test_only_a_beginning_that_was_mined_before_is_skipped(files, new):
    story = Restarts()
    assert [story.run(file) or "-" for file in files.split()] == new.split()


@pytest.mark.parametrize("first", ["a", "ab", "abc"])
def test_another_file_is_mined_whole_and_its_known_beginning_is_reported(first):
    story, other = Restarts(), {"path": b"other", "others": [b"file"]}
    story.run(first)
    assert story.run("abc", 1, **other) == "a"
    (repeated,) = story.hand.told(facts.PayloadsRepeated)
    assert (repeated.first, repeated.lines) == ("a", len(first))
    assert [story.run("abcd", **other), story.run(first, others=[b"other"])] == ["bcd", ""]


@pytest.mark.parametrize("paths", [(b"old", b"new", b"next"), (b"", b"", b"")])
def test_a_file_without_its_earlier_path_continues_only_if_it_has_all_stored_lines(paths):
    story, (old, new, following) = Restarts(), paths
    assert [story.run("abc", 1, path=old), story.run("abcd", path=new)] == ["a", "bcd"]
    assert "if this is a new file" in story.hand.told(facts.PayloadsSkipped)[0].advice
    assert [story.run("abcde", path=new), story.run("abx", path=following)] == ["e", "abx"]


def test_a_moved_file_stays_the_same_if_it_is_edited_or_its_old_path_is_used_again():
    story, moved = Restarts(), {"path": b"new", "others": [b"file"], "inode": 7}
    story.run("abc", inode=7)
    assert [story.run("abc", **moved), story.run("abcd", **moved)] == ["", "d"]
    assert story.run("abx", **moved | {"inode": 8}) == "x"


def test_a_store_without_paths_continues_its_files_and_tells_new_ones_apart():
    story = Restarts()
    story.run("abc"), story.run("xy")
    story.forget_hashes(5)
    assert [story.run("abcd"), story.run("xy"), story.run("xz", path=b"new")] == ["d", "", "xz"]


def test_a_copy_may_repeat_more_lines_than_the_queue_takes(monkeypatch):
    story = Restarts()
    story.run("abcde")
    monkeypatch.setattr(miner, "PAYLOADS_MAX", 2)
    assert story.run("abcdef", path=b"copy", others=[b"file"]) == "abcdef"


def test_a_file_continues_after_another_one_that_has_its_next_lines():
    story = Restarts()
    assert [story.run("abcd", 2), story.run("cd"), story.run("abcd")] == ["ab", "cd", "cd"]


def test_lines_of_a_pipe_are_no_part_of_a_file():
    story = Restarts()
    story.run("ab")
    assert story.run("cd", from_file=False) == "cd"
    assert [story.run("ab"), story.run("cd"), story.run("abc")] == ["", "cd", "c"]


def test_a_line_that_is_too_long_is_refused_again_and_may_be_removed():
    story, lines = Restarts(), [b"a", b"x" * (DATA_BYTES_MAX + 1), b"b"]
    for _ in range(2):
        story.restart(lines)
        assert story.mine() == [b"a", b"b"]
        assert len(story.hand.told(facts.PayloadRefused)) == 1
    assert story.hand.told(facts.PayloadsSkipped) == [facts.PayloadsSkipped("a", 2)]
    assert story.run("abc") == "c"


def test_a_line_that_found_the_queue_full_is_mined_after_a_restart(monkeypatch):
    monkeypatch.setattr(miner, "PAYLOADS_MAX", 2)
    story = Restarts()
    assert story.run("aba") == "ab"
    story.hand.happens(Received(LOCAL, Payload(b"c", from_file=True)))
    story.mine()
    assert [story.run("abac"), story.run("abac")] == ["a", ""]


def test_a_stale_line_of_an_earlier_file_does_not_stand_for_an_equal_new_one():
    story = Restarts()
    story.run("ab")
    story.hand.hear_all(chain(story.hand.core.tree.height + 1, GENESIS.id))
    assert [story.run("xb"), story.run("ab"), story.run("xb")] == ["abxb", "", ""]


def test_a_store_without_hashes_skips_known_lines_until_the_first_new_one():
    story = Restarts()
    story.run("abc"), story.run("xy")
    story.forget_hashes()
    assert [story.run("abc"), story.run("xy"), story.run("xyza")] == ["", "", "za"]
    assert [story.run("xyza"), story.run("nb", 1), story.run("nb")] == ["", "n", "b"]


def test_a_line_that_an_earlier_release_refused_does_not_double_those_after_it():
    story = Restarts()
    story.run("ab")
    story.forget_hashes()
    for _ in range(2):
        story.restart([b"a", b"Jos\xe9", b"b"])
        assert story.mine() == [b"a", b"b", b"Jos\xe9"]


def test_a_stale_line_of_a_store_without_hashes_is_mined_once_more():
    story = Restarts()
    story.run("aab")
    story.hand.hear_all(chain(story.hand.core.tree.height + 1, GENESIS.id))
    story.forget_hashes()
    assert [story.run("aab"), story.run("aab"), story.run("aaba")] == ["aab", "", "a"]


def test_a_line_that_is_typed_again_is_new():
    story = Restarts()
    story.restart([b"tea"], from_file=False)
    story.mine()
    story.restart([b"tea"], from_file=False)
    assert story.mine() == [b"tea", b"tea"]


@pytest.mark.parametrize("lines", [[], LINES])
@pytest.mark.parametrize("steps", ["rS", "Sr", "Smr", "SmrSr", "rSmmrr"])
def test_stale_payloads_are_mined_again_whenever_the_miner_restarts(steps, lines):
    """r: a restart; S: a longer branch makes all own blocks stale; m: a block is mined."""
    story = Restarts()
    story.restart(LINES)
    story.mine()
    for step in steps:
        if step == "r":
            story.restart(lines)
        elif step == "S":
            story.hand.hear_all(chain(story.hand.core.tree.height + 1, GENESIS.id))
        else:
            story.mine(1)
    assert story.mine() == LINES
    assert story.hand.core.chain_share().own == len(LINES)


def test_a_payload_is_on_disk_before_a_peer_gets_it():
    story = Restarts()
    story.restart([b"tea"])
    kinds = [type(effect) for effect in story.hand.mine() if isinstance(effect, Persist | Send)]
    assert kinds[:2] == [Persist, Send]


def test_a_payload_is_on_disk_before_it_is_reported_as_mined():
    story = Restarts()
    story.restart([b"tea"])
    kinds = [type(effect) for effect in story.hand.mine() if isinstance(effect, Persist | Emit)]
    assert kinds == [Persist, Emit]


def test_the_text_of_a_block_does_not_make_it_an_own_one():
    hand = Hand(records=stored([GENESIS, mined(b"ours 00000001", GENESIS.id)]), name="ours")
    assert hand.core.chain_share().own == 0


def test_the_record_of_an_own_block_begins_like_that_of_earlier_releases():
    story = Restarts()
    story.restart([b"tea"])
    story.mine()
    (record,), tip = kept(story.hand.effects), story.hand.tip
    assert msgspec.msgpack.decode(encode_record(record))[:4] == [b"tea", GENESIS.id, tip.p_o_w, 1]
    assert (
        decode_record(msgspec.msgpack.encode([b"tea", GENESIS.id, tip.p_o_w])) == tip.announcement
    )
