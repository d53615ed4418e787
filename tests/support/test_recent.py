"""A dictionary that forgets its oldest entries."""

import copy
import pickle

import pytest

from nonsuch.support.basics.bounded_dict import BoundedDict


def test_the_oldest_entry_makes_room_for_a_new_one():
    recent = BoundedDict[str, int](2)
    recent["a"] = 1
    recent["b"] = 2
    recent["c"] = 3
    assert recent == {"b": 2, "c": 3}


def test_an_entry_that_is_set_again_is_the_latest():
    recent = BoundedDict[str, int](2, {"a": 1, "b": 2})
    recent["a"] = 10
    recent["c"] = 3
    assert list(recent.items()) == [("a", 10), ("c", 3)]


@pytest.mark.parametrize(
    "copied", [copy.copy, copy.deepcopy, lambda it: pickle.loads(pickle.dumps(it))]
)
def test_a_copy_has_the_same_limit(copied):
    twin = copied(BoundedDict(2, {"a": 1, "b": 2}))
    twin["c"] = 3
    assert list(twin) == ["b", "c"]
