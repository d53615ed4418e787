"""On disk before told: the one queue of effects that all drivers have."""

from __future__ import annotations

from nonsuch.effects import EffectQueue
from nonsuch.node import Cancel, Effect, Emit, Persist, Searched, Send

FIRST, SECOND = Persist("first", 1), Persist("second", 2)


def test_no_effect_passes_a_record_that_is_not_on_disk() -> None:
    told: list[Effect] = []
    effects = EffectQueue(told.append, keeps=True)
    effects.add([Emit("before"), FIRST, Emit("behind")])
    assert told == [Emit("before")]
    assert effects.begin_commit() == [FIRST]
    effects.add([SECOND, Emit("later")])
    assert effects.begin_commit() == []
    effects.committed()
    assert told == [Emit("before"), Emit("behind")]
    assert effects.begin_commit() == [SECOND]


def test_an_urgent_message_does_not_wait_but_passes_no_other_urgent_one() -> None:
    told: list[Effect] = []
    effects = EffectQueue(told.append, keeps=True)
    answer, old, new = Send(1, "answer"), Send(1, "old", at_once=True), Send(1, "new", at_once=True)
    effects.add([FIRST, answer, old])
    effects.begin_commit()
    effects.add([Emit("later"), new])
    assert told == [old, new]
    effects.committed()
    assert told == [old, new, answer, Emit("later")]


def test_effects_of_effects_come_behind_those_that_are_being_carried_out() -> None:
    told: list[Effect] = []

    def carry_out(effect: Effect) -> None:
        told.append(effect)
        if effect == Emit("a"):
            effects.add([Emit("c")])

    effects = EffectQueue(carry_out, keeps=True)
    effects.add([Emit("a"), Emit("b")])
    assert told == [Emit("a"), Emit("b"), Emit("c")]


def test_a_renewed_search_may_still_end_while_its_cancel_waits() -> None:
    effects = EffectQueue(lambda _: None, keeps=True)
    effects.add([FIRST, Cancel(1), Cancel(2, is_renewed=True)])
    assert [effects.is_cancelled(Searched(task, 9, (8,))) for task in (1, 2)] == [True, False]


def test_without_a_disk_nothing_waits() -> None:
    told: list[Effect] = []
    EffectQueue(told.append, keeps=False).add([FIRST, Emit("behind")])
    assert told == [FIRST, Emit("behind")]


def test_effects_of_effects_come_behind_those_that_waited() -> None:
    told: list[Effect] = []

    def carry_out(effect: Effect) -> None:
        told.append(effect)
        if effect == Emit("a"):
            effects.add([SECOND, Emit("c")])

    effects = EffectQueue(carry_out, keeps=True)
    effects.add([FIRST, Emit("a"), Emit("b")])
    effects.begin_commit()
    effects.committed()
    assert told == [Emit("a"), Emit("b")]
    assert effects.begin_commit() == [SECOND]


def test_nothing_is_carried_out_for_a_core_that_is_gone() -> None:
    told: list[Effect] = []

    def crash(effect: Effect) -> None:
        told.append(effect)
        effects.clear()

    effects = EffectQueue(crash, keeps=True)
    effects.add([FIRST, Emit("last words"), Emit("never told")])
    effects.begin_commit()
    effects.committed()
    assert told == [Emit("last words")]
