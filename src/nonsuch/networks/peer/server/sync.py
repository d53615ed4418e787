"""Fetching what is missing: first the headers, then the blocks, usually from one peer.

    Heartbeat ──▶ it has more work ──▶ AskHeaders ──▶ checked ──▶ AskBlocks, a window of them ──▶
    checked against their headers ──▶ into the tree ──▶ more headers … or done

A header has 88 bytes, shows its work and names its parent. So another peer cannot make us fetch
blocks without having done that work. If a peer claims more than it shows, or does not send in time,
this is a *lapse*: its claim is ignored until its next heartbeat. Of all peers with a better chain,
the one with the fewest lapses is asked next, and a configured neighbour before others. So a peer
that lies can delay us a little, but cannot change the chain.

"In time" limits silence, not duration: on a slow line an answer may take minutes. But a peer that
drips bytes looks just like a slow line. So a long download goes on, and another peer is asked too,
as its *rival*. A download ends when it is overtaken: its answer has only blocks that we have.

If a compact block cannot be rebuilt, its announcer is asked for the whole block at once, whatever
other downloads run. Further announcers become rivals after much shorter waits, so a silent one
costs about a second.

A branch may be of any length, and is fetched in rounds. Each round begins after the last block of
the previous one (`chain/sync.py`). A round without a new header is the last. If targets vary,
cheap headers prove little. Then a round takes headers until they show nearly the work of our chain.

A block that is too new for our clock is not requested. Until its time comes, that peer is asked
only for the headers after those that it has shown. Its answer says if it has left that branch.

**Lag.** Mining and payments wait for blocks whose headers have shown more work (`Lag`), and never
for a claim. New work earns one wait of `sync_seconds`, and each block that comes half a block
interval more. So a peer that withholds its blocks, or sends them one by one, gains little.
"""

from __future__ import annotations

import math
from collections import deque
from functools import partial
from itertools import takewhile
from typing import NamedTuple

import msgspec

from nonsuch.chain.sync import locator_after
from nonsuch.chain.tree import Duplicate, Extended, Reorged, SideBranch
from nonsuch.chain.validation import WrongParent, check_parent
from nonsuch.errors import RemoteError
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import (
    SHORT_BLOCK_BYTES,
    Block,
    BlockForm,
    BranchEnd,
    Header,
    work_of_bits,
)
from nonsuch.networks.peer.blockchain.rule_interface import NEAR_BLOCKS
from nonsuch.networks.peer.server.clock_skew import ClockSkew
from nonsuch.networks.peer.server.propagation import Propagation
from nonsuch.networks.peer.server.shared_state import Claim, FutureBranch, PeerSession, SharedState
from nonsuch.support.basics.bounded_dict import BoundedDict

WINDOW_BLOCKS = 2 * messages.BLOCKS_MAX
"""Blocks requested at once: two messages, so that one is checked while the next arrives."""

PLAN_BLOCKS_MAX = 2**18
"""Headers within which a branch must show enough work: a month of blocks that take ten seconds.
Their ids take 20 MB."""

RIVAL_WAITS = (2, 4, 8, 16, 32, 64, 128)
"""After how many `sync_seconds` the next rival is asked; the last number repeats. They grow because
our own line may be the slow one: then each rival wastes one message of headers and one window."""

ANNOUNCER_SECONDS = 0.5
"""The unit of these waits for a compact block that could not be rebuilt. A full block takes 0.2 s
at 10 Mbit/s."""

MISSING_MAX = 64
"""Such blocks that are remembered. Each took the work of a block."""

DOWNLOADS_MAX = 16
"""Downloads at once. One more ends the oldest."""

LAPSE_COST = 100
"""What a lapse costs: after ten within an hour the connection is ended."""

ASK_AGAIN_SECONDS = 1.0
"""Shortest time between two requests to a peer for its mempool."""

KEYS_RATE = 50.0
"""Keys a second in such requests: 400 bytes. A request names all our waiting transactions, so one
for each heartbeat would fill a slow line."""

UNASKED_COST = 10
"""What an unexpected message costs. It may be a late answer to an earlier request."""


class Lapse(RemoteError):
    """A peer has not shown what it claims to have."""

    cost = LAPSE_COST


class Lag(NamedTuple):
    """About this many `blocks` are missing. They are `awaited` while they come in time."""

    blocks: int = 0
    awaited: bool = False


class _Download(msgspec.Struct, eq=False):
    """What is being fetched from one peer.

    `plan` has the ids of blocks that must still be requested, `requested` of those that were. If
    `requested` is empty, headers were requested; with a `plan`, they must follow its `end`. `last`
    is the id of the last header, and `locator` that of the latest request for headers. The
    headers have `shown` this work, and the other peer `has_more` if many new ones filled a message.
    """

    session: PeerSession
    began: float
    blocks: int = 0
    plan: deque[bytes] = msgspec.field(default_factory=deque)
    requested: dict[bytes, bool] = msgspec.field(default_factory=dict)
    last: bytes | None = None
    end: BranchEnd | None = None
    locator: tuple[bytes, ...] = ()
    shown: int = 0
    has_more: bool = False


class Sync:
    """Fetches what other peers have and this one lacks."""

    def __init__(self, peer: SharedState, propagation: Propagation, clock_skew: ClockSkew) -> None:
        self._peer = peer
        self._propagation = propagation
        self._clock_skew = clock_skew
        self._downloads: dict[int, _Download] = {}
        self._rival_count = 0
        self._missing = BoundedDict[Claim, None](MISSING_MAX)
        self._awaited_work, self._awaited_until = 0, -math.inf

    @property
    def lag(self) -> Lag:
        """How far validated headers have shown this peer to be behind."""
        blocks = max(map(self._blocks_shown, self._downloads.values()), default=0)
        return Lag(blocks, blocks > 0 and self._peer.now < self._awaited_until)

    def _blocks_shown(self, download: _Download) -> int:
        """The blocks that are still to come, if they have more work than our chain."""
        tip = self._peer.ledger.tip
        if download.shown < tip.chainwork or not self._has_better_chain(download.session):
            return 0
        if download.has_more:  # The next headers are not asked for yet, or are on their way.
            return max(len(download.plan), messages.BLOCKS_MAX)
        # The blocks of a fork replace as many of ours, so only their lead counts.
        lead = math.ceil((download.shown - tip.chainwork) / tip.block.work)
        return min(lead, len(download.plan) + len(download.requested))

    def _await_blocks(self, seconds: float) -> None:
        now, most = self._peer.now, self._peer.settings.silent_seconds
        self._awaited_until = min(max(now, self._awaited_until) + seconds, now + most)

    @property
    def busy(self) -> bool:
        """Whether this peer is fetching something."""
        return any(self._has_better_chain(active.session) for active in self._downloads.values())

    @property
    def is_up_to_date(self) -> bool:
        """Whether each peer has named its chain, and none is better than ours."""
        return all(one.claim and not self._has_better_chain(one) for one in self._peer.peers())

    @property
    def awaits_headers(self) -> bool:
        """Whether headers are likely to show that this peer is behind."""
        asked = (one for one in self._downloads.values() if not one.requested)
        return any(self._has_better_chain(one.session) and self._is_credible(one) for one in asked)

    def _is_credible(self, download: _Download) -> bool:
        """A long answer is arriving, or a neighbour without a lapse claims a large lead."""
        session, tip = download.session, self._peer.ledger.tip
        is_far = session.claim and session.claim.work > tip.chainwork + NEAR_BLOCKS * tip.block.work
        is_arriving = self._peer.receiving_at(session.number) > download.began
        return is_arriving or bool(is_far and session.is_configured and not session.stalls)

    def _send_request(self, download: _Download, request: messages.Message) -> None:
        """Ask the peer for something. It must begin to answer in time."""
        self._peer.send(download.session.number, request)
        self._await_answer(download, self._peer.now)

    def _await_answer(self, download: _Download, asked_at: float) -> None:
        when = self._peer.now + self._peer.settings.sync_seconds
        self._peer.at_silence(when, partial(self._on_timeout, download, asked_at), key=download)

    def _on_timeout(self, download: _Download, asked_at: float) -> None:
        """If nothing comes at all, the line may be full: the limit of the connection decides."""
        peer, session = self._peer, download.session
        is_receiving = peer.now < peer.receiving_at(session.number) + peer.settings.silent_seconds
        if is_receiving or session.heard_at <= asked_at:
            self._await_answer(download, asked_at)
        else:
            self._abort_download(download, Lapse("it does not send what it claims to have"))

    def _end_download(self, download: _Download, *, is_overtaken: bool = False) -> None:
        """The next download may begin at once, unless a faster one goes on."""
        del self._downloads[download.session.number]
        self._peer.cancel(download)
        if not is_overtaken:
            self._peer.cancel(self._start_best_download)

    # What other peers report.

    def on_heartbeat(self, session: PeerSession, message: messages.Heartbeat) -> None:
        """Compare a peer's chain and waiting transactions with ours."""
        self._peer.settled(session)
        session.claim = Claim(int.from_bytes(message.work, "big"), message.tip)
        session.takes_compact = message.takes_compact
        is_behind = self._has_better_chain(session)
        # The missing blocks may bring the coins for a held payment, so its cancellation is first.
        if not is_behind or session.asks_at == -math.inf:
            self._compare_mempools(session, message, is_behind=is_behind)
        if is_behind:
            self._start_best_download()

    def _compare_mempools(
        self, session: PeerSession, beat: messages.Heartbeat, *, is_behind: bool
    ) -> None:
        peer, ledger = self._peer, self._peer.ledger
        # A peer that is far behind would answer with what our chain has confirmed. That would fill
        # its line at each heartbeat, and delay its requests for blocks.
        is_near = beat.height + messages.BLOCKS_MAX >= ledger.tip.height
        if not is_near or peer.now < session.asks_at + len(ledger.waiting) / KEYS_RATE:
            return
        held = ledger.rule.holding.numbers(peer.rng)
        if held or (not is_behind and beat.waiting and beat.digest != ledger.digest):
            held_seconds = len(held) / messages.SHORT_KEY_BYTES / KEYS_RATE
            session.asks_at = peer.now + ASK_AGAIN_SECONDS + held_seconds
            self._propagation.ask_transactions(session, held)

    def on_block_announced(
        self, session: PeerSession, announced: BlockForm | messages.CompactBlock
    ) -> None:
        """Take a new block that a peer announces. Raises `InvalidBlock`."""
        header, ledger = Header(announced.header), self._peer.ledger
        if header.id in ledger.tree:
            return
        ledger.rule.check_header(header)
        parent, work = ledger.tree.entry(header.parent), work_of_bits(header.bits)
        if parent is None:
            # The peer seems to have a chain with more work. If targets vary, a heartbeat follows.
            work += ledger.tip.chainwork
            is_more = session.claim is None or session.claim.work < work
            if ledger.terms.has_fixed_target and is_more:
                session.claim = Claim(work, header.id)
            self._start_best_download()
            return
        if ledger.is_worth_keeping(parent.chainwork + work):
            ledger.rule.check_successor(header, BranchEnd.of(parent))
            if (block := self._announced_block(session, announced)) is None:
                self._fetch_missing(session, Claim(parent.chainwork + work, header.id))
                return
            ledger.rule.check_body(block)
            if not isinstance(self._propagation.take_block(block, session)[0], SideBranch):
                return
        # The peer seems to be behind, so send it our state.
        self._propagation.send_to([session], self._propagation.heartbeat())

    def _announced_block(
        self, session: PeerSession, announced: BlockForm | messages.CompactBlock
    ) -> Block | None:
        if isinstance(announced, BlockForm):
            return Block.of(Header(announced.header), announced.transactions)
        session.compact_header = Header(announced.header)
        # A short message makes us read the whole mempool.
        may_rebuild = session.questions.spend(self._peer.now)
        return self._peer.ledger.rebuild(announced) if may_rebuild else None

    def _fetch_missing(self, session: PeerSession, claim: Claim) -> None:
        """Download a compact block. Only a new header, which took work, ends a wait for rivals."""
        session.claim = claim
        if claim not in self._missing and self._has_better_chain(session):
            self._missing[claim], self._rival_count = None, 0
            self._peer.cancel(self._start_best_download)
        self._start_best_download()

    def settle(self) -> None:
        """After each event: choose another peer if the one that we fetch from has gone."""
        for download in [*self._downloads.values()]:
            if not self._is_connected(download.session):
                self._end_download(download)
                self._start_best_download()

    def _is_connected(self, session: PeerSession) -> bool:
        return self._peer.sessions.get(session.number) is session

    def _has_better_chain(self, session: PeerSession) -> bool:
        claim = session.claim
        if claim is None or claim.tip in self._peer.ledger.tree:
            return False
        return self._peer.ledger.is_better(claim.work, claim.tip)

    def _start_best_download(self) -> None:
        """Ask the best peer that is not asked yet, unless it is too early for a rival."""
        peer, downloads = self._peer, self._downloads
        if peer.planned_at(self._start_best_download) < math.inf:
            return
        idle = (session for session in peer.peers() if session.number not in downloads)
        ahead = [session for session in idle if self._has_better_chain(session)]
        if not ahead:
            return
        if len(downloads) == DOWNLOADS_MAX:
            self._end_download(next(iter(downloads.values())))
        if downloads:
            peer.rng.shuffle(ahead)  # Or the same slow peer would be the rival each time.
        else:
            self._rival_count = 0
        session = min(ahead, key=self._download_rank)
        waits = RIVAL_WAITS[min(self._rival_count, len(RIVAL_WAITS) - 1)]
        self._rival_count += 1
        is_announced = any(other.claim in self._missing for other in ahead)
        unit = ANNOUNCER_SECONDS if is_announced else peer.settings.sync_seconds
        peer.at(peer.now + waits * unit, self._start_best_download)
        downloads[session.number] = _Download(session, peer.now)
        self._begin_download(downloads[session.number])

    def _begin_download(self, download: _Download) -> None:
        """A compact block has shown its header already."""
        session, header = download.session, download.session.compact_header
        parent = header and self._peer.ledger.tree.entry(header.parent)
        if header and parent and self._is_due(header.timestamp):
            shown = Claim(parent.chainwork + work_of_bits(header.bits), header.id)
            if shown == session.claim:
                download.plan.append(header.id)
                self._follow_plan(download, shown)
                return
        self._request_headers(download)

    def _download_rank(self, session: PeerSession) -> tuple[int, ...]:
        """The lowest is asked first. An attacker can make many calls, but cannot get many."""
        is_other, is_caller = session.claim not in self._missing, session.link is None
        return int(session.stalls), is_other, not session.is_configured, is_caller

    # Headers.

    def _request_headers(self, download: _Download) -> None:
        locator = locator_after(self._peer.ledger.tree, download.last)
        session = download.session
        if session.future and self._is_due(session.future.timestamp):
            session.future = None
        if download.plan or session.future:
            locator.insert(0, session.future.last if session.future else download.plan[-1])
        download.locator = tuple(locator)
        self._send_request(download, messages.AskHeaders(download.locator))

    def answer_headers(self, session: PeerSession, message: messages.AskHeaders) -> None:
        """Send a peer the headers that it lacks."""
        blocks = self._peer.ledger.tree.after(message.locator, messages.HEADERS_MAX)
        # Charge 1 for the request itself, because an empty answer costs something too.
        if session.blocks.spend(self._peer.now, 1 + len(blocks)):
            headers = tuple(block.header_data for block in blocks)
            self._peer.send(session.number, messages.Headers(headers))

    def on_headers(self, session: PeerSession, message: messages.Headers) -> None:
        """Take the requested headers. Raises `InvalidBlock`."""
        download = self._downloads.get(session.number)
        if download is None or download.requested:
            self._peer.charge(session, UNASKED_COST, "headers that were not requested")
            return
        headers = [Header(data) for data in message.headers]
        if session.future:
            self._follow_future_branch(download, session.future, headers)
        elif download.plan and not (headers and headers[0].parent == download.plan[-1]):
            self._abort_download(download, Lapse("it does not continue its branch"))
        elif headers and not download.plan and self._has_left_tree(headers[0].parent, download):
            self._abort_download(download, None)
        else:
            self._plan_blocks(download, headers)

    def _has_left_tree(self, block_id: bytes, download: _Download) -> bool:
        """Whether our request has named this block, which we have set aside since then."""
        return block_id in download.locator and block_id not in self._peer.ledger.tree

    def _is_due(self, timestamp: int) -> bool:
        return not self._peer.ledger.is_too_new(timestamp, self._peer.unix)

    def _follow_future_branch(
        self, download: _Download, future: FutureBranch, headers: list[Header]
    ) -> None:
        """Go on waiting, unless the peer has left that branch: then begin again."""
        if headers and headers[0].parent != future.last:
            download.session.future = None
            self._request_headers(download)
        else:
            download.session.future = future._replace(last=headers[-1].id) if headers else future
            self._abort_download(download, None)

    def _plan_blocks(self, download: _Download, headers: list[Header]) -> None:
        session, ledger = download.session, self._peer.ledger
        before = download.end if download.plan else None
        due = [*takewhile(lambda header: self._is_due(header.timestamp), headers)]
        end = download.end = self._validate_headers(due, before)
        self._validate_headers(headers[len(due) :], end)
        download.plan.extend(header.id for header in due if header.id not in ledger.tree)
        if end is None or end.header.id in ledger.tree:
            download.plan.clear()
        if end and download.plan and ledger.is_worth_keeping(end.work):
            is_long = len(download.plan) > messages.BLOCKS_MAX  # Known headers cost no work.
            download.has_more = is_long and len(due) == messages.HEADERS_MAX
            self._follow_plan(download, Claim(end.work, end.header.id))
        elif len(due) < len(headers):
            session.future = FutureBranch(headers[len(due)].timestamp, headers[-1].id)
            self._clock_skew.on_block_too_new(session, session.future.timestamp)
            self._abort_download(download, None)
        elif len(download.plan) >= PLAN_BLOCKS_MAX:
            why = f"{len(download.plan):,} headers of its branch have less work than our chain"
            self._abort_download(download, Lapse(why))
        elif len(headers) == messages.HEADERS_MAX and self._headers_advance(download, headers[-1]):
            download.last = headers[-1].id
            self._request_headers(download)
        elif self._has_better_chain(session):
            self._abort_download(download, Lapse("it claims a better chain than it has"))
        else:  # Its chain has come from others meanwhile.
            self._end_download(download)
            self._start_best_download()

    def _validate_headers(self, headers: list[Header], end: BranchEnd | None) -> BranchEnd | None:
        """Check headers that follow `end`, or else a block that we have. Returns their own end."""
        ledger = self._peer.ledger
        for header in headers:
            if end is None:
                if (parent := ledger.tree.entry(header.parent)) is None:
                    raise WrongParent("the first header does not follow a known block")
                end = BranchEnd.of(parent)
            ledger.rule.check_header(header)
            check_parent(header.parent, end.header.id)
            ledger.rule.check_successor(header, end)
            end = end.after(header)
        return end

    def _headers_advance(self, download: _Download, header: Header) -> bool:
        """Whether these headers are new, or higher than the last ones, so that the rounds end."""
        tree = self._peer.ledger.tree
        last = None if download.last is None else tree.entry(download.last)
        entry = tree.entry(header.id)
        return entry is None or last is None or entry.height > last.height

    # Blocks.

    def _follow_plan(self, download: _Download, shown: Claim) -> None:
        """Ask for the planned blocks, whose headers have shown this chain."""
        download.shown, download.last = shown
        if self._awaited_work <= self._peer.ledger.tip.chainwork < shown.work:
            self._awaited_work, self._awaited_until = shown.work, -math.inf
            self._await_blocks(self._peer.settings.sync_seconds)
        self._request_blocks(download)

    def _request_blocks(self, download: _Download) -> None:
        window = WINDOW_BLOCKS if self._peer.ledger.terms.has_short_blocks else messages.BLOCKS_MAX
        while download.plan and len(download.requested) <= window - messages.BLOCKS_MAX:
            count = min(messages.BLOCKS_MAX, len(download.plan))
            batch = tuple(download.plan.popleft() for _ in range(count))
            download.requested |= dict.fromkeys(batch, True)
            self._send_request(download, messages.AskBlocks(batch))

    def answer_blocks(self, session: PeerSession, message: messages.AskBlocks) -> None:
        """Send a peer the blocks that it asks for."""
        entries = filter(None, map(self._peer.ledger.tree.entry, message.ids))
        blocks = [*messages.fitting_blocks(entry.block for entry in entries)]
        length_cost = sum(block.size // SHORT_BLOCK_BYTES for block in blocks)
        if session.blocks.spend(self._peer.now, 1 + len(message.ids) + length_cost):
            forms = tuple(block.unchecked_form for block in blocks)
            self._peer.send(session.number, messages.Blocks(forms))

    def on_blocks(self, session: PeerSession, message: messages.Blocks) -> None:
        """Take the requested blocks. Raises `InvalidBlock`."""
        download = self._downloads.get(session.number)
        unasked = asked = is_news = False
        for form in message.blocks:
            header = Header(form.header)
            if download is None or not download.requested.pop(header.id, False):
                unasked = True
                continue
            block = Block.of(header, form.transactions)
            self._peer.ledger.rule.check_body(block)
            change = self._propagation.take_block(block, session, announces=False)[0]
            if not isinstance(change, Extended | Reorged | SideBranch | Duplicate):
                # The error is already charged. A block from the future may be valid later.
                self._abort_download(download, None)
                return
            download.blocks += 1
            if not isinstance(change, Duplicate):
                self._await_blocks(self._peer.settings.block_seconds / 2)
            asked, is_news = True, is_news or not isinstance(change, Duplicate)
        if unasked:
            self._peer.charge(session, UNASKED_COST, "blocks that were not requested")
        if download is None or not asked:
            return
        if is_news or len(self._downloads) == 1:
            self._continue_download(download)
        else:
            self._end_download(download, is_overtaken=True)

    def _continue_download(self, download: _Download) -> None:
        if not self._peer.ledger.terms.has_short_blocks:  # The answer had no room for the others.
            download.plan.extendleft(reversed(download.requested))
            download.requested.clear()
        claim = download.session.claim
        if claim is not None and claim.tip in self._peer.ledger.tree:
            download.plan.clear()  # We have these blocks, or the peer has left their branch.
        self._request_blocks(download)
        if download.requested:
            return
        if self._has_better_chain(download.session):
            self._request_headers(download)
        else:
            self._finish_download(download)

    def _finish_download(self, download: _Download) -> None:
        self._end_download(download)
        download.session.stalls = self._rival_count = 0
        height, seconds = self._peer.ledger.tip.height, self._peer.now - download.began
        address = download.session.address
        self._peer.emit(facts.Synchronised(download.blocks, height, seconds, address))
        self._propagation.announce_download(download.session)
        self._start_best_download()

    def _abort_download(self, download: _Download, lapse: Lapse | None) -> None:
        """End the download, and ignore this peer's claim until its next heartbeat."""
        self._end_download(download)
        session = download.session
        session.claim = None
        # A block may be refused only because a clock is wrong. So it counts by the time that it has
        # cost: otherwise, liars would be asked before honest peers when that clock is set.
        wasted = (self._peer.now - download.began) / self._peer.settings.sync_seconds
        session.stalls += min(wasted, 1.0) if lapse is None else 1.0
        if lapse is not None:
            self._peer.charge(session, lapse.cost, str(lapse))
        self._start_best_download()

    def check(self) -> None:
        """Assert every invariant."""
        assert len(self._downloads) <= DOWNLOADS_MAX
        for download in self._downloads.values():
            assert self._is_connected(download.session)
            assert download.session.role == "peer"
            assert len(download.requested) <= WINDOW_BLOCKS
            assert len(download.plan) < PLAN_BLOCKS_MAX + messages.HEADERS_MAX
