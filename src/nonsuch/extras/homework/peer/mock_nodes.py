"""The nodes around a checked peer: a client, a miner and its neighbours."""

from __future__ import annotations

import functools
from collections import deque
from collections.abc import Callable, Sequence

from nonsuch.checking import CannotTell, Link, Listener, Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.extras.homework.peer import answer_parser
from nonsuch.extras.homework.peer.answer_parser import PICKLE_WRAPPER, RawChain, RawMessage
from nonsuch.extras.homework.peer.forgeries import valid_proof
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS
from nonsuch.networks.peer.dialects.pickle import PICKLE
from nonsuch.networks.peer.dialects.text import TEXT

NEIGHBOURS = "BCD"
"""Their IDs. Only some histories have the third."""

POLL_SECONDS = (0.02, 0.5)
"""Time between two looks at the chain: at first, and later."""

ANSWER_SECONDS = 10.0
"""Time for an answer of a peer that computes. No request needs more than a thousand hashes."""

REQUESTS_MAX = 100
"""Requests on one connection. A peer may limit their rate, as ours does after 200."""

HEARTBEATS_ASKED_MAX = 12
"""A third-party `pickle` peer shows its chain with every tenth heartbeat."""

HEARTBEAT_SECONDS = 25.0
"""Time for two heartbeats. The task sends one every 5 s, but a peer may start late."""

HANDLING_SECONDS = 2.0
"""Further time for a chain that the peer has already got twice."""

MINER_SECONDS = 12.0
"""Time for a block. The task's miner asks every second, but it may start late."""

DIGITS_SECONDS = 0.05
"""Time for the rest of a number. Nothing marks its end."""

GROW_SECONDS = 4.0
"""Time after which a peer without a new block gets five more transactions."""

STALLS_MAX = 4
"""How often in a row it gets them."""

_NO_JSON = "The task asks for UTF-8 text, and for chains in JSON."


class MockNeighbour:
    """A neighbour that shows a `chain`. It counts the `heartbeats` that it has answered.

    It notes whether it `hears_transactions`, and keeps the last `news`, such as blocks. It
    `may_confuse` the peer if it has guessed an answer on a connection that is also used for `hb`.
    """

    def __init__(self, name: str, dialect: str, chain: RawChain) -> None:
        self.name = name
        self.chain = chain
        self.heartbeats = self.port = 0
        self.hears_transactions = self.may_confuse = False
        self.news: deque[RawMessage] = deque(maxlen=2)
        self.listener: Listener | None = None
        self._links: list[Link] = []
        self._dialect = dialect

    def stop(self) -> None:
        """Stop listening, and reset all connections."""
        if self.listener is not None:
            self.listener.stop()
        self.listener = None

    def accept(self, link: Link) -> None:
        """Answer the requests on a new connection. A peer may open one for each request."""
        for ended in [link for link in self._links if link.is_closed]:
            self._links.remove(ended)
            ended.hang_up()
        self._links.append(link)
        link.reader = answer_parser.MessageSplitter().feed
        link.handle = functools.partial(self._answer_requests, link, set())

    def _answer_requests(self, link: Link, kinds: set[str]) -> None:
        while link.messages:
            message = link.messages.popleft()
            assert isinstance(message, RawMessage)
            kind, chain = message.text[:2], self.chain
            self.heartbeats += kind == "hb"
            printed = RawChain(chain.blocks, (str,)) if PICKLE_WRAPPER in chain.form else chain
            answers = {"hb": chain.answer, "pb": printed.answer, "gp": chain.blocks[-1].proof}
            self.hears_transactions |= answer_parser.SENDER in message.text
            if kind not in (*answers, "tx"):
                kind = "news"
                self.news.append(message)
            kinds.add(kind)
            self.may_confuse |= kinds >= {"hb", "news"}
            # The task lets each program choose its message for a new block.
            _send_value(link, answers.get(kind, "Accepted"), self._dialect)


def _send_value(link: Link, value: object, dialect: str) -> None:
    link.send(answer_parser.encoded(value, dialect), RawMessage(value, dialect == PICKLE))


class MockClient:
    """A connection to the peer, which is opened again if the peer answers only once on each."""

    def __init__(self, trial: Trial, port: int, dialect: str, name: str = "client") -> None:
        self._trial, self._port, self._dialect, self._name = trial, port, dialect, name
        self._messages = answer_parser.MessageSplitter()
        self._link: Link | None = None
        self._request_count = 0
        self._requests_max = REQUESTS_MAX

    async def link(self) -> Link:
        """The open connection."""
        if self._link is None or self._link.is_closed or self._request_count >= self._requests_max:
            self._messages, self._request_count = answer_parser.MessageSplitter(), 0
            self._link = await self._trial.connect(self._name, self._port, self._messages.feed)
        return self._link

    async def send(self, request: object) -> Link:
        """Send a request."""
        link = await self.link()
        link.messages.clear()
        self._request_count += 1
        _send_value(link, request, self._dialect)
        return link

    async def ask_any_dialect(self, request: str) -> RawMessage:
        """The answer to a request, in any dialect. Raises `Wrong` if none comes."""
        try:
            return await self._send_and_await(request)
        except Wrong:
            if self._request_count <= 1 or not self._trial.program.is_alive:
                raise
        self._requests_max = 1
        return await self._send_and_await(request)

    async def _send_and_await(self, request: str) -> RawMessage:
        link = await self.send(request)
        missing = f"Your peer does not answer `{request[:2]}`."
        try:
            await self._trial.expect(
                lambda: link.messages or link.is_closed, missing, seconds=ANSWER_SECONDS
            )
        except Wrong:
            if not self._messages.rest.strip():
                raise
        if link.messages and isinstance(answer := link.messages.popleft(), RawMessage):
            return answer
        if rest := self._messages.rest.strip():
            cut = f"Your answer to `{request[:2]}` is incomplete or invalid. {_NO_JSON}"
            raise Wrong(cut, came=shown(rest))
        await self._trial.pause(POLL_SECONDS[1] / 5)  # Its output may show why.
        raise Wrong(f"{missing} It closes the connection.", came="nothing")

    async def ask(self, request: str) -> RawMessage:
        """The answer to a request, in the peer's dialect. Raises `Wrong` if none comes."""
        answer = await self.ask_any_dialect(request)
        if answer.fault or (answer.is_pickled and self._dialect == TEXT):
            what = "a pickle" + " with objects that the checker cannot read" * bool(answer.fault)
            raise Wrong(f"Your answer to `{request[:2]}` is {what}. {_NO_JSON}")
        return answer


class RunningPeer:
    """A peer that was started, with its `client` and its `neighbours`.

    `accepted` are the contents that it has accepted. `seen` gets each of its answers to `pb`.
    """

    def __init__(self, trial: Trial, dialect: str, shows: Sequence[RawChain]) -> None:
        self._trial = trial
        self._dialect = dialect
        self._port = trial.port()
        self.accepted: set[str] = set()
        self.seen: Callable[[RawChain], object] = lambda _: None
        self.is_started = False
        self.client = self.new_client("client")
        self.neighbours = [
            MockNeighbour(NEIGHBOURS[index], dialect, chain) for index, chain in enumerate(shows)
        ]

    @property
    def heartbeats(self) -> int:
        """Those that all neighbours have answered."""
        return sum(neighbour.heartbeats for neighbour in self.neighbours)

    async def start(self, absent: str = "") -> RunningPeer:
        """Start the peer, and wait until it listens. The neighbour `absent` does not run yet."""
        await self.launch(absent)
        await self.listening()
        return self

    async def launch(self, absent: str) -> None:
        """Start the peer, without waiting for it."""
        lines = [str(len(self.neighbours))]
        for neighbour in self.neighbours:
            if neighbour.name == absent:
                neighbour.port = neighbour.port or self._trial.port()
            else:
                await self.join(neighbour)
            lines.append(f"{neighbour.name} {neighbour.port}")
        config = self._trial.file("config_A.txt", "\n".join(lines))
        await self._trial.start(self._port, config=config)
        self.is_started = True

    async def listening(self) -> None:
        """Wait until the peer listens."""
        await self._trial.listening(self._port)

    async def join(self, neighbour: MockNeighbour) -> None:
        """Let a neighbour listen, unless it does."""
        if neighbour.listener is None:
            name = f"neighbour {neighbour.name}"
            neighbour.listener = await self._trial.listen(name, neighbour.accept, neighbour.port)
            neighbour.port = neighbour.listener.port

    def new_client(self, name: str) -> MockClient:
        """A further client."""
        return MockClient(self._trial, self._port, self._dialect, name)

    async def submit(self, count: int = BLOCK_TRANSACTIONS) -> None:
        """Send new transactions."""
        for _ in range(count):
            await self.accepts(answer_parser.new_content())

    async def accepts(self, content: str, sender: str = answer_parser.SENDER) -> bool:
        """Whether the peer accepts a transaction."""
        if "accepted" in (await self.client.ask(f"tx|{sender}|{content}")).text.lower():
            self.accepted.add(content)
        return content in self.accepted

    async def rewards(self, proof: int) -> bool:
        """Whether the peer rewards a proof."""
        return (await self.client.ask(f"up|{proof}")).text.lower().startswith("reward")

    async def last_proof(self, expected: int | None = None) -> int:
        """The answer to `gp`. The `expected` number needs no time for further digits."""
        answer = await self.client.ask("gp")
        if answer.text != str(expected):
            await self._trial.pause(DIGITS_SECONDS)
        digits = answer.text + "".join(map(str, (await self.client.link()).messages))
        if (proof := answer_parser.number_in(digits)) is None:
            raise Wrong("Your answer to `gp` is not a number. The task asks for the last proof.")
        return proof

    async def chain(self, request: str = "pb") -> RawChain:
        """The peer's chain."""
        answer = await self.client.ask(request)
        for _ in range(HEARTBEATS_ASKED_MAX):
            if answer_parser.hides_chain(answer):
                answer = await self.client.ask(request)
        chain = RawChain.of(answer, request)
        if request == "pb":
            self.seen(chain)
        return chain

    async def watch(
        self,
        is_done: Callable[[RawChain], object],
        seconds: float,
        *,
        mines: bool = False,
        wakes: Callable[[], object] = lambda: None,
    ) -> RawChain:
        """The chain as soon as it `is_done`, or else after `seconds`.

        If the checker `mines`, it offers the next proof before each look. It looks at once if
        `wakes` becomes true.
        """
        pause = waited = 0.0
        while not is_done(chain := await self.chain()) and waited < seconds:
            if mines:
                await self.rewards(valid_proof(chain.blocks[-1].proof))
            if pause:
                await self._trial.wait(wakes, pause)
            waited += pause
            pause = min(POLL_SECONDS[0] + waited, POLL_SECONDS[1])
        return chain

    async def watch_heartbeats(self, is_done: Callable[[RawChain], object]) -> RawChain:
        """The chain as soon as it `is_done`, or when the peer has handled a neighbour's chain.

        A further heartbeat shows that the peer has handled the answer to the one before.
        """
        before, ends = {neighbour: neighbour.heartbeats for neighbour in self.neighbours}, False

        def is_over(chain: RawChain) -> object:
            nonlocal ends
            was_handled = ends  # This chain was asked for after that heartbeat.
            ends = any(node.heartbeats > count + 1 for node, count in before.items())
            return is_done(chain) or was_handled

        return await self.watch(is_over, HEARTBEAT_SECONDS)

    def show(self, chain: RawChain) -> None:
        """Let all neighbours show this chain from now on."""
        for neighbour in self.neighbours:
            neighbour.chain = chain

    async def adopts(self, longer: RawChain) -> bool:
        """Whether the peer takes this chain, which a neighbour shows.

        Raises `CannotTell` if its own chain is as long.
        """
        wanted = longer.contents

        def has_it(chain: RawChain) -> bool:
            return chain.contents[: len(wanted)] == wanted

        chain = await self.watch_heartbeats(has_it)
        if not has_it(chain):
            chain = await self.watch(has_it, HANDLING_SECONDS)
        if has_it(chain) or len(chain.blocks) < len(wanted) or chain.holding(wanted[-1]):
            return has_it(chain)
        raise CannotTell("Your chain grows by itself, so no other chain is longer.")

    async def grow(self, length: int) -> RawChain:
        """Let the peer make blocks until it has `length` of them.

        Raises `CannotTell` if it makes none.
        """
        chain, stalls, longest = await self.chain(), 0, 0

        def has_grown(now: RawChain) -> bool:
            return len(now.blocks) > count and bool(now.holding(self.accepted))

        while (count := len(chain.blocks)) < length or not chain.holding(self.accepted):
            await self.rewards(valid_proof(chain.blocks[-1].proof))
            await self.submit()
            chain = await self.watch(has_grown, GROW_SECONDS, mines=True)
            is_longest = has_grown(chain) and len(chain.blocks) > longest
            stalls, longest = 0 if is_longest else stalls + 1, max(longest, len(chain.blocks))
            if stalls == STALLS_MAX:
                raise CannotTell(f"This step needs {length} blocks, and your peer makes {count}.")
        return chain
