"""Equal names: how a server tells their people apart, and knows them again."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from nonsuch.support.basics.person_names import ABSENT_MAX, NAME_CHARACTERS_MAX, PersonNames


def test_equal_names_are_numbered_in_the_order_in_which_their_miners_come() -> None:
    names = PersonNames()
    taken = [names.take("lab-pc") for _ in range(3)]
    assert taken == ["lab-pc", "lab-pc (2)", "lab-pc (3)"]
    assert names.take("another") == "another"


def test_a_number_is_free_again_when_its_miner_leaves() -> None:
    names = PersonNames()
    for _ in range(4):
        names.take("lab-pc")
    names.give_back("lab-pc (2)")
    names.give_back("lab-pc")
    assert [names.take("lab-pc") for _ in range(3)] == ["lab-pc", "lab-pc (2)", "lab-pc (5)"]


def test_no_miner_has_the_name_of_the_pool() -> None:
    assert PersonNames("pool").take("pool") == "pool (2)"


def test_a_miner_may_call_itself_by_such_a_name() -> None:
    names = PersonNames()
    assert [names.take("m (2)"), names.take("m"), names.take("m")] == ["m (2)", "m", "m (3)"]
    assert names.take("m (2)") == "m (2) (2)"


def test_a_name_waits_for_its_person() -> None:
    names = PersonNames()
    assert [names.take("anna", host) for host in "ab"] == ["anna", "anna (2)"]
    for name in ("anna", "anna (2)"):
        names.give_back(name)
    assert names.take("anna", "c") == "anna (3)"
    assert [names.take("anna", host) for host in "ba"] == ["anna (2)", "anna"]


def test_a_numbered_name_is_not_too_long_for_the_protocols() -> None:
    names = PersonNames()
    long = "a" * NAME_CHARACTERS_MAX
    taken = [names.take(name) for name in (long, long, f"{long[:-1]}b", f"{long[:-1]}b")]
    assert len(set(taken)) == 4
    assert {len(name) for name in taken} == {NAME_CHARACTERS_MAX}


def test_a_second_miner_of_a_person_has_a_number_for_as_long_as_it_is_there() -> None:
    names = PersonNames()
    assert [names.take("anna", "a") for _ in range(2)] == ["anna", "anna (2)"]
    names.give_back("anna (2)")
    assert names.take("anna", "b") == "anna (2)"


def test_names_of_people_who_left_long_ago_are_free() -> None:
    names = PersonNames()
    for number in range(ABSENT_MAX + 1):
        names.give_back(names.take(f"name {number}", "a"))
    assert names.take("name 0", "b") == "name 0"
    assert names.take("name 1", "b") == "name 1 (2)"


def test_a_host_is_enough_for_those_without_a_lasting_text() -> None:
    """A container may have another text after each start, and an earlier version has none."""
    names = PersonNames()
    assert [names.take("m", f"text {host}", host) for host in "ab"] == ["m", "m (2)"]
    for number in range(3):
        names.give_back("m (2)")
        assert names.take("m", f"text {number}", "b") == "m (2)"
    names.give_back("m")
    assert names.take("m", "", "a") == "m"


def test_a_person_gets_the_name_that_it_had_before_the_server_was_restarted() -> None:
    names = PersonNames()
    assert names.take("anna", "b", before="anna (2)") == "anna (2)"
    assert [names.take("anna", each) for each in "ac"] == ["anna", "anna (3)"]
    for wrong in ("anna (2)", "anna (1)", "anna (02)", "bob (2)", "bob", "anna ()", "anna (x)"):
        assert names.take("anna", wrong, before=wrong) not in ("anna (2)", wrong)


@given(st.lists(st.tuples(st.sampled_from(["a", "a (2)", "a (3)", "b", ""]), st.booleans())))
def test_no_name_is_taken_twice_and_none_is_kept_for_ever(steps: list[tuple[str, bool]]) -> None:
    names, held = PersonNames(), list[str]()
    for wanted, leaves in steps:
        if leaves and held:
            names.give_back(held.pop(0))
        name = names.take(wanted)
        assert name not in held
        held.append(name)
    for name in held:
        names.give_back(name)
    assert names.take("a") == "a"
    assert names.take("a") == "a (2)"
