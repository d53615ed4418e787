"""The steps for a peer. Source: the sheet of COMP3221's second assignment (2022).

**Neighbours show only chains that the program itself has made**, in an earlier run. The task leaves
open how a block is hashed and dated, so a correct peer may refuse every other chain. In steps that
are not about neighbours the peer has none, so that a mistake with them gives one message.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
from collections.abc import Iterator, Sequence

from nonsuch.checking import Advice, CannotTell, Role, Skipped, Trial, Wrong, history_step, step
from nonsuch.checking.links import shown
from nonsuch.extras.homework.peer import block_rules, neighbour_trials
from nonsuch.extras.homework.peer.answer_parser import (
    PICKLE_WRAPPER,
    RawBlock,
    RawChain,
    RawMessage,
    new_content,
)
from nonsuch.extras.homework.peer.forgeries import (
    Fault,
    Forgery,
    check_refused,
    false_proof,
    forged,
)
from nonsuch.extras.homework.peer.histories import Event, draw, neighbour_count, possible
from nonsuch.extras.homework.peer.history_player import PeerPlayer, SampleTree, grown_tree
from nonsuch.extras.homework.peer.mock_nodes import MINER_SECONDS, RunningPeer
from nonsuch.extras.homework.peer.prompt import check_prompt
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS, CONTENT_CHARACTERS_MAX
from nonsuch.networks.peer.dialects.pickle import PICKLE
from nonsuch.networks.peer.dialects.plain_blocks import block_as_dict
from nonsuch.networks.peer.dialects.proof_mistakes import FORMULAS, proofs_with
from nonsuch.networks.peer.dialects.text import TEXT
from nonsuch.networks.peer.original import genesis, next_proof, proves
from nonsuch.work import presets

HISTORIES = 8
"""They run side by side, since each waits for its heartbeats most of the time."""

TIMESTAMP_SECONDS = 1.1
"""After this time, even a timestamp in whole seconds is another one."""

THREADS_SECONDS = 2.0
"""Time in which a peer that listens starts its other threads."""

END_SECONDS = 10.0
"""Time for the end of a peer. Its threads may first sleep until their next heartbeat."""

CLIENTS = 8
BURST = 3 * BLOCK_TRANSACTIONS
LONG_BLOCKS, VERY_LONG_BLOCKS = 12, 40
FAULTS_NAMED_MAX = 4

BUSY_SECONDS = 5.0
"""A peer that computes for longer is in an endless loop."""

_FALSE_SENDERS = "abc1234", "abcde1234", "abcd123", "abcd12345", "abc01234", "abcde123", "abc_1234"

CASES = {
    "70 characters of content": (f"abcd1234|{'x' * CONTENT_CHARACTERS_MAX}", "Accepted"),
    "71 characters of content": (f"abcd1234|{'x' * CONTENT_CHARACTERS_MAX}x", "Rejected"),
    "the sender Comp3221": ("Comp3221|100BTC", "Accepted"),
    "the sender azAZ0909": ("azAZ0909|edges", "Accepted"),
    "spaces and punctuation in its content": ("abcd1234|Pay 2.50 to Bob, please!", "Accepted"),
    **{f"the sender {sender}": (f"{sender}|hello", "Rejected") for sender in _FALSE_SENDERS},
    "no sender": ("|hello", "Rejected"),
    "a bar in its content": ("abcd1234|a|b", "Rejected"),
    "no second bar": ("no second bar", "Rejected"),  # The last one, since it may end the peer.
}
"""Transactions at the edges of the rules, each with its answer."""


class PeerRole(Role):
    """A peer of COMP3221 that speaks text or pickle. The checker is all other nodes."""

    arguments = ("A", "{port}", "{config}")
    together = HISTORIES + 4
    limits_computing = True

    def __init__(self) -> None:
        self._dialect = TEXT
        self._needs_neighbours = False
        self._prints = self._serves_several = False
        self._faulty: set[str] = set()  # Rules that a step has found broken. One message is enough.
        self._first = RawChain(())  # The answer of a new peer to `hb`.
        self._sample = RawChain(())  # That of a peer with one more block.
        self._tree: SampleTree | None = None
        self._first_tree = asyncio.Lock()
        self._has_grown = False

    async def _run_peer(self, trial: Trial, *shows: RawChain) -> RunningPeer:
        """A new peer. B `shows` the first chain, and C the last."""
        return await self._create_peer(trial, shows).start()

    def _create_peer(self, trial: Trial, shows: Sequence[RawChain]) -> RunningPeer:
        if not shows and self._needs_neighbours:
            shows = (self._default_chain(),)
        return RunningPeer(trial, self._dialect, [*shows[:1], *shows[-1:]])

    @contextlib.contextmanager
    def _recording_fault(self, rule: str) -> Iterator[None]:
        """Remember a mistake, so that later steps leave out their trials of the same rule."""
        self._faulty.discard(rule)
        try:
            yield
        except Wrong:
            self._faulty.add(rule)
            raise

    def _default_chain(self) -> RawChain:
        """A neighbour's chain, as long as the program's own form is unknown."""
        first = RawBlock(block_as_dict(genesis(self._dialect, "2022-04-11 15:30:55.778685")))
        return RawChain((first,), (PICKLE_WRAPPER if self._is_pickle else json.dumps,))

    # Requests.

    @step("A valid transaction is accepted")
    async def speaks(self, trial: Trial) -> None:
        """It also recognises the dialect."""
        self._dialect = TEXT
        try:
            peer = await self._run_peer(trial)
        except Wrong:
            if not trial.programs or trial.program.is_alive:
                raise
            self._needs_neighbours = True
            peer = await self._run_peer(trial)
        answer = await _try_first_request(peer)
        if answer is None or "accepted" not in answer.text.lower():
            self._dialect = PICKLE
            answer = await _try_first_request(await self._run_peer(trial))
        if answer is None or not answer.is_pickled:
            self._dialect = TEXT
        is_right_dialect = answer is not None and answer.is_pickled == self._is_pickle
        if answer is None or "accepted" not in answer.text.lower() or not is_right_dialect:
            # Once more, so that the evidence and the output are those of the right dialect.
            answer = await (await self._run_peer(trial)).client.ask(_HELLO)
        if answer.text != "Accepted":
            self._faulty.add("words")
            text = "Your answer to a valid transaction is not `Accepted`, as the task writes it."
            raise Wrong(text, goes_on="accepted" in answer.text.lower())

    @property
    def _is_pickle(self) -> bool:
        return self._dialect == PICKLE

    @step("Senders and contents are checked by the task's rules", speaks)
    async def rules(self, trial: Trial) -> None:
        """Names the first cases that fail."""
        peer, faults, sent, came = await self._run_peer(trial), [], [], []
        for case, (text, right) in CASES.items():
            try:
                answer = (await peer.client.ask(f"tx|{text}")).text
            except Wrong:
                answer = "nothing"
            is_similar = "words" in self._faulty and right.lower() in answer.lower()
            if not (answer.startswith(right) or is_similar):  # A reason may follow.
                faults.append(f"A transaction with {case} must get `{right}`.")
                sent.append(f"tx|{text}")
                came.append(shown(answer.encode()))
            if not trial.program.is_alive or len(faults) == FAULTS_NAMED_MAX:
                break
        if faults:
            self._faulty.add("senders")
            raise Wrong(" ".join(faults), sent="\n".join(sent), came="\n".join(came))

    @step("`pb` gives the chain as JSON, with six fields in a block", speaks)
    async def print_(self, trial: Trial) -> None:
        """Later steps go on with a chain in any form that can be read."""
        peer = await self._run_peer(trial)
        try:
            answer = await peer.client.ask_any_dialect("pb")
        except Wrong as silence:
            hint = "Send the chain to the client; to print it is not enough."
            text = f"{silence} {hint}" if silence.came == "nothing" else str(silence)
            raise Wrong(text, came=silence.came, goes_on=True) from None
        if answer.fault or answer.is_pickled != self._is_pickle:
            answer = await peer.client.ask("pb")  # Other answers may be pickles too.
        chain = RawChain.of(answer, "pb")
        self._prints = bool(chain.blocks[0].key("transaction"))
        block_rules.check_form(chain, may_be_printed=self._is_pickle)
        _advise_if_chain_wrapped(chain, "pb")

    @step("`gp` gives a proof, and `up` rewards only a valid one", print_)
    async def proof(self, trial: Trial) -> None:
        """Later steps go on unless the peer has a formula of its own."""
        peer = await self._run_peer(trial)
        with self._recording_fault("zeros"):
            await _offer_false_proof(peer, 0, "does not begin with 00")
            false, refusal = await _offer_false_proof(peer, 1, "begins with only one 0")
        last = await peer.last_proof()
        right = next_proof(last)
        reward = await peer.client.ask(f"up|{right}")
        wording = Advice if "words" in self._faulty else Wrong
        if reward.text != refusal.text and not reward.text.startswith(("Reward", "No ")):
            text = "The task answers a valid proof with exactly `Reward`."
            raise wording(text, sent=f"up|{right}", came=str(reward), goes_on=True)
        if is_refused := reward.text != "Reward" and await peer.last_proof() == last:
            await _check_proof_formula(peer, last)
        if refusal.text != "No reward" and not (self._is_pickle and refusal.text == "No Reward"):
            kind = Advice if refusal.text == "No Reward" else wording
            text = "The task answers an invalid proof with exactly `No reward`."
            raise kind(text, sent=f"up|{false}", came=str(refusal), goes_on=True)
        if is_refused:
            raise Advice(
                f"The valid proof {right} does not get `Reward`. The task rewards each valid proof,"
                " also if your own miner has found it first.",
                sent=f"up|{right}",
                came=str(reward),
            )

    @step("Eight clients are served at the same time", speaks)
    async def clients(self, trial: Trial) -> None:
        """The client that has connected last asks first."""
        peer = await self._run_peer(trial)
        clients = [peer.new_client(f"client {number + 1}") for number in range(CLIENTS)]
        try:
            for client in clients:
                await client.link()
            for number, client in enumerate(reversed(clients)):
                await client.ask(f"{_HELLO}{number}")
        except Wrong as finding:
            raise Wrong(
                f"{finding} Other clients are connected and silent. Keep accepting connections, and"
                " serve each in a thread of its own.",
                came="nothing",
                goes_on=True,
            ) from None
        self._serves_several = True

    # Blocks.

    @step("Five transactions become a block with valid proof and hashes", proof, clients, weight=2)
    async def block(self, trial: Trial) -> None:
        """The only step in which the peer's own miner must find the proofs, of two blocks."""
        if not self._prints:
            raise Skipped("The step print must pass first.")
        peer = await self._run_peer(trial)
        await self._mine_five_more(peer, "Five transactions")
        if self._serves_several:  # All clients must share one chain.
            peer.client = peer.new_client("client 2")
        chain = await self._mine_five_more(peer, "The next five transactions")
        with self._recording_fault("fields"):
            block_rules.check_fields(chain, peer.accepted)
        await _check_timestamps(trial, peer, chain)
        block_rules.advise_on_hashes(chain)

    async def _mine_five_more(self, peer: RunningPeer, which: str) -> RawChain:
        count = len(peer.accepted) + BLOCK_TRANSACTIONS
        await peer.submit()

        def is_done(chain: RawChain) -> bool:
            # A transaction that comes twice is the subject of the step burst.
            return len(chain.holding(peer.accepted)) >= count

        # The checker's client may keep the miner out of a server that has one thread.
        chain = await peer.watch(is_done, MINER_SECONDS, mines=not self._serves_several)
        has_miner = is_done(chain)
        if not has_miner and not is_done(chain := await peer.watch(is_done, 4, mines=True)):
            raise Wrong(
                f"{which} do not get into your chain, even after `up` with a valid proof."
                " The task puts every five transactions into a block."
            )
        # A block that comes before its proof is the subject of the step burst.
        block_rules.check_proofs([(old, new) for old, new in chain.pairs if old != new], chain)
        await _check_last_proof(peer, chain)
        if not has_miner:
            raise Wrong(
                f"{which} get into a block only after the checker has sent a proof. Your own miner"
                " must ask `gp` every second, and send a valid proof with `up`.",
                goes_on=True,
            )
        return chain

    @step("Fifteen transactions at once get into the chain, each once", block)
    async def burst(self, trial: Trial) -> None:
        """The transactions come faster than a miner that asks every second."""
        with self._recording_fault("mempool"):
            await self._check_transaction_burst(trial)

    async def _check_transaction_burst(self, trial: Trial) -> None:
        peer, invalid = await self._run_peer(trial), new_content()
        with contextlib.suppress(Wrong):  # The answer is the subject of the step rules.
            await peer.accepts(invalid, "ab12")
        if not trial.program.is_alive:
            peer = await self._run_peer(trial)
        await peer.submit(BURST - len(peer.accepted))
        refused = BURST - len(peer.accepted)
        if "zeros" not in self._faulty:  # A refused proof must not make a block.
            await peer.rewards(false_proof((await peer.chain()).blocks[-1].proof, 1))

        def missing(chain: RawChain) -> int:
            if chain.holding({invalid} - peer.accepted):
                raise Wrong(f"You reject tx|ab12|{invalid}, but put it into a block.")
            block_rules.check_proofs(chain.pairs, chain)
            block_rules.check_transactions(chain, peer.accepted)
            return len(peer.accepted) - len(chain.holding(peer.accepted))

        def is_done(chain: RawChain) -> bool:
            return missing(chain) < BLOCK_TRANSACTIONS

        chain = await peer.watch(is_done, MINER_SECONDS, mines=True)
        if not is_done(chain):
            raise Wrong(
                f"You accept {len(peer.accepted)} transactions, but {missing(chain)} of them do not"
                " get into a block. Do you drop those that come while five are waiting?"
            )
        if refused:
            raise Advice(f"You reject {refused} of {BURST} valid transactions. Let them wait.")

    # Neighbours.

    @step("`hb` gives the chain, and both neighbours get `hb` every 5 s", print_)
    async def heartbeat(self, trial: Trial) -> None:
        """Neighbours answer in the form that the peer itself uses."""
        self._first = await (await self._run_peer(trial)).chain("hb")
        with self._recording_fault("heartbeats"):
            await neighbour_trials.check_heartbeats(trial, await self._run_peer(trial, self._first))
        await neighbour_trials.check_absence(
            trial, RunningPeer(trial, self._dialect, [self._first] * 2)
        )
        _advise_if_chain_wrapped(self._first, "hb")

    @step("A neighbour's longer chain replaces the peer's own", heartbeat, block, weight=2)
    async def longer(self, trial: Trial) -> None:
        """Its chain is the sample for the later steps."""
        chain = self._sample = await self._grow_sample_chain(trial, len(self._first.blocks) + 1)
        if not await self._new_peer_adopts(trial, chain):
            raise Wrong(
                "Both neighbours show a longer chain that your own program has made, but your peer"
                " keeps its chain. The task replaces it by the longer one.",
                sent=shown(chain.answer),
            )
        peer = await self._run_peer(trial, self._first)
        after = await neighbour_trials.next_block_after(peer, chain)
        if after and "mempool" not in self._faulty:
            neighbour_trials.check_next_block(after, chain)

    @step("A chain of twelve blocks is adopted too", longer)
    async def long(self, trial: Trial) -> None:
        """More than 4,096 bytes. In a second run, the peer has eleven blocks of its own."""
        # A server with one thread must get all requests on one connection.
        length = LONG_BLOCKS if self._serves_several else LONG_BLOCKS // 2
        chain = await self._check_adopts_long_chain(trial, length)
        await neighbour_trials.check_fork(await self._run_peer(trial, self._first), chain)

    @step("A chain of forty blocks is adopted too", long, advice=True)
    async def very_long(self, trial: Trial) -> None:
        """More than 10,000 bytes."""
        if not self._serves_several:  # 300 requests take several connections.
            raise Skipped("The step clients must pass first.")
        await self._check_adopts_long_chain(trial, VERY_LONG_BLOCKS)

    @step("A neighbour's shorter chain is ignored", longer)
    async def shorter(self, trial: Trial) -> None:
        """The peer's chain must never lose a block."""
        peer, longest = await self._run_peer(trial, self._sample), 0

        def see(chain: RawChain) -> None:
            nonlocal longest
            if len(chain.blocks) < longest:
                raise Wrong(
                    f"You replace your chain of {longest} blocks by a neighbour's chain of"
                    f" {len(chain.blocks)}. Compare the lengths, and keep the longer chain.",
                    sent=shown(self._sample.answer),
                )
            longest = len(chain.blocks)

        peer.seen = see
        await peer.grow(len(self._sample.blocks) + 1)
        await peer.watch_heartbeats(lambda _: False)
        if "heartbeats" in self._faulty:
            return
        for name, shows in (("B", (self._sample, self._first)), ("C", (self._first, self._sample))):
            if not await (await self._run_peer(trial, *shows)).adopts(self._sample):
                raise Wrong(
                    f"If only {name} has a longer chain, your peer does not adopt it. Compare your"
                    " chain with that of each neighbour.",
                    sent=shown(self._sample.answer),
                )

    @step("A longer chain with an invalid proof, link or transaction is rejected", longer)
    async def false_chain(self, trial: Trial) -> None:
        """Each neighbour shows another forgery.

        Two are only advice, since the task leaves open how a block is hashed, and whether the same
        text can be a new transaction.
        """
        short = self._sample
        offers = [forged(short, Fault.NO_ZERO if "zeros" in self._faulty else Fault.ONE_ZERO)]
        if "fields" not in self._faulty:
            offers.append(forged(short, Fault.LINK))
        await self._check_refuses_forgery(trial, *offers)
        if "mempool" in self._faulty:
            return
        long = await self._grow_sample_chain(trial, len(short.blocks) + 1)
        offers = [forged(long, Fault.NO_ZERO, len(long.blocks) - 1)]
        if "senders" not in self._faulty:
            offers.append(forged(long, Fault.SENDER))
        await self._check_refuses_forgery(trial, *offers)
        if "fields" not in self._faulty:
            unwise = forged(long, Fault.HASH), forged(long, Fault.SPENT)
            try:
                await self._check_refuses_forgery(trial, *unwise)
            except Wrong as finding:  # Also if the peer crashes or hangs.
                raise Advice(str(finding), sent=finding.sent, came=finding.came) from None

    async def _check_refuses_forgery(self, trial: Trial, *offers: Forgery) -> None:
        peer = await self._run_peer(trial, *(offer.chain for offer in offers))
        await peer.watch_heartbeats(lambda chain: check_refused(offers, chain))

    @step("New transactions and blocks are broadcast, and accepted", shorter, advice=True)
    async def broadcast(self, trial: Trial) -> None:
        """Advice, because a peer that works beside third-party ones must not broadcast."""
        shared = self._sample
        peer = await self._run_peer(trial, shared)
        if sent := await neighbour_trials.check_broadcasts(trial, peer, shared):
            await neighbour_trials.check_receipt(await self._run_peer(trial, shared), shared, *sent)

    async def _grow_sample_chain(self, trial: Trial, length: int) -> RawChain:
        """The answer to `hb` of a peer that has made this many blocks."""
        peer = await self._run_peer(trial)
        await peer.grow(length)
        chain = await peer.chain("hb")
        if len(chain.blocks) < length:
            text = f"Your chain has {length} blocks or more, but `hb` gives {len(chain.blocks)}."
            raise Wrong(f"{text} The task asks for the whole chain.")
        if not all(itertools.starmap(proves, chain.pairs)):
            raise Skipped("The step burst must pass first.")
        return chain

    async def _new_peer_adopts(self, trial: Trial, shows: RawChain) -> bool:
        return await (await self._run_peer(trial, shows)).adopts(shows)

    async def _check_adopts_long_chain(self, trial: Trial, length: int) -> RawChain:
        chain = await self._grow_sample_chain(trial, length)
        if not await self._new_peer_adopts(trial, chain):
            raise Wrong(
                f"You adopt a neighbour's short chain, but not one of {len(chain.blocks)} blocks"
                f" ({len(str(chain.answer)):,} characters). Do you call `recv` only once? Read"
                " until the list is complete.",
                sent=shown(chain.answer),
            )
        return chain

    # The end.

    @step("The prompt accepts `tx` and `pb`, and `cc` stops the peer", speaks)
    async def close(self, trial: Trial) -> None:
        """The task has `cc` as a request, and as a command at the prompt."""

        def has_ended() -> bool:
            return not trial.program.is_alive

        peer = await self._run_peer(trial)
        await trial.wait(lambda: None, THREADS_SECONDS)
        await peer.client.send("cc")
        obeys = await trial.wait(has_ended, END_SECONDS)
        await self._run_peer(trial)
        await trial.wait(lambda: None, THREADS_SECONDS)
        await check_prompt(trial, shows_chain=self._prints)
        trial.type("cc")
        how = " if it is typed" if obeys else ", neither as a request nor at its prompt"
        missing = f"`cc` does not stop your peer{how}."
        try:
            await trial.expect(has_ended, missing, idle=END_SECONDS, seconds=END_SECONDS)
        except Wrong:
            raise Wrong(
                f"{missing} Are some of its threads still running?", sent="cc", came=""
            ) from None
        if not obeys:
            raise Advice(
                "`cc` stops your peer only if it is typed at its prompt.", sent="cc", came=""
            )

    @history_step(
        "In random histories, the peer has the longest valid chain",
        burst,
        draw=draw,
        possible=possible,
        count=HISTORIES,
        weight=4,
    )
    async def histories(self, trial: Trial, history: Sequence[Event]) -> None:
        """All histories share one tree. If the first fails to get it, each tries for itself."""
        async with self._first_tree:
            if not self._has_grown:
                self._has_grown = True
                await self._grow_tree(trial)
        tree = self._tree or await self._grow_tree(trial)
        peer = RunningPeer(trial, self._dialect, [tree.chain("X", 1)] * neighbour_count(history))
        await PeerPlayer(trial, peer, tree, has_clients=self._serves_several).play(history)

    async def _grow_tree(self, trial: Trial) -> SampleTree:
        self._tree = await grown_tree(trial, lambda shows: self._create_peer(trial, shows))
        return self._tree

    @step("The peer is idle after a client disconnects", speaks, advice=True)
    async def hang_up(self, trial: Trial) -> None:
        """Compares the processor time before and after."""
        peer = await self._run_peer(trial)
        await peer.client.ask(_HELLO)
        if not await trial.calms(BUSY_SECONDS):
            raise Advice("Your peer keeps a processor busy while it waits. Let its loops sleep.")
        (await peer.client.link()).hang_up()
        if not await trial.calms(BUSY_SECONDS):
            raise Advice(
                "After a client has disconnected, your peer keeps a processor busy. Leave the"
                " loop when `recv` gives no bytes."
            )
        if not trial.program.is_alive:
            raise Advice("Your peer exits if a client disconnects. Exit only after `cc`.")


_HELLO = "tx|abcd1234|hello"


async def _try_first_request(peer: RunningPeer) -> RawMessage | None:
    try:
        return await peer.client.ask_any_dialect(_HELLO)
    except (Wrong, CannotTell):
        return None


def _advise_if_chain_wrapped(chain: RawChain, request: str) -> None:
    if chain.is_wrapped:
        raise Advice(
            f"Your answer to `{request}` has the chain inside another value. Other programs may"
            " understand only the list of blocks.",
            sent=request,
            came=shown(chain.answer),
        )


async def _offer_false_proof(peer: RunningPeer, zeros: int, fault: str) -> tuple[int, RawMessage]:
    """Offer a false proof. Returns it and the answer; raises `Wrong` if that is a reward."""
    last = await peer.last_proof()
    false = false_proof(last, zeros)
    answer = await peer.client.ask(f"up|{false}")
    if answer.text.lower().startswith("reward") and not proves(await peer.last_proof(), false):
        text = f"You reward {false} after the proof {last}, but its hash {fault}."
        raise Wrong(text, sent=f"up|{false}", came=str(answer), goes_on=True)
    return false, answer


async def _check_proof_formula(peer: RunningPeer, last: int) -> None:
    """Offer two proofs for each usual mistake, and name the mistake that is rewarded."""
    for mistake in FORMULAS:
        offers = (proof for proof in proofs_with(mistake, last) if not proves(last, proof))
        pair = list(itertools.islice(offers, 2))
        if len(pair) > 1 and await peer.rewards(pair[0]) and await peer.rewards(pair[1]):
            raise Wrong(f"You reject a valid proof, and reward those that are valid only {mistake}")
    puzzle = presets.peer(last)
    harder = next(n for n in itertools.count(1) if puzzle.digest(n).hex().startswith("000"))
    if await peer.rewards(harder):
        raise Wrong("You reward a proof only if its hash begins with 000. The task asks for 00.")


async def _check_last_proof(peer: RunningPeer, chain: RawChain) -> None:
    proof, later = await peer.last_proof(), await peer.chain()
    blocks = chain.blocks[-1], *later.blocks[len(chain.blocks) :]
    if proof not in {block.proof for block in blocks}:
        text = f"`gp` gives {proof}, but your last block has the proof {chain.blocks[-1].proof}."
        raise Wrong(text, sent="gp", came=str(proof), goes_on=True)


async def _check_timestamps(trial: Trial, peer: RunningPeer, chain: RawChain) -> None:
    """Two further blocks decide, since a peer may take the time before it mines."""
    stamp = chain.blocks[-2]["timestamp"]
    is_coarse = str(stamp).count(":") == 1  # Hours and minutes.
    for _ in range(2):
        if stamp is None or is_coarse or chain.blocks[-1]["timestamp"] != stamp:
            return
        await trial.pause(TIMESTAMP_SECONDS)
        chain = await peer.grow(len(chain.blocks) + 1)
    if chain.blocks[-1]["timestamp"] == stamp:
        text = f"Blocks that you make 2 s apart have the same `timestamp`, {shown(stamp)}."
        raise Wrong(f"{text} Read the clock when you make a block.", goes_on=True)
