"""A simulated network for a notebook or a script: time passes only in `run`.

It is the fleet of `nonsuch up --sim` without a dashboard. No action of a simulated fleet waits, so
none needs an event loop, and it makes no difference that a notebook runs one.
"""

from __future__ import annotations

import math
import numbers
import warnings
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Literal, NoReturn, TypedDict, cast

import msgspec

from nonsuch.errors import LocalError, shown, validate_text
from nonsuch.fleets.simulated import NODES_MAX, SimulatedFleet
from nonsuch.support.basics.plain_numbers import plain_number, whole_number, whole_number_within
from nonsuch.support.system.signals import interrupt_postponed
from nonsuch.support.text.drawing import Drawing
from nonsuch.support.text.formatting import format_duration
from nonsuch.support.text.rows import Rows, escape_markup
from nonsuch.tally import HashesCounted
from nonsuch.web.actions import NAME_CHARACTERS_MAX, UPTO_MAX
from nonsuch.web.fleet import SENDER, CoinOrder
from nonsuch.web.observations import Observation, event_name
from nonsuch.web.tables import EXACT_MAX
from nonsuch.work.target import ZERO_DIGITS_MAX

NODES = 5

RATE = 20.0
"""Hashes a second of an average node. With fewer, one hash takes long beside a message's delay."""

SPEED = 10.0
"""Some nodes report their statistics as often as a dashboard at this speed would need them."""

SLICE_SECONDS = 1.0
"""Virtual time after which `run` looks for an interrupt."""

FACTS_MAX = 500_000
"""The newest facts that are kept: some hundred megabytes. Five gossip miners need five weeks."""

AMOUNT_MAX = 1e100
"""The largest time or rate. The product of two is still a float."""

INTERVAL_SECONDS_MIN, INTERVAL_SECONDS_MAX = 0.1, 3600.0

SEED_BITS_MAX = 4096
"""A seed is part of titles and of a genesis block."""

ARGUMENTS = ("interval", "rate", "delay", "neighbours", "coins")
"""Arguments of `Simulation` that people may take for settings."""

NODE_COLUMNS = (
    *("name", "role", "state", "lies", "rate", "height", "tip"),
    *("mined", "kept", "share", "share_expected"),
)
BLOCK_COLUMNS = (
    *("height", "miner", "at", "best", "undecided", "seen", "t50", "t90"),
    *("id", "parent", "data", "nonce", "fields"),
)


class _FleetOptions(TypedDict, total=False):
    interval: float
    neighbours: int | Literal["all"]


class Simulation:
    """A network of `nodes` miners or peers in virtual time. The same seed gives the same events.

    - `network` is a name that `nonsuch up` knows.
    - `rate` is a list with the hash rate of each node, in real hashes per virtual second. One
      number is the average of random, unequal rates. By default, five nodes have an average of 20.
    - `interval` is the mean time in seconds in which all nodes together find a block.
    - `delay` is the time in seconds that each message takes over one link, as in a study. By
      default it is short and random, as in `nonsuch up --sim`.
    - `neighbours` is the number of links of each peer or gossip miner, or `"all"`. The default is
      8. With few links, a block needs several hops; a study links all miners.
    - `settings` changes the nodes' own defaults, as in `{"shard_seconds": 0.5}`. The error for an
      unknown name lists all names, and the file `settings.py` of each network explains them. Only
      the difficulty is not that of real nodes: the target follows from `rate` and `interval`, and
      a race has the `difficulty` 1.
    - With `traffic`, the network gives itself jobs or transactions.
    - With `coins`, peers take signed payments; see `pay` and `balances`.

    A notebook shows a simulation as its `picture`.
    Each action returns a sentence about it, or raises a `LocalError`.

    >>> import nonsuch
    >>> network = nonsuch.Simulation("gossip", nodes=3, seed=1)
    >>> network.kill("node-3")
    'node-3 was killed.'
    >>> network.run(120)
    'Height 2: 2 of 2 nodes agree; 0 of 3 blocks stale.'
    """

    def __init__(
        self,
        network: str = "gossip",
        *,
        nodes: int | None = None,
        seed: int = 1,
        rate: float | Iterable[float] | None = None,
        interval: float | None = None,
        delay: float | None = None,
        neighbours: int | Literal["all"] | None = None,
        settings: Mapping[str, object] | None = None,
        traffic: bool = True,
        coins: bool = False,
    ) -> None:
        self._facts = deque[Observation](maxlen=FACTS_MAX)
        self._fact_count = 0
        kind = SimulatedFleet.of(validate_text(network, "the network's name"), coins=coins)
        rates = kind.usual_rate or RATE if rate is None else _validate_rates(rate)
        # A fleet of another package may have an `__init__` without these parameters.
        options: _FleetOptions = {}
        if interval is not None:
            options["interval"] = _validate_interval(interval)
        if neighbours is not None:
            options["neighbours"] = _validate_neighbours(neighbours)
        self._fleet = kind(
            _node_count(nodes, rates),
            seed=_validate_seed(seed),
            control=False,
            speed=SPEED,
            recordings=Path(),
            traffic=traffic,
            hear=self._on_observation,
            rate=rates,
            delay=None if delay is None else _validate_amount(delay, "the delay"),
            **options,
        )
        self._fleet.use_settings(_validate_settings(settings, interval))
        self._picture = self._fleet.feed.picture
        self._fleet.feed.close()  # It would set timers in a notebook's event loop.
        _run_sync(self._fleet.start())
        self._advance_to(0)
        self._issue_warnings()

    def _on_observation(self, observation: Observation) -> None:
        if observation.fact != event_name(HashesCounted):  # No log of a node has these.
            self._facts.append(observation)
            self._fact_count += 1

    @property
    def seconds(self) -> float:
        """The virtual time since the start."""
        return self._fleet.world.seconds

    def run(self, seconds: float) -> str:
        """Let this much virtual time pass, and return the `summary`.

        After an interrupt, the simulation can go on from the time that it has reached.
        """
        until = round(self.seconds + _validate_amount(seconds, "the time"), 6)
        while True:
            self._advance_to(min(until, self.seconds + SLICE_SECONDS))
            if self.seconds >= until:
                self._issue_warnings()
                return self.summary()

    def _advance_to(self, until: float) -> None:
        with interrupt_postponed():  # Otherwise a core could be left with half an event.
            self._fleet.advance(until)
            self._picture.take()  # It remembers its changes until then.

    def _issue_warnings(self) -> None:
        while self._fleet.warnings:
            warnings.warn(self._fleet.warnings.popleft(), stacklevel=3)

    # Actions.

    def kill(self, name: str) -> str:
        """End a node at once. It loses all that it has not written to its disk."""
        return _run_sync(self._fleet.kill(validate_text(name, "a node's name")))

    def restart(self, name: str) -> str:
        """Start a node again, as an honest one."""
        return _run_sync(self._fleet.restart(validate_text(name, "a node's name")))

    def freeze(self, name: str) -> str:
        """Stop a node without ending it. Its connections stay open."""
        return _run_sync(self._fleet.freeze(validate_text(name, "a node's name")))

    def thaw(self, name: str) -> str:
        """Let a frozen node continue."""
        return _run_sync(self._fleet.thaw(validate_text(name, "a node's name")))

    def cut(self, name: str) -> str:
        """Cut a node off from all others. It goes on alone."""
        return _run_sync(self._fleet.cut(validate_text(name, "a node's name")))

    def mend(self, name: str) -> str:
        """Reconnect a node after `cut`."""
        return _run_sync(self._fleet.mend(validate_text(name, "a node's name")))

    def lie(self, name: str) -> str:
        """Restart a node as one that cheats."""
        return _run_sync(self._fleet.lie(validate_text(name, "a node's name")))

    def lose(self, share: float) -> str:
        """Lose this share of all messages from now on, from 0 to 1. Only datagrams get lost."""
        share = _validate_amount(share, "the share of lost messages", most=1)
        return _run_sync(self._fleet.lose(share))

    def heal(self) -> str:
        """Restore all links, and lose no more messages."""
        return _run_sync(self._fleet.heal())

    def add(self) -> str:
        """Start one more miner or peer. A gossip miner reaches its neighbours over TCP."""
        return _run_sync(self._fleet.add(self._fleet.plan.role))

    def submit(self, text: str, upto: int | None = None, *, zeros: int | None = None) -> str:
        """Give a pool a job: the lowest hash of the nonces 0 to `upto`.

        With `zeros`, the job wants the first hash that begins with this many hex zeros, and `upto`
        is optional.
        """
        last = None if upto is None else whole_number_within(upto, "upto", 0, UPTO_MAX)
        message = validate_text(text, "the text")
        if zeros is not None:
            digits = whole_number_within(zeros, "zeros", 1, ZERO_DIGITS_MAX)
            return _run_sync(self._fleet.submit_target(message, digits, last))
        if last is None:
            raise LocalError("a job needs upto or zeros, as in submit(text, upto=10_000)")
        return _run_sync(self._fleet.submit(message, last))

    def pause(self, job: str) -> str:
        """Pause the pool's job with this id; `table("jobs")` has the ids.

        Like `resume` and `cancel`, this lets virtual time pass until the pool has replied.
        """
        return self._act_on_job(self._fleet.pause_job, job)

    def resume(self, job: str) -> str:
        """Let a paused job continue."""
        return self._act_on_job(self._fleet.resume_job, job)

    def cancel(self, job: str) -> str:
        """End a job without an answer."""
        return self._act_on_job(self._fleet.cancel_job, job)

    def _act_on_job(self, action: Callable[[str], Coroutine[object, None, str]], job: str) -> str:
        name = validate_text(job, "a job's id")
        if not 1 <= len(name) <= NAME_CHARACTERS_MAX:
            raise LocalError(f'there is no job {_quote(name)}: table("jobs") has the ids')
        with interrupt_postponed():
            return _run_sync(action(name))

    def transact(self, text: str, *, to: str | None = None, sender: str = SENDER) -> str:
        """Send a transaction to a peer, or to every node of a race.

        An invalid one raises `LocalError`. If a node refuses it later, `run` warns.

        `to` is the name of the peer; by default it is a random one. `transactions` follows the
        transaction, unless it has another `sender`, such as `"abcd1234"`.
        """
        text = validate_text(text, "the text")
        if to is None and sender == SENDER:
            return _run_sync(self._fleet.transact(text))
        name = None if to is None else validate_text(to, "a node's name")
        return _run_sync(self._fleet.transact_at(name, validate_text(sender, "the sender"), text))

    def pay(
        self, payer: str, payee: str, amount: int, *, fee: int = 0, to: str | None = None
    ) -> str:
        """Send a payment to the peer `to`. `transactions` follows it.

        The wallets are "Alice", "Bob" and "Carol". Alice gets the rewards of every second peer.
        """
        names = validate_text(payer, "the payer"), validate_text(payee, "the payee")
        amount = whole_number_within(amount, "amount", 1, EXACT_MAX)
        fee = whole_number_within(fee, "fee", 0, EXACT_MAX)
        peer = None if to is None else validate_text(to, "a node's name")
        self._require_coins()
        return _run_sync(self._fleet.pay_coins(CoinOrder(*names, amount, fee, peer)))

    def _require_coins(self) -> None:
        if not self._fleet.about().wallets:
            raise LocalError(f'{self._fleet.kind} has no coins: use Simulation("peer", coins=True)')

    # What has happened.

    def balances(self) -> Rows[object]:
        """A row for each peer, with the coins of each wallet in that peer's best chain."""
        self._require_coins()
        rows = self._table_rows("balances")
        return Rows({"node": row["node"], **cast("dict[str, int]", row["coins"])} for row in rows)

    def summary(self) -> str:
        """One sentence about the present state."""
        self._picture.part.settle()
        return self._picture.part.summary()

    def picture(self, which: range | str | None = None) -> Drawing:
        """The block tree, or a pool's job. `which` is a range of heights, or the id of a job.

        By default it shows the newest heights, or the newest job.
        """
        if drawing := self._drawing_of(which):
            return drawing
        raise LocalError(f"{self._fleet.kind} has no picture: use nodes(), facts() or table()")

    def _drawing_of(self, which: range | str | None) -> Drawing | None:
        self._picture.part.settle()
        svg = self._picture.part.drawn(self._title, which)
        return Drawing(svg) if svg else None

    def facts(self, kind: str | None = None) -> Rows[object]:
        """The log events of all nodes, or those of one kind, such as `"block mined"`.

        A row has the time `at`, the `node`, the kind as `fact`, and the event's own fields. Events
        about your actions have the node `""`.
        """
        kind = None if kind is None else validate_text(kind, "the kind of event")
        facts = [fact for fact in self._facts if kind in (None, fact.fact)]
        if kind is not None and not facts and not self._picture.knows(kind):
            kinds = ", ".join(sorted({repr(fact.fact) for fact in self._facts}))
            raise LocalError(f"there is no log event {_quote(kind)}; so far there are {kinds}")
        if self._fact_count > len(self._facts):
            warnings.warn(f"only the newest {len(self._facts):,} log events are kept", stacklevel=2)
        return Rows(map(_fact_row, facts))

    def nodes(self) -> Rows[object]:
        """A row for each node. It has `mined` blocks, of which the best chain has `kept` some.

        These are its `share` of that chain; its hash rate lets it expect `share_expected`. In a
        race, `mined` counts a node's proofs, and `kept` its wins.
        """
        return self._table_rows("nodes", NODE_COLUMNS)

    def blocks(self) -> Rows[object]:
        """A row for each block of the tree. It is `best` if its branch has the most work.

        Otherwise it is stale, or `undecided` while its branch ties with the best one.
        `seen` nodes have got it: half of all after `t50` seconds, and nine in ten after `t90`.
        The `data` of a peer's block has a line for each transaction, and its `target` is in hex.
        """
        rows = self._table_rows("blocks", BLOCK_COLUMNS)
        for row in rows:
            if isinstance(nonce := row["nonce"], str):  # A browser gets a large one as text.
                row["nonce"] = int(nonce)
            row["target"] = cast("dict[str, str]", row.pop("fields")).get("target")
        return rows

    def transactions(self) -> Rows[object]:
        """A row for each transaction that you have sent to peers: where it is, and where it was.

        Its `state` is "waiting", "passed on", "in a block", "confirmed" (that block is on the best
        chain), "back in the mempool" or "refused". During a split, `sides` has its confirmations at
        each peer. `table("mempools")` has a row for each peer.
        """
        return self._table_rows("transactions")

    def table(self, name: str) -> Rows[object]:
        """A table of the dashboard, such as a pool's `"jobs"`, or `"told"` with its sentences."""
        return self._table_rows(validate_text(name, "a table's name"))

    def _table_rows(self, name: str, columns: Sequence[str] = ()) -> Rows[object]:
        self._picture.part.settle()
        tables = {table.name: table for table in self._picture.tables}
        if name not in tables:
            raise LocalError(
                f"{self._fleet.kind} has no table {_quote(name)}: give table() one of"
                f" {', '.join(map(repr, tables))}"
            )
        table = tables[name]
        if 1 < table.rows_max <= len(table.rows):
            text = f"the table {name!r} keeps only its newest {table.rows_max:,} rows: see facts()"
            warnings.warn(text, stacklevel=3)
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
        if drawing := self._drawing_of(None):
            return drawing._repr_html_()
        title, summary = escape_markup(self._title), escape_markup(self.summary())
        return f"<p>{title}. {summary}</p>{self.nodes()._repr_html_()}"


def _fact_row(fact: Observation) -> dict[str, object]:
    """A fact as a row. Its own fields cannot replace the three columns that all rows have."""
    row: dict[str, object] = {"at": fact.at, "node": fact.node, "fact": fact.fact}
    return row | {f"fact_{key}" if key in row else key: value for key, value in fact.values.items()}


def _run_sync[T](action: Coroutine[object, None, T]) -> T:
    """The result of an action that does not wait."""
    try:
        action.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    action.close()
    raise LocalError("this network's action waits for an event loop: use `nonsuch up --sim`")


def _quote(value: object) -> str:
    return shown(value) if isinstance(value, int) else f"{value!r:.80}"


def _validate_amount(value: object, what: str, least: float = 0, most: float = AMOUNT_MAX) -> float:
    number = cast("float", plain_number(value)) if isinstance(value, numbers.Real) else math.nan
    if not least <= number <= most:
        limit = f"most {most:g}" if number > most else f"least {least:g}"
        raise LocalError(f"{what} must be a number of at {limit}, not {_quote(value)}")
    return float(number)


def _validate_interval(value: object) -> float:
    return _validate_amount(value, "the interval", INTERVAL_SECONDS_MIN, INTERVAL_SECONDS_MAX)


def _validate_neighbours(value: object) -> int | Literal["all"]:
    if not isinstance(value, str):
        return whole_number_within(value, "neighbours", 2, NODES_MAX)  # A ring needs two.
    if value != "all":
        raise LocalError(f'neighbours must be a number or "all", not {_quote(value)}')
    return "all"


def _validate_settings(values: object, interval: float | None) -> Mapping[str, object]:
    if values is None:
        return {}
    if not isinstance(values, Mapping):
        raise LocalError(f"the settings must be a dict of names and values, not {_quote(values)}")
    if name := next((name for name in ARGUMENTS if name in values), None):
        raise LocalError(f"{name} is an argument of Simulation: write {name}=…, outside settings")
    if "target" in values and interval is not None:
        raise LocalError("the target decides the interval: leave out one of the two")
    return values


def _validate_seed(value: object) -> int:
    seed = whole_number(value, "the seed")
    if seed.bit_length() > SEED_BITS_MAX:
        raise LocalError(f"the seed may have at most {SEED_BITS_MAX} bits, but is {shown(seed)}")
    return seed


def _validate_rates(value: object) -> float | list[float]:
    """A caller's average hash rate, or the rate of each node."""
    if isinstance(value, Mapping | set):
        raise LocalError(f"the rates must be a list in the order of the nodes, not {_quote(value)}")
    is_scalar = isinstance(value, str | bytes) or getattr(value, "ndim", None) == 0
    if is_scalar or not isinstance(value, Iterable):
        return _validate_amount(value, "the rate", least=1)
    rates = [_validate_amount(rate, "each rate") for rate in islice(value, NODES_MAX + 1)]
    if not 1 <= len(rates) <= NODES_MAX:
        raise LocalError(f"the list must have 1 to {NODES_MAX:,} rates, one for each node")
    if math.fsum(rates) < len(rates):
        raise LocalError(
            f"the rates are hashes per second, and their average must be at least 1:"
            f" in place of {_quote(rates)}, write numbers such as [51, 49]"
        )
    return rates


def _node_count(nodes: object, rates: float | list[float]) -> int:
    usual = len(rates) if isinstance(rates, list) else NODES
    count = usual if nodes is None else whole_number(nodes, "nodes")
    if isinstance(rates, list) and count != usual:
        raise LocalError(f"nodes is {shown(count)}, but the rates are for {usual}: leave out nodes")
    return count
