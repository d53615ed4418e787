"""A simulated network for a notebook or a script: time passes only in `run`.

It is the fleet of `nonsuch up --sim` without a dashboard. No action of a simulated fleet waits, so
none needs an event loop, and it makes no difference that a notebook runs one.
"""

from __future__ import annotations

import math
import numbers
import warnings
from collections import deque
from collections.abc import Coroutine, Sequence
from pathlib import Path
from typing import NoReturn, TypeVar

import msgspec

from nonsuch.errors import LocalError, check_text, shown, whole_number
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.system.signals import interrupt_postponed
from nonsuch.text.drawing import Drawing
from nonsuch.text.rows import Rows, markup
from nonsuch.text.words import format_duration
from nonsuch.web.actions import UPTO_MAX
from nonsuch.web.observations import Observation

RATE = 20.0
"""Hashes a second of an average node. With fewer, one hash takes long beside a message's delay."""

SPEED = 10.0
"""Some nodes report their statistics as often as a dashboard at this speed would need them."""

SLICE_SECONDS = 1.0
"""Virtual time after which `run` looks for an interrupt."""

FACTS_MAX = 500_000
"""The newest facts that are kept: some hundred megabytes. Five gossip miners need five weeks."""

NODE_COLUMNS = (
    *("name", "role", "state", "lies", "rate", "height", "tip"),
    *("mined", "kept", "share", "share_expected"),
)
BLOCK_COLUMNS = ("height", "miner", "at", "best", "seen", "t50", "t90", "id", "parent", "data")

T = TypeVar("T")


class Simulation:
    """A network of `nodes` miners or peers in virtual time. The same seed gives the same events.

    `network` is a name that `nonsuch up` knows. An average node does `rate` real hashes in a
    virtual second, and a message takes `delay` seconds on average. With `traffic`, the network
    gives itself jobs or transactions. A notebook shows a simulation as its `picture`.

    Each action returns a sentence about it, or raises a `LocalError`.

    >>> import nonsuch
    >>> network = nonsuch.Simulation("gossip", nodes=3, seed=1)
    >>> network.kill("node-3")
    'node-3 was killed.'
    >>> network.run(120)
    'Height 4: 2 of 2 nodes agree; 0 of 5 blocks stale.'
    """

    def __init__(
        self,
        network: str = "gossip",
        *,
        nodes: int = 5,
        seed: int = 1,
        rate: float = RATE,
        delay: float | None = None,
        traffic: bool = True,
    ) -> None:
        self._facts = deque[Observation](maxlen=FACTS_MAX)
        self._fleet = SimulatedFleet.of(_text(network, "the network's name"))(
            whole_number(nodes, "nodes"),
            seed=whole_number(seed, "the seed"),
            speed=SPEED,
            recordings=Path(),
            traffic=traffic,
            hear=self._facts.append,
            rate=_amount(rate, "the rate", least=1),
            delay=None if delay is None else _amount(delay, "the delay"),
        )
        self._picture = self._fleet.feed.picture
        self._fleet.feed.close()  # It would set timers in a notebook's event loop.
        _done(self._fleet.start())
        self.run(0)

    @property
    def seconds(self) -> float:
        """The virtual time since the start."""
        return self._fleet.world.seconds

    def run(self, seconds: float) -> str:
        """Let this much virtual time pass, and return the `summary`.

        After an interrupt, the simulation can go on from the time that it has reached.
        """
        until = round(self.seconds + _amount(seconds, "the time"), 6)
        while True:
            with interrupt_postponed():  # Otherwise a core could be left with half an event.
                self._fleet.advance(min(until, self.seconds + SLICE_SECONDS))
                self._picture.take()  # It remembers its changes until then.
            if self.seconds >= until:
                return self.summary()

    # Actions.

    def kill(self, name: str) -> str:
        """End a node at once. It loses all that it has not written to its disk."""
        return _done(self._fleet.kill(_text(name, "a node's name")))

    def restart(self, name: str) -> str:
        """Start a node again, as an honest one."""
        return _done(self._fleet.restart(_text(name, "a node's name")))

    def freeze(self, name: str) -> str:
        """Stop a node without ending it. Its connections stay open."""
        return _done(self._fleet.freeze(_text(name, "a node's name")))

    def thaw(self, name: str) -> str:
        """Let a frozen node continue."""
        return _done(self._fleet.thaw(_text(name, "a node's name")))

    def cut(self, name: str) -> str:
        """Cut a node off from all others. It goes on alone."""
        return _done(self._fleet.cut(_text(name, "a node's name")))

    def mend(self, name: str) -> str:
        """Undo `cut`."""
        return _done(self._fleet.mend(_text(name, "a node's name")))

    def lie(self, name: str) -> str:
        """Restart a node as one that cheats."""
        return _done(self._fleet.lie(_text(name, "a node's name")))

    def lose(self, share: float) -> str:
        """Lose this share of all messages from now on, from 0 to 1. Only datagrams get lost."""
        return _done(self._fleet.lose(_amount(share, "the share of lost messages")))

    def heal(self) -> str:
        """Restore all links, and lose no more messages."""
        return _done(self._fleet.heal())

    def add(self) -> str:
        """Start one more miner or peer."""
        return _done(self._fleet.add(self._fleet.plan.role))

    def submit(self, text: str, upto: int) -> str:
        """Give a pool a job: the lowest hash of the nonces 0 to `upto`."""
        last = whole_number(upto, "upto")
        if not 0 <= last <= UPTO_MAX:
            raise LocalError(f"upto must be from 0 to {UPTO_MAX:,}, not {shown(last)}")
        return _done(self._fleet.submit(_text(text, "the text"), last))

    def transact(self, text: str) -> str:
        """Send a transaction to a peer, or to every node of a race."""
        return _done(self._fleet.transact(_text(text, "the text")))

    # What has happened.

    def summary(self) -> str:
        """One sentence about the present state."""
        self._picture.part.settle()
        return self._picture.part.summary()

    def picture(self, which: range | str | None = None) -> Drawing:
        """The block tree, or a pool's job. `which` is a range of heights, or the id of a job.

        By default it shows the newest heights, or the newest job.
        """
        if drawing := self._drawn(which):
            return drawing
        raise LocalError(f"{self._fleet.kind} has no picture: use nodes(), facts() or table()")

    def _drawn(self, which: range | str | None) -> Drawing | None:
        self._picture.part.settle()
        svg = self._picture.part.drawn(self._title, which)
        return Drawing(svg) if svg else None

    def facts(self, kind: str | None = None) -> Rows[object]:
        """All that the nodes have reported, or the facts of one kind, such as `"block mined"`.

        A row has the time `at`, the `node`, the kind as `fact`, and the fact's own fields. Facts
        about your actions have the node `""`.
        """
        found = [each for each in self._facts if kind in (None, each.fact)]
        if kind is not None and not found and not self._picture.knows(kind):
            kinds = ", ".join(sorted({repr(each.fact) for each in self._facts}))
            raise LocalError(f"there is no fact {kind!r:.80}; so far there are {kinds}")
        if self._picture.observations > len(self._facts):
            warnings.warn(f"only the newest {len(self._facts):,} facts are kept", stacklevel=2)
        return Rows(map(_row_of, found))

    def nodes(self) -> Rows[object]:
        """A row for each node. It has `mined` blocks, of which the best chain has `kept` some.

        These are its `share` of that chain; its hash rate lets it expect `share_expected`.
        """
        return self._rows("nodes", NODE_COLUMNS)

    def blocks(self) -> Rows[object]:
        """A row for each block of the tree. It is `best` if most running nodes have it as theirs.

        `seen` nodes have got it: half of all after `t50` seconds, and nine in ten after `t90`.
        """
        return self._rows("blocks", BLOCK_COLUMNS)

    def table(self, name: str) -> Rows[object]:
        """A table of the dashboard, such as a pool's `"jobs"`, or `"told"` with its sentences."""
        return self._rows(name)

    def _rows(self, name: str, columns: Sequence[str] = ()) -> Rows[object]:
        self._picture.part.settle()
        tables = {each.name: each for each in self._picture.tables}
        if name not in tables:
            raise LocalError(
                f"{self._fleet.kind} has no table {name!r:.80}: give table() one of"
                f" {', '.join(map(repr, tables))}"
            )
        table = tables[name]
        if 1 < table.rows_max <= len(table.rows) and name != "nodes":
            told = f"the table {name!r} keeps only its newest {table.rows_max:,} rows: see facts()"
            warnings.warn(told, stacklevel=3)
        rows = map(msgspec.to_builtins, table.rows.values())
        return Rows({key: row[key] for key in columns or row} for row in rows)

    @property
    def _title(self) -> str:
        return f"{self._fleet.about().title}, after {format_duration(self.seconds)}"

    def __reduce__(self) -> NoReturn:
        """The nodes have closures, which a copy would share with the original."""
        raise TypeError(
            "a Simulation cannot be copied or pickled: make another with the same seed and the same"
            " calls, or keep rows such as facts()"
        )

    def __repr__(self) -> str:
        """The network, its time and its summary."""
        return f"<{self._title}. {self.summary()}>"

    def _repr_html_(self) -> str:
        if drawing := self._drawn(None):
            return drawing._repr_html_()
        return f"<p>{markup(self._title)}. {markup(self.summary())}</p>{self.nodes()._repr_html_()}"


def _row_of(fact: Observation) -> dict[str, object]:
    """A fact as a row. Its own fields cannot replace the three columns that all rows have."""
    row: dict[str, object] = {"at": fact.at, "node": fact.node, "fact": fact.fact}
    return row | {f"fact_{key}" if key in row else key: each for key, each in fact.values.items()}


def _done(action: Coroutine[object, None, T]) -> T:
    """The result of an action that does not wait."""
    try:
        action.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    action.close()
    raise LocalError("this network's action waits for an event loop: use `nonsuch up --sim`")


def _amount(value: object, what: str, least: float = 0) -> float:
    """A caller's number as a plain `float`."""
    number = float(value) if isinstance(value, numbers.Real) else math.nan
    if not least <= number < math.inf:
        raise LocalError(f"{what} must be a number of at least {least:g}, not {value!r:.60}")
    return number


def _text(value: object, what: str) -> str:
    """A caller's text as a plain `str`: msgspec refuses that of NumPy."""
    if not isinstance(value, str):
        raise LocalError(f"{what} must be a str, not {value!r:.60}")
    check_text(value, what)
    return str(value)
