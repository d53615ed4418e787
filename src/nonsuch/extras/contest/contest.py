"""The contest: the connections of all players, and their lines.

    HELLO ──▶ the person ──▶ WORK ──▶ BLOCK ──▶ judged ──▶ on disk ──▶ OK, and WORK for all

The `Lesson` runs the tasks, and its judges judge the answers.

**Fairness.** The lines of a person share one budget over all its connections. A line beyond it is
not read. Up to a second later, one answer says how many lines were left out. So a program that
waits for each answer is slowed down, and one that does not wait gets few answers. A program that
sends very many lines loses its connection, because reading them would delay the others.
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from functools import partial

from nonsuch import core
from nonsuch.core import Server
from nonsuch.extras.contest import controls, facts, messages, records
from nonsuch.extras.contest.blocks import Refusal, split
from nonsuch.extras.contest.judge import Judge
from nonsuch.extras.contest.lesson import Lesson
from nonsuch.extras.contest.marks import TASKS, Marks, Results, missing_names
from nonsuch.extras.contest.messages import Question, Welcome
from nonsuch.extras.contest.namechain_wire import NameChainScoresWire, NameChainWire
from nonsuch.extras.contest.people import Listing, People, Player
from nonsuch.extras.contest.records import PROGRAM, PROVIDED, Answer, Enrolled, Roster, Stage
from nonsuch.extras.contest.scoreboard import Scoreboard
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.statistics import ContestStatistics
from nonsuch.extras.contest.student_matching import Person
from nonsuch.node import Connected, Started
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.basics.token_buckets import Budget
from nonsuch.support.text.addresses import host_of

SLOW_SECONDS = 1.0
"""How long an answer to lines beyond the limit may wait."""

LEFT_OUT_MAX = 1000
"""Lines beyond the limit that a connection may send until it gets an answer to them."""

BARRED_SECONDS = 10.0
"""How long a person who has sent more cannot connect again."""

HOSTS_MAX = 4096
"""Addresses of NameChain's clients whose lines are counted."""

CLIENT = "client"
"""The role of NameChain's clients, which never say hello."""

CHAIN_SHOWN = 10
"""Blocks in the answer to `CHAIN`."""

HELP = (
    "HELLO CODE             say who you are; without a list, HELLO and your name",
    "BLOCK FIRST NAME NONCE send a block: FIRST is the word after WORK, NAME your name",
    "WORK                   the first word and the zero bits of the next block",
    "SCORE                  the leaderboard",
    "CHAIN                  the last blocks",
    "BYE                    close the connection",
    "A block counts if SHA-256 of FIRST NAME NONCE, as a number, is below 2^(256 - BITS).",
    "BITS are bits, not zeros in hex: with 10, the hash begins with 000, 001, 002 or 003.",
)


class ConnectionLimit(Refusal):
    """A person has too many connections. The new one ends, or it would displace others."""

    def __init__(self, why: str) -> None:
        super().__init__("slow down", why)


class ContestSession(core.Session, eq=False, kw_only=True):
    """A connection. `lines` limits it until it has a `player`; `left_out` counts refused lines.

    `by` says what its answers come from.
    """

    lines: Budget
    player: Player | None = None
    left_out: int = 0
    has_hint: bool = False
    by: str = PROGRAM


class Contest(Server[ContestSession]):
    """The core of a contest. `people` are those of the lecturer's list.

    `reached` is the task of its last run, if a file says it: the journal may have been cut.
    """

    def __init__(
        self,
        settings: ContestSettings,
        rng: random.Random,
        origin_seconds: float = 0.0,
        people: Iterable[Person] = (),
        listing: Listing | None = None,
        reached: Stage | None = None,
    ) -> None:
        super().__init__(
            settings.connections_max,
            settings.error_budget,
            dropped=facts.ConnectionDropped,
            hello_seconds=settings.hello_seconds,
            origin_seconds=origin_seconds,
        )
        self._settings = settings
        self._rng = rng
        self.people = People(settings, people)
        self._listing = listing or Listing()
        self._reached = reached
        self.roster: Roster | None = None
        self.restored_roster: Roster | None = None
        self.results = Results()
        self.marks = self.results.marks
        self._strangers: dict[str, dict[int, None]] = {}
        self._hosts: BoundedDict[str, Budget] = BoundedDict(HOSTS_MAX)
        self._lesson = Lesson(self, settings, self.people, self.results)
        self._scoreboard = Scoreboard(self.people, self._lesson)

    # The beginning, and the lecturer.

    def on_started(self, event: Started) -> None:
        """Restore the people, the tasks and all points."""
        is_begun = False
        for record in event.records:
            match record:
                case Enrolled():
                    self.people.restore(record)
                case Roster():
                    self.roster = self.restored_roster = record
                case Stage():
                    self.results.begin(record)
                    is_begun = True
                case Answer():
                    self._lesson.restore(record)
                case _:
                    pass
        self._enrol_students()
        if is_begun or self.marks.rounds:  # A mended journal may lack the record of its task.
            self._lesson.resume()
            self._lesson.catch_up(self._reached or self.marks.stage)
            return
        if self._settings.adds_start and not self.results.answers:
            self._lesson.add_start(self._rng)
        self._lesson.begin(1, self._settings.task)

    def _enrol_students(self) -> None:
        """Add the people of the list, and keep its rows: `check` has no list."""
        enrolment = self.people.enrol(self._listing.former)
        for player in enrolment.changed:
            self._lesson.marked.save_person(player)
        for kind, names in enrolment.doubts.items():
            self.emit(kind(", ".join(names)))
        if self._listing.gradebook:
            columns, *rows = self._listing.gradebook
            self.roster = Roster(columns, dict(zip(enrolment.words, rows, strict=False)))
            self.replace(records.ROSTER_SUBJECT, self.roster)
            enrolled = (player.record for player in self.people)
            if missing := missing_names(self.marks, self.roster, enrolled):
                self.emit(facts.StudentsMissing(missing))

    def on_local(self, message: object) -> None:
        """Do what the lecturer wants."""
        lesson = self._lesson
        match message:
            case controls.Begin():
                lesson.go_on()
            case controls.Pause():
                lesson.pause()
            case controls.NextTask():
                lesson.next_task()
            case controls.ChooseTask(task=task) if task in TASKS:
                lesson.choose(task)
            case controls.NewRound():
                lesson.choose(lesson.stage.task)
            case controls.Finish():
                lesson.finish()
            case controls.Mute(word=word, muted=muted) if word in self.people.by_word:
                lesson.mute(self.people.by_word[word], muted=muted)
            case _:
                pass

    # Connections.

    def on_connected(self, event: Connected) -> None:
        """A player has connected, and must say hello. Clients of NameChain ask only once."""
        if event.wire == NameChainScoresWire.name:
            self.send(event.peer, self._scoreboard.namechain())
            self.close(event.peer, "the client has the scores")
            return
        rate = self._settings.lines_second
        is_client = event.wire == NameChainWire.name
        lines = self._namechain_rate_limit(event.address) if is_client else Budget(rate, rate)
        role = CLIENT if is_client else ""
        if self.admit(ContestSession(event.peer, event.address, self.now, role, lines=lines)):
            self._limit_anonymous(event)

    def _limit_anonymous(self, event: Connected) -> None:
        """Some programs connect again and again and never hang up: they would fill the contest."""
        strangers = self._strangers.setdefault(host_of(event.address), {})
        strangers[event.peer] = None
        if len(strangers) > self._settings.strangers_each:
            self.drop(self.sessions[next(iter(strangers))], "too many connections without HELLO")

    def _untrack_anonymous(self, session: ContestSession) -> None:
        host = host_of(session.address)
        if strangers := self._strangers.get(host):
            strangers.pop(session.number, None)
            if not strangers:
                del self._strangers[host]

    def _namechain_rate_limit(self, address: str) -> Budget:
        """Clients of NameChain have a new connection for each line."""
        host, rate = host_of(address), self._settings.lines_second
        rate *= self._settings.connections_each
        lines = self._hosts.get(host) or Budget(rate, rate)
        self._hosts[host] = lines
        return lines

    def last_word(self, reason: str, *, final: bool) -> object:
        """Say why the connection ends."""
        return messages.Refused("connection", reason)

    def left(self, session: ContestSession, why: str) -> None:
        """A person with other connections is still here."""
        self.cancel((session.number, "slow"))
        self.cancel((session.number, "hint"))
        self._untrack_anonymous(session)
        player = session.player
        if player is None:
            return
        del player.sessions[session.number]
        if not player.sessions:
            player.heard_unix = self.unix
            self.emit(facts.PersonLeft(player.person.name, player.word, why, self._connected_count))

    @property
    def _connected_count(self) -> int:
        return sum(bool(player.sessions) for player in self.people)

    # Lines.

    def take(self, session: ContestSession, message: object) -> None:
        """Answer a line, unless the person has sent too many."""
        if isinstance(message, messages.End):
            if session.left_out:
                self._send_slow_down(session)
            self._close_if_open(session, "it hung up")
        elif isinstance(message, messages.Unfinished):
            key = session.number, "hint"
            self.at_silence(self.now + message.seconds, partial(self._hint_newline, session), key)
        else:
            self._on_line(session, message)

    def _on_line(self, session: ContestSession, message: object) -> None:
        player = session.player
        lines = session.lines if player is None else player.lines
        if session.left_out or not lines.spend(self.now):
            if not session.left_out:
                key = session.number, "slow"
                self.at(self.now + SLOW_SECONDS, partial(self._end_throttling, session), key)
            session.left_out += 1
            if session.left_out > LEFT_OUT_MAX:
                self._ban_flooder(session)
            return
        if player is not None:
            player.heard_unix = self.unix
        try:
            self._on_message(session, player, message)
        except Refusal as refusal:
            self._send_refusal(session, refusal)
            if isinstance(refusal, ConnectionLimit):
                self._close_if_open(session, str(refusal))
        if session.role == CLIENT:
            self._close_if_open(session, "the client has its answer")

    def _hint_newline(self, session: ContestSession) -> None:
        """Say once that a line lacks its end. The line still counts when its end comes."""
        if not session.has_hint:
            session.has_hint = True
            self._send_refusal(
                session, Refusal("line", r"the line has no newline: send \n, or press Enter")
            )

    def _ban_flooder(self, session: ContestSession) -> None:
        if session.player is not None:
            session.player.barred_until = self.now + BARRED_SECONDS
        self._send_slow_down(session)
        self._close_if_open(session, "it sent too many lines")

    def _close_if_open(self, session: ContestSession, why: str) -> None:
        if session.number in self.sessions:
            self.release(session, why)

    def _end_throttling(self, session: ContestSession) -> None:
        """Answer the lines that were left out. A program may wait for work after one of them."""
        self._send_slow_down(session)
        if session.player is not None:
            self._judge_of(session).send_work(session.player, [session.number])

    def _send_slow_down(self, session: ContestSession) -> None:
        """Say once how many lines were left out."""
        count, session.left_out = session.left_out, 0
        allowed = self._settings.lines_second
        why = f"{count} left out; {allowed} lines a second are allowed"
        self._send_refusal(session, Refusal("slow down", why))
        if session.role == CLIENT:
            self._close_if_open(session, "the client has its answer")

    def _send_refusal(self, session: ContestSession, refusal: Refusal) -> None:
        self.counts["refused"] += 1
        self.send(session.number, messages.Refused(refusal.rule, str(refusal)))
        reason = refusal.public
        if (player := session.player) is not None:
            player.refused += 1
            player.refusal, player.refused_unix = f"{refusal.rule}: {reason}", self.unix
            name, word = player.person.name, player.word
            self.emit(facts.AnswerRefused(name, word, refusal.rule, reason))

    def _on_message(self, session: ContestSession, player: Player | None, message: object) -> None:
        match message:
            case messages.Hello():
                self._on_hello(session, message)
            case messages.Ask(what=what):
                self._on_question(session, player, what)
            case messages.Unreadable(rule=rule, why=why, public=public):
                raise Refusal(rule, why, public)
            case messages.TipAsked():
                self.send(session.number, messages.Tip(self.marks.tip.block.text))
            case messages.Block(text=text) if session.role == CLIENT:
                credited = self.people.player_named_in(split(text).name)
                self._lesson.marked.judge(credited, text, session.number, records.NAMECHAIN)
                credited.is_visitor = True
            case messages.Block(text=text):
                sender = _require_player(player)
                self._judge_of(session).judge(sender, text, session.number, session.by)
            case _:
                pass

    def _on_hello(self, session: ContestSession, hello: messages.Hello) -> None:
        host = host_of(session.address)
        player, is_new = self.people.find(hello.text, host, self.now)
        if session.player is player:
            self._send_welcome(session, player)
            return
        if session.player is not None:
            why = f"you are {session.player.word}; use another connection"
            raise Refusal("hello", why, "this connection already has a player; use another one")
        self._limit_connections(player, host)
        if is_new:
            self._lesson.marked.save_person(player)
        session.player = player
        session.by = hello.agent if hello.agent in PROVIDED else player.person.kind or PROGRAM
        player.agent = "" if self.people.shows_code(hello.agent) else hello.agent
        player.refusal = ""
        player.heard_unix = self.unix
        player.sessions[session.number] = self._judge_of(session).is_outside
        self._untrack_anonymous(session)
        self.greeted(session, "player")
        if len(player.sessions) == 1:
            name, word = player.person.name, player.word
            self.emit(facts.PersonJoined(name, word, session.address, self._connected_count))
        self._send_welcome(session, player)

    def _limit_connections(self, player: Player, host: str) -> None:
        """Check the limit of connections. Those of an earlier address make room for new ones."""
        if self.now < player.barred_until:
            raise ConnectionLimit(f"your program sends too many lines; wait {BARRED_SECONDS:g} s")
        elsewhere = [
            number for number in player.sessions if host_of(self.sessions[number].address) != host
        ]
        if elsewhere and not player.is_listed:
            other_host = host_of(self.sessions[elsewhere[0]].address)
            why = f"{player.word} plays at {other_host} now; choose another name"
            raise Refusal("name", f"{why}, or wait half a minute if this was you")
        if len(player.sessions) >= self._settings.connections_each:
            if not elsewhere:
                most = self._settings.connections_each
                raise ConnectionLimit(f"you have {most} connections; close one of them first")
            self.release(self.sessions[elsewhere[0]], "the person has another address now")

    def _judge_of(self, session: ContestSession) -> Judge:
        return self._lesson.judge_of(session.by)

    def _send_welcome(self, session: ContestSession, player: Player) -> None:
        judge = self._judge_of(session)
        judge.activities.join(player.word, self.now)
        self.send(session.number, Welcome(self.marks.stage.task, player.word, judge.is_outside))
        judge.send_work_or_halt(player, [session.number])

    def _on_question(self, session: ContestSession, player: Player | None, what: Question) -> None:
        judge = self._judge_of(session)
        match what:
            case "bye":
                self.release(session, "the player said bye")
            case "help":
                self.send(session.number, messages.Table("help", tuple((line,) for line in HELP)))
            case "score":
                self.send(session.number, messages.Table("score", self._scoreboard.scores()))
            case "chain":
                self.send(session.number, messages.Table("chain", _last_blocks(judge.marks)))
            case "work":
                judge.require_running(_require_player(player))
                judge.send_work(_require_player(player), [session.number])

    # For the lecturer's page.

    @property
    def shown(self) -> Marks:
        """The chain that the page shows."""
        return self._scoreboard.shown.marks

    def statistics(self, now: float) -> ContestStatistics:
        """The state of the contest at this moment."""
        unix = self.origin_seconds + now
        return self._scoreboard.statistics(now, unix, self.counts, len(self.sessions))

    def check_invariants(self) -> None:
        """Assert every invariant."""
        super().check_invariants()
        for player in self.people:
            assert len(player.sessions) <= self._settings.connections_each
            for number in player.sessions:
                assert self.sessions[number].player is player
        words = self.people.by_word.keys()
        for judge in self._lesson.judges:
            judge.marks.tree.check()
            judge.tasks.check(words)
            for people in judge.marks.rounds.values():
                assert people.keys() <= words
                for standing in people.values():
                    assert standing.blocks >= 0
                    assert min(standing.points) >= 0


def _last_blocks(marks: Marks) -> tuple[tuple[str, ...], ...]:
    last = marks.last(CHAIN_SHOWN)
    return tuple((str(entry.height), entry.block.id.hex(), entry.block.name) for entry in last)


def _require_player(player: Player | None) -> Player:
    if player is None:
        raise Refusal("hello", "say HELLO and your code first")
    return player
