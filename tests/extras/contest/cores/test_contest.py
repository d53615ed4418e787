"""A lesson: students find blocks, make mistakes, and keep their points."""

from __future__ import annotations

import random
from hashlib import sha256

import pytest

from nonsuch.errors import LocalError
from nonsuch.extras.contest import controls, facts
from nonsuch.extras.contest.chainfile import answers_of, header, line_of, results_of
from nonsuch.extras.contest.namechain_wire import NameChainWire
from nonsuch.extras.contest.records import Answer
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.contest.tasks import SHARE_SECONDS
from nonsuch.node import Received
from tests.extras.contest.cores.room import EASY, Room, found

HASH = "ab" * 32


def test_a_student_finds_a_block_and_all_get_new_work():
    room = Room(Person("Anna Berg", "4711"), Person("Bob", "4712"))
    anna, bob = room.calls(), room.calls("10.0.0.2")
    assert room.types(anna, "HELLO 4711") == ["OK task 2 anna", f"WORK {room.tip} {EASY}"]
    room.types(bob, "HELLO 4712")
    text = found(room.tip, "anna", EASY)
    block = sha256(text.encode()).hexdigest()
    assert room.types(anna, f"BLOCK {text}") == ["OK 2", f"WORK {block} {EASY}"]
    assert room.heard[bob][-1] == f"WORK {block} {EASY}"
    assert room.types(bob, "SCORE") == ["SCORE 2", "1 anna 1", "2 bob  0"]
    assert room.types(bob, "CHAIN")[-1] == f"2 {block} anna"


def test_the_same_as_json():
    room = Room(Person("Anna", "4711"))
    anna = room.calls()
    hello, work = room.types(anna, '{"hello": 4711}')
    assert hello == '{"ok":true,"task":2,"name":"anna"}'
    assert work == f'{{"work":"{room.tip}","bits":{EASY}}}'
    text = found(room.tip, "anna", EASY)
    assert room.types(anna, f'{{"block": "{text}"}}')[0] == '{"ok":true,"number":2}'
    refused = (
        '{"ok":false,"rule":"block","why":"the block has 1 word, not three: FIRST NAME NONCE"}'
    )
    assert room.types(anna, '{"block": "x"}') == [refused]


def without_work(text: str) -> str:
    """A text like this whose hash has too few zero bits, however it is hashed."""
    nonce = 0
    while sha256(f"{text} {nonce}".encode()).digest()[0] < 128:
        nonce += 1
    return f"{text} {nonce}"


@pytest.mark.parametrize(
    ("line", "answer"),
    [
        ("BLOCK", "NO block: the block has 0 words, not three: FIRST NAME NONCE"),
        ("BLOCK x", "NO block: the block has 1 word, not three: FIRST NAME NONCE"),
        (f"BLOCK {HASH}", "NO block: send the text that you have hashed, not its hash"),
        (f'BLOCK "{HASH} anna 7"', 'NO block: leave out the " before the block'),
        (f"BLOCK{HASH} anna 7", "NO command: put a space after BLOCK"),
        (f"BLOCK {HASH} anna", "NO block: the block has 2 words, not three: FIRST NAME NONCE"),
        (
            f"BLOCK {HASH}  anna 7",
            "NO block: put exactly one space between the three words, and none before or after"
            " them",
        ),
        (
            f"BLOCK {HASH} änna 7",
            "NO block: use ASCII characters only: letters, digits and punctuation",
        ),
        (f"BLOCK {HASH} bob 7", "NO name: the block says bob; write anna"),
        (f"BLOCK {HASH} Anna 7", "NO name: the block says Anna; write anna in lower case"),
        (f"{HASH} anna 7", "NO command: write BLOCK and a space before your block"),
        ("text1 anna 7", "NO command: write BLOCK and a space before your block"),
        (
            "MINE",
            'NO command: "MINE" is unknown; type HELLO, BLOCK, WORK, SCORE, CHAIN, HELP and BYE',
        ),
        ("HELLO 4712", "NO hello: you are anna; use another connection"),
        ("BLOCK " + "x" * 300, "NO block: the block has 300 characters; at most 200 are allowed"),
        ("x" * 2000, "NO line: the line has more than 1000 bytes"),
    ],
)
def test_a_mistake_is_answered_with_a_sentence(line, answer):
    room = Room(Person("Anna", "4711"), Person("Bob", "4712"))
    anna = room.joins("4711")
    (told,) = room.types(anna, line)
    assert told == answer
    assert room.row("anna").refusal.partition(":")[0] == told[3:].partition(":")[0]
    assert room.mines(anna, "anna") == "OK 2"
    assert room.row("anna").refusal == ""


def test_too_little_work_is_named_with_its_likely_cause():
    room = Room(zero_bits=12)
    anna = room.joins("anna")
    text = without_work(f"{room.tip} anna")
    assert room.types(anna, f"BLOCK {text}") == ["NO work: 0 zero bits, 12 needed"]

    def hashed(change) -> str:
        nonce = 0
        while sha256(change(f"{room.tip} anna {nonce}").encode()).digest()[:2] > b"\0\x0f":
            nonce += 1
        return room.types(anna, f"BLOCK {room.tip} anna {nonce}")[0].partition("; your program ")[2]

    assert hashed(lambda text: text + "\n") == "hashes a newline too; leave it out (printf %s)"
    assert hashed(lambda text: f"{text} ") == "hashes a space at the end too"
    assert hashed(lambda text: f"BLOCK {text}") == "hashes the word BLOCK too"
    assert hashed(lambda text: text.replace(" ", "")) == "leaves out a space"
    before = hashed(lambda text: f"{text.rpartition(' ')[0]} {int(text.split()[2]) - 1}")
    assert before == "sends the nonce after the one that it has hashed"
    utf16 = hashed(lambda text: text.encode("utf-16-le").decode())
    assert utf16 == "hashes the text as UTF-16; use UTF-8"


def test_a_block_that_comes_too_late_names_the_winner():
    room = Room()
    anna, bob = room.joins("anna"), room.joins("bob")
    late = found(room.tip, "bob", EASY)
    room.mines(anna, "anna")
    assert room.types(bob, f"BLOCK {late}") == ["NO old: anna has found block 2 before you"]
    room.mines(anna, "anna")
    # Its work may have needed fewer zero bits than a block needs now.
    easier = f"{late.partition(' ')[0]} bob 7"
    assert room.types(bob, f"BLOCK {easier}") == [
        "NO old: anna has found block 2 before you, and the chain has 3 now: read all lines, and"
        " use the last WORK"
    ]
    unknown = found("ab" * 32, "bob", EASY)
    assert room.types(bob, f"BLOCK {unknown}") == [
        "NO parent: abababababababab is not the hash of a block;"
        " begin with the word after the last WORK"
    ]


def test_find_has_five_texts_that_get_harder():
    room = Room(task=1, zero_bits=0)
    anna = room.joins("Anna Berg")
    bits = []
    for number in range(1, 6):
        bits.append(room.work(anna))
        more = " all found" if number == 5 else ""
        assert room.mines(anna, "annaberg") == f"OK {number}{more}"
    assert bits == [(f"text{n}", 6 + 2 * n) for n in range(1, 6)]
    assert room.points() == {"annaberg": 5}
    again = found("text1", "annaberg", 8)
    assert room.types(anna, f"BLOCK {again}") == ["NO double: you have found text1 already"]
    assert not room.types(anna, "WORK")


def test_a_program_that_waits_for_work_after_each_answer_goes_on():
    room = Room(task=3, zero_bits=30)
    anna = room.joins("anna")
    work = room.heard[anna][-1]
    room.waits(SHARE_SECONDS)
    text = found(*(room.work(anna)[0], "anna", room.work(anna)[1]))
    assert room.types(anna, f"BLOCK {text}") == ["OK 1 share", work]


# Attack.


def test_a_longer_branch_that_was_held_back_replaces_blocks():
    room = Room(task=4)
    anna, eve = room.joins("anna"), room.joins("eve")
    branch = [found(room.tip, "eve", EASY)]
    for _ in range(2):
        branch.append(found(sha256(branch[-1].encode()).hexdigest(), "eve", EASY))
    room.mines(anna, "anna")
    room.mines(anna, "anna")
    assert room.points() == {"anna": 2, "eve": 0}
    sent = [room.types(eve, f"BLOCK {each}")[0] for each in branch]
    assert sent == ["OK 2 side", "OK 3 side", "OK 4 replaced 2"]
    assert room.work(anna)[0] == sha256(branch[-1].encode()).hexdigest()
    assert room.points() == {"eve": 5, "anna": 0}
    row = room.row("eve")
    assert (row.blocks, row.replaced, row.longest_attack, row.share) == (3, 2, 2, 0.6)
    assert room.told(facts.ChainReplaced) == [facts.ChainReplaced("eve", "eve", 4, 2)]


def test_a_branch_that_was_given_up_pays_nothing():
    room = Room(task=4, lines_second=1000)
    eve, start = room.joins("eve"), room.tip
    blocks: list[str] = []
    while len(blocks) < 66:  # The tree keeps 64 blocks with the same parent.
        last = int(blocks[-1].split()[2]) + 1 if blocks else 0
        blocks.append(found(start, "eve", EASY, last))
        assert room.types(eve, f"BLOCK {blocks[-1]}")[0].startswith("OK 2")
    counted = room.core.marks.standing("eve").hashes[3]
    assert room.types(eve, f"BLOCK {blocks[1]}") == [
        "NO double: this branch was abandoned; begin another one"
    ]
    assert room.core.marks.standing("eve").hashes[3] == counted
    assert room.restarts().points() == {"eve": 1}


def test_an_attack_cannot_replace_blocks_of_earlier_tasks():
    room = Room(task=2)
    anna, before = room.joins("anna"), room.tip
    room.mines(anna, "anna")
    room.directs(controls.NextTask())
    room.directs(controls.NextTask())
    old = found(before, "anna", EASY)
    assert room.types(anna, f"BLOCK {old}") == [
        "NO old: the attack may replace only blocks after height 2"
    ]


def test_branches_that_overtake_each_other_pay_once_for_each_replaced_block():
    room = Room(task=4, lines_second=1000)
    anna, eve = room.joins("anna"), room.joins("eve")
    eves = room.tip
    annas = room.extends(anna, "anna", eves)
    for _ in range(7):
        eves = room.extends(eve, "eve", eves, 2)
        room = room.restarts(lines_second=1000)
        anna, eve = room.joins("anna"), room.joins("eve")
        annas = room.extends(anna, "anna", annas, 2)
    # Anna has 15 blocks in the chain, and has replaced all 14 of Eve. Eve has replaced 13.
    assert room.points() == {"anna": 29, "eve": 13}
    assert (room.row("anna").replaced, room.row("anna").longest_attack) == (14, 14)


@pytest.mark.parametrize("buttons", [[controls.NewRound()], [controls.NextTask()] * 5])
def test_a_late_block_does_not_change_a_finished_round(buttons):
    room = Room(task=4)
    anna, eve, start = room.joins("anna"), room.joins("eve"), room.tip
    room.extends(anna, "anna", start, 10)
    late = found(room.extends(eve, "eve", start, 10), "eve", EASY)
    for button in buttons:
        room.directs(button)
    for each in (room, room.restarts()):
        assert each.types(each.joins("eve"), f"BLOCK {late}") == [
            "NO old: this branch has lost in an earlier task; begin with the word after WORK"
        ]
        assert [each.core.marks.standing(name, 1).total for name in ("anna", "eve")] == [10, 0]


# The lecturer.


def test_the_lecturer_pauses_mutes_and_begins_tasks():
    room = Room()
    anna = room.joins("anna")
    room.mines(anna, "anna")
    room.directs(controls.Pause())
    text = found(room.work(anna)[0], "anna", EASY)
    paused = "NO pause: the lecturer has paused the contest; wait for the next WORK"
    assert room.heard[anna][-1] == paused
    assert room.types(room.calls(), "HELLO anna") == ["OK task 2 anna", paused]
    assert room.types(anna, f"BLOCK {text}") == [paused]
    room.directs(controls.Begin())
    assert room.types(anna, f"BLOCK {text}")[0] == "OK 3"
    room.directs(controls.Mute("anna"))
    muted = "NO mute: the lecturer has muted you; ask why"
    assert room.heard[anna][-1] == muted
    assert room.types(room.calls(), "HELLO anna") == ["OK task 2 anna", muted]
    assert room.types(anna, f"BLOCK {text}") == [muted]
    assert room.restarts().row("anna").muted
    room.directs(controls.Mute("anna", muted=False))
    assert room.heard[anna][-1] == f"WORK {room.tip} {EASY}"
    room.directs(controls.NextTask())
    assert room.heard[anna][-2] == "TASK 3 fast"
    for _ in range(3):  # The last task, the end, and a new round.
        room.directs(controls.NextTask())
    now = room.core.statistics(room.now)
    assert (now.round, now.task, room.points()) == (2, "find", {"anna": 0})
    assert room.work(anna) == ("text6", 8)


# Limits.


def test_a_person_has_four_connections_and_twenty_lines_a_second():
    room = Room()
    peers = [room.joins("anna") for _ in range(4)]
    fifth = room.calls()
    assert room.types(fifth, "HELLO anna") == [
        "NO slow down: you have 4 connections; close one of them first"
    ]
    assert room.closed[fifth] == "you have 4 connections; close one of them first"
    room.waits(10)
    answers = [room.types(peer, *["WORK"] * 10) for peer in peers]
    assert sum(map(len, answers)) == 20
    bob = room.joins("bob")
    assert room.mines(bob, "bob") == "OK 2"
    room.waits(1)
    told = [line for peer in peers for line in room.heard[peer] if line.startswith("NO")]
    assert told == ["NO slow down: 10 left out; 20 lines a second are allowed"] * 2
    assert room.types(peers[3], "WORK")


def test_a_program_that_waits_for_work_goes_on_after_a_block_that_was_left_out():
    room = Room()
    anna = room.joins("anna")
    while room.types(anna, f"BLOCK {found(room.work(anna)[0], 'anna', EASY)}"):
        pass
    room.waits(1)
    *_, refused, work = room.heard[anna]
    assert refused == "NO slow down: 1 left out; 20 lines a second are allowed"
    assert work.startswith("WORK")


def test_a_program_that_sends_as_fast_as_it_can_is_cut_off():
    room = Room()
    anna, bob = room.joins("anna"), room.joins("bob")
    room.types(anna, *["SCORE"] * 2000)
    assert room.heard[anna][-1].startswith("NO slow down: 1001 left out; 20 lines a second are")
    assert room.closed[anna] == "it sent too many lines"
    again = room.calls()
    assert room.types(again, "HELLO anna") == [
        "NO slow down: your program sends too many lines; wait 10 s"
    ]
    assert room.closed[again]
    assert room.mines(bob, "bob") == "OK 2"
    room.waits(10)
    assert room.mines(room.joins("anna"), "anna") == "OK 3"


def test_a_program_that_never_hangs_up_takes_no_place_of_others():
    room = Room(connections_max=60, strangers_each=50)
    first = room.calls("10.0.0.9")
    for _ in range(100):
        room.calls("10.0.0.9")
    assert room.heard[first] == ["NO connection: too many connections without HELLO"]
    assert room.core.statistics(room.now).connections == 50
    assert room.mines(room.joins("anna"), "anna") == "OK 2"


def test_a_program_that_waits_for_answers_gets_one_for_each_line():
    room = Room()
    anna = room.joins("anna")
    room.waits(10)
    for _ in range(100):
        before = len(room.heard[anna])
        room.types(anna, "BLOCK x")
        if len(room.heard[anna]) == before:
            room.waits(1)
        answers = [line for line in room.heard[anna][before:] if not line.startswith("WORK")]
        assert len(answers) == 1
    assert 3 <= room.now - 10 <= 5


def test_ten_wrong_codes_a_minute_come_from_one_address():
    room = Room(Person("Anna", "4711"))
    guesses = room.calls("10.0.0.9")
    answers = []
    for code in range(12):
        room.waits(0.1)
        answers += room.types(guesses, f"HELLO {code}")
    wrong = 'NO code: "0" is not on the list; check the code from your lecturer'
    assert answers[0] == wrong
    blocked = "NO slow down: 10 wrong codes came from 10.0.0.9; wait 6 s"
    assert answers[10:] == [blocked] * 2
    assert room.types(guesses, "HELLO 4711") == [blocked]
    assert room.types(room.calls("10.0.0.8"), "HELLO 4711")[0] == "OK task 2 anna"
    room.waits(6)
    assert room.types(guesses, "HELLO 4711")[0] == "OK task 2 anna"


def test_a_free_name_belongs_to_one_address_while_it_is_connected():
    room = Room()
    anna = room.joins("Anna", "10.0.0.1")
    other = room.calls("10.0.0.2")
    assert room.types(other, "HELLO anna") == [
        "NO name: anna plays at 10.0.0.1 now; choose another name, or wait half a minute if this"
        " was you"
    ]
    room.hangs_up(anna)
    assert room.types(other, "HELLO anna")[0] == "OK task 2 anna"


def test_a_laptop_with_a_new_address_replaces_its_lost_connections():
    room = Room(Person("Anna", "4711"))
    for _ in range(4):
        room.joins("4711", "10.0.0.1")
    room.joins("4711", "10.0.0.77")
    row = room.row("anna")
    assert (row.connections, row.presence) == (4, "connected")


@pytest.mark.parametrize("task", [1, 3])
def test_names_in_refused_blocks_take_no_memory(task):
    """Clients of NameChain say no hello, so a program could send a new name with each block."""
    room = Room(task=task, zero_bits=30)
    first = "text1" if task == 1 else room.tip
    for number in range(5):
        client = room.calls(wire=NameChainWire())
        (answer,) = room.types(client, without_work(f"{first} name{number}"))
        assert answer.startswith("Block invalid: 0 zero bits")  # The bench checks who is known.
    assert not list(room.core.people)


# People.


def test_equal_names_get_different_words_that_stay():
    people = Person("Anna Müller", "1"), Person("Zoë Łuk", "2"), Person("王芳", "3")
    room = Room(*people, Person("Anna Müller (2)", "4"))
    words = ["annamuller", "zoe", "student", "annamuller2"]
    assert sorted(each.word for each in room.core.people) == sorted(words)
    later = room.restarts(Person("Anna Schmidt", "5"), *people[1:], Person("Hanna Müller", "1"))
    names = {each.word: each.person.name for each in later.core.people}
    assert names["annamuller"] == "Hanna Müller"  # The lecturer has corrected the name.
    assert names["anna"] == "Anna Schmidt"


def test_presence_is_that_of_the_person():
    room = Room(Person("Anna", "4711"), Person("Bob", "4712"))
    assert room.row("anna").presence == "absent"
    first, second = room.joins("4711"), room.joins("4711")
    assert room.row("anna").presence == "connected"
    for _ in range(4):
        room.waits(2)
        room.mines(first, "anna")
    assert room.row("anna").presence == "mining"
    room.waits(12)
    assert room.row("anna").presence == "silent"
    room.hangs_up(first)
    assert not room.told(facts.PersonLeft)
    room.hangs_up(second)
    assert room.row("anna").presence == "left"
    assert room.row("bob").presence == "absent"


def test_a_restart_changes_neither_the_work_nor_who_was_there():
    room = Room(Person("Anna", "1"), Person("Bob", "2"), task=1, zero_bits=0)
    anna = room.joins("1")
    room.mines(anna, "anna")
    bits = room.core.statistics(room.now).bits
    later = room.restarts(Person("Anna", "1"), Person("Bob", "2"), zero_bits=0)
    assert later.core.statistics(later.now).bits == bits
    assert [later.row(word).presence for word in ("anna", "bob")] == ["left", "absent"]


# Chance: any lesson keeps its points, whatever happens.


@pytest.mark.parametrize("seed", range(12))
def test_no_point_is_lost_in_any_lesson(seed):
    rng = random.Random(seed)
    names = ("anna", "bob", "eve")
    room = Room(task=rng.randint(1, 4))
    peers = {name: room.joins(name) for name in names}
    private: dict[str, str] = {}
    told = 0
    for _ in range(120):
        name = rng.choice(names)
        peer = peers[name]
        room.waits(rng.random())
        match rng.randrange(12):
            case 0:
                room.directs(rng.choice([controls.NextTask(), controls.NewRound()]))
            case 1:
                room = room.restarts(task=rng.randint(1, 4))  # It was killed.
                peers = {name: room.joins(name) for name in names}
            case 2:
                room.types(
                    peer, rng.choice(["BLOCK", "WORK", "SCORE", "BLOCK a b c", "HELLO", "{"])
                )
            case 3 | 4:  # An attacker goes on with a block of its own, or of others.
                chain = room.types(peer, "CHAIN")[1:] or ["0 00 x"]
                first = private.get(name) or rng.choice(chain).split()[1]
                text = found(first, name, EASY, rng.randrange(1000))
                private[name] = sha256(text.encode()).hexdigest()
                told += room.types(peer, f"BLOCK {text}")[0].startswith("OK")
            case _ if any(line.startswith("WORK") for line in room.heard[peer]):
                if room.work(peer)[1] <= 12:
                    told += room.mines(peer, name, rng.randrange(1000)).startswith("OK")
            case _:
                pass
    marks = room.core.marks
    assert told == len(marks.answers) - 1 > 10  # The contest has added the first block.
    lines = [header(), *map(line_of, marks.answers)]
    columns = lines[0].strip("\n").split("\t")
    rows = [dict(zip(columns, line.strip("\n").split("\t"), strict=True)) for line in lines[1:]]
    again = results_of(answers_of(rows, "chain.txt"), "chain.txt").marks
    assert again.tip.block.id == marks.tip.block.id
    for round_, people in marks.rounds.items():
        for word, standing in people.items():
            assert again.standing(word, round_).points == standing.points
    assert room.points() == room.restarts().points()


# The ends of lines and connections.


def test_a_program_that_closes_its_half_gets_its_answers():
    room = Room()
    anna = room.joins("anna")
    room.waits(10)
    room.types(anna, *["WORK"] * 25)
    for message in room.wires[anna].end():
        room.happens(Received(anna, message))
    assert room.heard[anna][-1].startswith("NO slow down: 5 left out")
    assert room.closed[anna] == "it hung up"


def test_help_and_bye():
    room = Room(Person("Anna", "4711"))
    anna = room.calls()
    title, *lines = room.types(anna, "help")
    assert title == f"HELP {len(lines)}"
    assert room.types(anna, "WORK") == ["NO hello: say HELLO and your code first"]
    assert room.types(anna, "HELLO") == [
        "NO code: write HELLO and the code that your lecturer gave you"
    ]
    assert room.types(anna, "HELLO Anna") == [
        "NO code: write your code from the lecturer's list, not your name"
    ]
    assert room.types(anna, 'HELLO "4711"')[0] == "OK task 2 anna"
    assert room.types(anna, "BYE") == []
    assert room.closed[anna]


def test_a_silent_connection_ends_with_a_reason():
    room = Room(hello_seconds=60)
    anna, bob = room.joins("anna"), room.calls()
    room.waits(100)
    assert room.heard[bob] == ["NO connection: no hello within 60 s"]
    assert anna not in room.closed


def test_a_journal_with_a_wrong_answer_is_refused():
    room = Room()
    room.disk.records.append(("answers", Answer(1.0, 1, 2, 20, 20, f"{room.tip} anna 7")))
    with pytest.raises(LocalError, match=r"an answer that does not count: .*restore a copy"):
        room.restarts()
