"""Experiments in which each run is one history of blocks, so that any engine can play it.

Usually the fast engine does. With `--engine world`, the product's own miners play the same run
message by message, and give the same blocks. Only they can play lost messages.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache, partial
from itertools import count, takewhile
from typing import NamedTuple, Protocol

from nonsuch.errors import LocalError
from nonsuch.study import fast_engine, world_engine
from nonsuch.study.block_schedule import Find, finds
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import Experiment, Luck, Parameter, Point, Run, Theory, Value
from nonsuch.study.network import Network
from nonsuch.study.seeding import seeded
from nonsuch.study.strategies import Strategy

INTERVAL = 600.0
"""Seconds between blocks if an experiment has no parameter for it."""

DELAY = 1e-6
"""Seconds that a block needs if only the order matters in which nodes hear of it. With this delay,
honest miners fork once in 600 million blocks."""

ATTACKER_SHARE = Parameter(
    "attacker", "Attacker's share of the hash rate", 0.3, "share", least=0.01, most=0.99
)

MEAN_INTERVAL = Parameter(
    "interval", "Mean time between blocks", INTERVAL, "s", least=0.001, most=86_400
)

ENGINE = (
    Parameter("engine", "Simulation engine", "fast", choices=("fast", "world")),
    Parameter("loss", "Share of the messages that is lost", 0.0, "share", least=0, most=0.9),
)
"""The last parameters of each experiment here."""

WORLD_BLOCKS, LOSSY_BLOCKS = 50_000, 10_000
"""Blocks that one miner, or one pair of miners if messages are lost, can play in about a second."""

WORLD_BLOCKS_MIN = 50
"""Blocks in a run of the world, if there are very many miners."""

OPEN_BLOCKS_MAX = 20_000
"""Blocks after the end of a run in which its last attack can end. Attacks take some hundred blocks,
or a thousand if the attacker has almost half of the hash rate."""


class Setup(NamedTuple):
    """The nodes of a history: their hash rates, their network, and the strategies of some.

    `names` are for readers of the history. Without them, nodes are called by their number.
    `is_open` says whether an attack is still going on. A run waits for its end: the last attack
    is often a long one, and long attacks end in another way than short ones.
    """

    weights: Sequence[float]
    network: Network
    strategies: Mapping[int, Strategy] = fast_engine.HONEST
    interval: float = INTERVAL
    names: Sequence[str] = ()
    is_open: Callable[[], bool] = lambda: False


class Engine(Protocol):
    """One of the engines: `fast_engine.play` or `world_engine.play`."""

    def __call__(
        self,
        finds: Iterable[Find],
        network: Network,
        strategies: Mapping[int, Strategy],
        *,
        seed: int,
        weights: Sequence[float],
    ) -> Blocks:
        """Play a history."""


class Played(Experiment):
    """An experiment with a `setup` for each point, and a `measure` of the blocks.

    Its parameters end with those in `ENGINE`.
    """

    blocks: int = 50_000
    """Blocks in a run of the fast engine."""

    readings: tuple[str, ...] = ()
    """Parameters that only `measure` needs; `setup` does not get them. Points that differ in no
    other parameter are measured in the same history."""

    @abstractmethod
    def setup(self, point: Point) -> Setup:
        """The nodes, with new strategy objects each time."""

    @abstractmethod
    def measure(self, point: Point, setup: Setup, blocks: Blocks) -> Run:
        """What the history shows."""

    @abstractmethod
    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """What theory says if no message is lost."""

    def check(self, point: Point) -> None:
        """See `Experiment`."""
        loss = point["loss"]
        if loss and point["engine"] == "fast":
            raise LocalError(f"loss is {loss:g}: only --engine world can simulate lost messages")

    def run(self, point: Point, seed: int) -> Run:
        """See `Experiment`."""
        values = tuple(item for item in point.items() if item[0] not in self.readings)
        if not self.readings:
            return self.measure(point, *_simulate_run(self, values, seed, self.blocks))
        history = last_history(self, values, seed, self.blocks)
        with seeded(seed, "measure"):  # A history from the cache has drawn no numbers.
            return self.measure(point, *history)

    def theory(self, point: Point) -> Mapping[str, Theory]:
        """See `Experiment`."""
        theories = self.formulas(point)
        if not point["loss"]:
            return theories
        why = "its formulas assume that no message is lost"
        return {name: theory._replace(holds=False, why=why) for name, theory in theories.items()}


def _simulate_run(
    experiment: Played, values: tuple[tuple[str, Value], ...], seed: int, blocks: int
) -> tuple[Setup, Blocks]:
    point = Point(values)
    setup, loss = experiment.setup(point), point.number("loss")
    engine: Engine = fast_engine.play
    if point["engine"] == "world":
        blocks = min(blocks, _world_block_limit(len(setup.weights), loss))
        engine = shipped_miners(setup, loss)
    return setup, play(setup, seed, blocks, engine, whole=True)


last_history = lru_cache(maxsize=1)(_simulate_run)
"""A study plays one seed at all its points before the next seed."""


def play(
    setup: Setup, seed: int, blocks: int, engine: Engine = fast_engine.play, *, whole: bool = False
) -> Blocks:
    """Draw a history with this number of blocks, and play it.

    With `whole` it has more blocks if an attack is open at its end.
    """
    most = blocks + OPEN_BLOCKS_MAX if whole else blocks
    plan: Iterable[Find] = finds(seed, most, setup.interval, setup.weights)
    if whole:
        number = count()
        plan = takewhile(lambda _find: next(number) < blocks or setup.is_open(), plan)
    return engine(plan, setup.network, setup.strategies, seed=seed, weights=setup.weights)


def shipped_miners(
    setup: Setup, loss: float, hear: Callable[[float, int, object], None] | None = None
) -> Engine:
    """The product's own miners as a player. `hear` gets the facts that they report."""
    return partial(world_engine.play, loss=loss, echo_seconds=setup.interval, hear=hear)


def _world_block_limit(miners: int, loss: float) -> int:
    """Blocks that the world can play in about a second.

    If messages are lost, miners repeat their last block to each other again and again.
    """
    most = LOSSY_BLOCKS // miners**2 if loss else WORLD_BLOCKS // miners
    return max(WORLD_BLOCKS_MIN, most)


def luck(blocks: Blocks, share: float, *nodes: int) -> Luck:
    """The part of the blocks that these nodes found, beside their share of the hash rate."""
    mined = sum(blocks.finder.count(node) for node in nodes)
    return Luck(mined / (len(blocks) - 1), share)
