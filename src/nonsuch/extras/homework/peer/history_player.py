"""Plays a history against a peer, and lets the `ChainModel` judge each chain that it shows."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from nonsuch.checking import CannotTell, Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.extras.homework.peer import histories, mock_nodes
from nonsuch.extras.homework.peer.answer_parser import SENDER, RawChain, hides_chain, new_content
from nonsuch.extras.homework.peer.forgeries import false_proof, forged, valid_proof
from nonsuch.extras.homework.peer.histories import BRANCH_BLOCKS, Change, Event, Proof, Shows
from nonsuch.extras.homework.peer.mock_nodes import MockClient, MockNeighbour, RunningPeer
from nonsuch.extras.homework.peer.model import ChainModel, plain_request
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS
from nonsuch.networks.peer.original import proves

ROUND_SECONDS = 5.5
"""Time in which a peer tries to reach each of its neighbours."""

LAST_SECONDS = 0.5
"""Time for what a peer has begun, such as to take the last forgery of a history."""

COMPARISONS_MAX = 3
"""How often `gp` and `hb` may disagree with `pb`, while the peer makes blocks."""

BACKLOG_BLOCKS_MAX = BRANCH_BLOCKS + 4
"""Blocks for all that may wait at a peer: a replaced chain, and the transactions of a round."""

REFUSED_SECONDS = 1.5
"""A peer may reject a valid transaction while its mempool is full. Then it gets time to mine."""

_PLAIN = histories.Form("", is_valid=True)


@dataclass(frozen=True)
class SampleTree:
    """Chains that the program has made, as it answers `hb`; and the `sample` that `pb` gives."""

    branches: Mapping[str, RawChain]
    sample: RawChain

    def chain(self, branch: str, length: int) -> RawChain:
        """The first blocks of a branch."""
        whole = self.branches[branch]
        return replace(whole, blocks=whole.blocks[:length])


async def grown_tree(
    trial: Trial, start: Callable[[Sequence[RawChain]], RunningPeer]
) -> SampleTree:
    """Let three runs of the program make the branches. `start` gets what neighbours show."""
    tree = SampleTree({}, RawChain(()))
    for branch in "XYZ":
        shared = [tree.chain("X", histories.SHARED_BLOCKS)] * 2 if branch == "Y" else []
        peer = await start(shared).start()
        if shared:
            with contextlib.suppress(CannotTell):
                await peer.adopts(shared[0])
        player = PeerPlayer(trial, peer, tree)
        chain = await player.grow(Proof.SECOND if branch == "Z" else Proof.FIRST)
        tree = SampleTree({**tree.branches, branch: chain}, player.model.chain)
    return tree


class PeerPlayer:
    """The clients and neighbours of one peer. It `has_clients` if it serves several at once."""

    def __init__(
        self, trial: Trial, peer: RunningPeer, tree: SampleTree, *, has_clients: bool = False
    ) -> None:
        self._trial, self._peer, self._tree = trial, peer, tree
        self.model = ChainModel(tree.sample)
        self._clients: dict[int, MockClient] | None = {} if has_clients else None
        self._neighbours = {neighbour.name: neighbour for neighbour in peer.neighbours}
        peer.seen = self.model.see

    async def play(self, history: Sequence[Event]) -> None:
        """Start the peer. Neighbours that change one after the other do so in the same round."""
        if not (history and isinstance(history[0], Change)):
            await self._play_round([])
        for part in _group_into_rounds(history):
            if isinstance(part, list):
                await self._play_round(part)
            else:
                await self._play_request(part)
        if waiting := self.model.waiting.total():
            await self._play_request(histories.Sends(1, BLOCK_TRANSACTIONS - waiting))
        await self._peer.watch(lambda _: False, LAST_SECONDS)
        await self._check_answers_agree()

    async def grow(self, proof: Proof) -> RawChain:
        """Help the running peer to make a branch. Returns its answer to `hb`."""
        while len((chain := await self._peer.chain()).blocks) < BRANCH_BLOCKS:
            for _ in range(BLOCK_TRANSACTIONS):
                await self._send_transaction(self._peer.client, _PLAIN, new_content())
            await self._peer.rewards(_proof_of_kind(proof, chain))
            await self._await_backlog_mined(helps=True)
        await self._check_answers_agree()
        return await self._peer.chain("hb")

    # Neighbours.

    async def _play_round(self, changes: Sequence[Change]) -> None:
        if is_running := self._peer.is_started:
            await self._check_answers_agree()
        own = len(self.model.chain.blocks)
        shows = self._change_neighbours(changes)
        counts = {neighbour: neighbour.heartbeats for neighbour in shows}
        if not is_running:
            late = (change for change in changes if isinstance(change, histories.StartsLate))
            await self._start_peer("".join(change.neighbour for change in late))
        for neighbour in shows:
            await self._peer.join(neighbour)
        if changes and not shows:
            await self._peer.watch(lambda _: False, ROUND_SECONDS)
        valid = [neighbour for neighbour, event in shows.items() if not event.fault]
        valid.sort(key=lambda neighbour: -len(neighbour.chain.blocks))
        if stopped := [node for node in self._peer.neighbours if node.listener is None]:
            # It is only advice that a peer goes on while one neighbour does not run.
            with contextlib.suppress(Wrong):
                await self._await_heartbeats(counts)
                await self._await_longest(valid, own)
                return
            await self._peer.join(stopped[0])
        await self._await_heartbeats(counts)
        await self._await_longest(valid, own)

    def _change_neighbours(self, changes: Sequence[Change]) -> dict[MockNeighbour, Shows]:
        """Returns the neighbours that show another chain now."""
        shows = {}
        for event in changes:
            neighbour = self._neighbours[event.neighbour]
            if isinstance(event, histories.Stops):
                neighbour.stop()
            elif isinstance(event, Shows):
                neighbour.chain, shows[neighbour] = self._chain_to_show(event), event
        return shows

    def _chain_to_show(self, event: Shows) -> RawChain:
        chain = self._tree.chain(event.branch, event.length)
        forgery = event.fault and forged(chain, event.fault, event.number, event.entry)
        self.model.offered(chain, forgery)
        if chain.is_wrapped and any(node.hears_transactions for node in self._peer.neighbours):
            self.model.release()  # A peer that broadcasts may take a mempool with the chain.
        return forgery.chain if forgery else chain

    async def _start_peer(self, late: str) -> None:
        peer = self._peer
        # No connection gets one of these ports while its neighbour does not run.
        for port, neighbour in enumerate(peer.neighbours, self._trial.port()):
            neighbour.port = port
        await peer.launch(late)
        if late:  # The peer may wait for this neighbour before it listens.
            await self._trial.wait(lambda: peer.heartbeats > 1, ROUND_SECONDS)
            await peer.join(self._neighbours[late])
        await peer.listening()

    async def _await_heartbeats(self, counts: Mapping[MockNeighbour, int]) -> None:
        def unasked() -> list[str]:
            return [node.name for node, count in counts.items() if node.heartbeats == count]

        def is_over(*_: RawChain) -> bool:
            return not unasked()

        await self._peer.watch(is_over, mock_nodes.HEARTBEAT_SECONDS, wakes=is_over)
        if not (is_over() or self._may_be_confused):
            raise Wrong(
                f"Neighbour {unasked()[0]} runs, but gets no more heartbeats. The task sends `hb`"
                " to each neighbour every 5 s, whatever the neighbours have done before.",
                sent="",
                came="nothing",
            )

    async def _await_longest(self, valid: Sequence[MockNeighbour], own: int) -> None:
        """The `valid` neighbours have answered. The first has the longest chain."""
        peer = self._peer
        wanted = len(valid[0].chain.blocks) if valid else 0

        def has_it(chain: RawChain) -> bool:
            return len(chain.blocks) >= wanted

        chain = await peer.watch(has_it, mock_nodes.HANDLING_SECONDS + LAST_SECONDS)
        tips = [neighbour.chain.blocks[-1].contents for neighbour in valid[1:]]
        has_chosen = len(chain.blocks) > own and chain.blocks[-1].contents in tips
        if not (has_it(chain) or has_chosen):
            await peer.watch_heartbeats(has_it)
            chain = await peer.watch(has_it, mock_nodes.HANDLING_SECONDS)
        if not (has_it(chain) or self._may_be_confused):
            raise Wrong(
                f"Neighbour {valid[0].name} has shown a valid chain of {wanted} blocks, but your"
                f" chain has {len(chain.blocks)}. The task takes the longest valid chain.",
                sent=shown(valid[0].chain.answer),
            )

    @property
    def _may_be_confused(self) -> bool:
        return any(node.may_confuse for node in self._peer.neighbours)

    # Clients.

    async def _play_request(self, event: histories.Request) -> None:
        client = self._peer.client
        if self._clients is not None:
            name = f"client {event.client}"
            client = self._clients.setdefault(event.client, self._peer.new_client(name))
        match event:
            case histories.Sends(count=count, branch=branch, number=number) if branch:
                # With a time or a number of its own, the same text is another transaction.
                words = self._tree.chain(branch, number).blocks[-1].contents * self.model.is_plain
                await self._send_chain_contents(client, words[:count])
            case histories.Sends(count=count):
                for _ in range(count):
                    await self._send_transaction(client, _PLAIN, new_content())
            case histories.Tries(form=form):
                await self._send_transaction(client, form, new_content())
            case histories.SendsTwins():
                await self._send_transaction(client, _PLAIN, word := new_content())
                twin = replace(_PLAIN, sender=SENDER.replace("a", "z"))
                await self._send_transaction(client, twin, word)
            case histories.Offers(proof=proof):
                await self._offer_proof(client, proof)
        await self._await_backlog_mined()

    async def _send_transaction(
        self, client: MockClient, form: histories.Form, word: str, tries: int = BACKLOG_BLOCKS_MAX
    ) -> None:
        request = f"tx|{form.sender}|{form.content_with(word)}"
        answer = await client.ask(request)
        expected = "Accepted" if form.is_valid else "Rejected"
        if expected.lower() in answer.text.lower():
            (self.model.accepted if form.is_valid else self.model.rejected)(word, request)
        elif form.is_valid and tries > 1:
            await self._mines_within(REFUSED_SECONDS, helps=True)
            await self._send_transaction(client, form, word, tries - 1)
        else:
            what = f" with {form.description}" * bool(form.description)
            text = f"This transaction{what} must get `{expected}`."
            raise Wrong(text, sent=request, came=str(answer))

    async def _send_chain_contents(self, client: MockClient, words: Sequence[str]) -> None:
        """The peer may reject them, since it may have them from a neighbour's chain."""
        for word in itertools.filterfalse(self.model.knows, words):
            if "accepted" in (await client.ask(request := plain_request(word))).text.lower():
                self.model.accepted(word, request)

    async def _mines_within(self, seconds: float, *, helps: bool) -> bool:
        """Whether the peer makes a block in this time. The checker `helps` with proofs, or not."""
        count = len(self.model.chain.blocks)
        chain = await self._peer.watch(lambda now: len(now.blocks) > count, seconds, mines=helps)
        return len(chain.blocks) > count

    async def _offer_proof(self, client: MockClient, proof: Proof) -> None:
        """To refuse a valid proof gets only advice, since the peer's own miner may be faster."""
        before = await self._peer.chain()
        number = _proof_of_kind(proof, before)
        answer = await client.ask(f"up|{number}")
        after = await self._peer.chain()
        lasts = (before.blocks[-1], *after.blocks[len(before.blocks) - 1 :])
        may_be_valid = any(proves(block.proof, number) for block in lasts)
        if answer.text.lower().startswith("reward") and not may_be_valid:
            text = f"You reward {number}, which is invalid after your last proof, {lasts[0].proof}."
            raise Wrong(text, sent=f"up|{number}", came=str(answer))

    async def _await_backlog_mined(self, *, helps: bool = False) -> None:
        """Wait until fewer than five transactions wait. Others may get their blocks first."""
        for _ in range(BACKLOG_BLOCKS_MAX):
            if self.model.waiting.total() < BLOCK_TRANSACTIONS:
                return
            if not await self._mines_within(mock_nodes.MINER_SECONDS, helps=helps):
                break
        count = self.model.waiting.total()
        text = f"{count} transactions that you have accepted do not get into a block"
        if not helps and await self._mines_within(mock_nodes.HANDLING_SECONDS, helps=True):
            rule = "Your own miner must ask `gp` every second, and send a valid proof with `up`."
            raise Wrong(f"{text} until the checker sends a proof. {rule}")
        raise Wrong(f"{text}. A transaction must wait in the mempool until it is in the chain.")

    async def _check_answers_agree(self, tries: int = COMPARISONS_MAX) -> None:
        """`gp` and `hb` must agree with `pb`. The chain may change between two requests."""
        chain = await self._peer.chain()
        last = chain.blocks[-1].proof
        proof, answer = await self._peer.last_proof(last), await self._peer.client.ask("hb")
        hb_chain = chain if hides_chain(answer) else RawChain.of(answer, "hb")
        if hb_chain.contents == chain.contents and proof == last:
            return
        if tries > 1:
            await self._trial.wait(lambda: None, LAST_SECONDS)
            await self._check_answers_agree(tries - 1)
        elif (await self._peer.chain()).blocks == chain.blocks:
            if proof != last:
                text = f"`gp` gives {proof}, but your last block has the proof {last}."
                raise Wrong(text, sent="gp", came=str(proof))
            text = f"`hb` gives another chain ({len(hb_chain.blocks)} blocks) than `pb`"
            raise Wrong(f"{text} ({len(chain.blocks)} blocks).", sent="hb", came=str(answer))


def _group_into_rounds(history: Sequence[Event]) -> Iterator[list[Change] | histories.Request]:
    """Requests, and rounds. A round ends before a neighbour changes for the second time."""
    changes: list[Change] = []
    for event in history:
        changed = [old.neighbour for old in changes if not isinstance(old, histories.StartsLate)]
        if changes and (not isinstance(event, Change) or event.neighbour in changed):
            yield changes
            changes = []
        if isinstance(event, Change):
            changes.append(event)
        else:
            yield event
    if changes:
        yield changes


def _proof_of_kind(proof: Proof, chain: RawChain) -> int:
    last = chain.blocks[-1].proof
    match proof:
        case Proof.FIRST | Proof.SECOND:
            return valid_proof(last, proof is Proof.SECOND)
        case Proof.NO_ZERO | Proof.ONE_ZERO:
            return false_proof(last, proof is Proof.ONE_ZERO)
        case Proof.LAST:
            return last
        case Proof.EARLY:
            return chain.blocks[:2][-1].proof
