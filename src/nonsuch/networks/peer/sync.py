"""Fetching what is missing: first the headers, then the blocks, from one peer at a time.

    Heartbeat ──▶ it has more work ──▶ AskHeaders ──▶ checked ──▶ AskBlocks, a window of them ──▶
    checked against their headers ──▶ into the tree ──▶ more headers … or done

A header has 88 bytes, shows its work and names its parent. So another peer cannot make us fetch
blocks without having done that work. If a peer claims more than it shows, or does not send in time,
this is a *lapse*: its claim is ignored until its next heartbeat. Of all peers with a better chain,
the one with the fewest lapses is asked next, and a configured neighbour before others. So a peer
that lies can delay us a little, but cannot change the chain.

A branch may be of any length, and is fetched in rounds. Each round begins after the last block of
the previous one, even if that is not on the best chain yet. A round without a new header is the
last.
"""

from __future__ import annotations

from collections import deque

import msgspec

from nonsuch.chain.tree import Duplicate, Extended, Reorged, SideBranch
from nonsuch.chain.validation import WrongParent, check_parent
from nonsuch.errors import RemoteError
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import Block, BlockForm, Header
from nonsuch.networks.peer.consensus_rules import check_body, check_header
from nonsuch.networks.peer.propagation import Propagation
from nonsuch.networks.peer.shared_state import Claim, PeerSession, SharedState

WINDOW_BLOCKS = 2 * messages.BLOCKS_MAX
"""Blocks requested at once: two messages, so that one is checked while the next arrives."""

LAPSE_COST = 100
"""What a lapse costs: after ten within an hour the connection is ended."""

ASK_AGAIN_SECONDS = 1.0
"""Shortest time between two requests to a peer for its mempool."""

UNASKED_COST = 10
"""What an unexpected message costs. It may be a late answer to an earlier request."""


class Lapse(RemoteError):
    """A peer has not shown what it claims to have."""

    cost = LAPSE_COST


class _Download(msgspec.Struct, eq=False):
    """What is being fetched from one peer.

    `plan` has headers whose blocks must still be requested, `requested` those whose blocks were
    requested. If both are empty, headers were requested. `last` is the id of the last header.
    """

    session: PeerSession
    began: float
    blocks: int = 0
    plan: deque[Header] = msgspec.field(default_factory=deque)
    requested: dict[bytes, Header] = msgspec.field(default_factory=dict)
    last: bytes | None = None


class Sync:
    """Fetches what other peers have and this one lacks."""

    def __init__(self, peer: SharedState, propagation: Propagation) -> None:
        self._peer = peer
        self._propagation = propagation
        self._download: _Download | None = None

    @property
    def busy(self) -> bool:
        """Whether this peer is fetching something."""
        return self._download is not None

    def _send_request(self, download: _Download, request: messages.Message) -> None:
        """Ask the peer for something. It must answer in time."""
        self._peer.send(download.session.number, request)
        self._peer.at_silence(self._peer.now + self._peer.settings.sync_seconds, self._on_timeout)

    def _on_timeout(self) -> None:
        self._abort_download(Lapse("it does not send what it claims to have"))

    def _end_download(self) -> None:
        self._download = None
        self._peer.cancel(self._on_timeout)

    # What other peers report.

    def on_heartbeat(self, session: PeerSession, message: messages.Heartbeat) -> None:
        """Compare a peer's chain and waiting transactions with ours."""
        self._peer.settled(session)
        session.claim = Claim(int.from_bytes(message.work, "big"), message.tip)
        if self._has_better_chain(session):
            self._start_best_download()
        elif message.digest != self._peer.ledger.digest and self._peer.now >= session.asks_at:
            session.asks_at = self._peer.now + ASK_AGAIN_SECONDS
            self._propagation.ask_transactions(session)

    def on_block_announced(self, session: PeerSession, form: BlockForm) -> None:
        """Take a new block that a peer announces. Raises `InvalidBlock`."""
        header = Header(form.header)
        tree = self._peer.ledger.tree
        if header.id in tree:
            return
        check_header(header, self._peer.ledger.bits)
        block = Block.of(header, form.transactions)
        if header.parent not in tree:
            # Its parent is unknown, so the peer seems to have a chain with more work.
            work = self._peer.ledger.tip.chainwork + block.work
            if session.claim is None or session.claim.work < work:
                session.claim = Claim(work, block.id)
            self._start_best_download()
            return
        check_body(block)
        changes = self._propagation.take_block(block, session)
        if isinstance(changes[0], SideBranch):
            # The peer seems to be behind, so send it our state.
            self._propagation.send_to([session], self._propagation.heartbeat())

    def settle(self) -> None:
        """After each event: choose another peer if the one that we fetch from has gone."""
        if self._download is not None and not self._is_connected(self._download.session):
            self._end_download()
            self._start_best_download()

    def _is_connected(self, session: PeerSession) -> bool:
        return self._peer.sessions.get(session.number) is session

    def _has_better_chain(self, session: PeerSession) -> bool:
        claim = session.claim
        if claim is None or claim.tip in self._peer.ledger.tree:
            return False
        return self._peer.ledger.is_better(claim.work, claim.tip)

    def _start_best_download(self) -> None:
        if self._download is not None:
            return
        ahead = [peer for peer in self._peer.peers() if self._has_better_chain(peer)]
        if ahead:
            session = min(ahead, key=lambda peer: (int(peer.stalls), peer.link is None))
            self._download = _Download(session, self._peer.now)
            self._request_headers(self._download)

    # Headers.

    def _request_headers(self, download: _Download) -> None:
        locator = self._peer.ledger.tree.locator()
        if download.last is not None:
            locator.insert(0, download.last)
        self._send_request(download, messages.AskHeaders(tuple(locator)))

    def answer_headers(self, session: PeerSession, message: messages.AskHeaders) -> None:
        """Send a peer the headers that it lacks."""
        blocks = self._peer.ledger.tree.after(message.locator, messages.HEADERS_MAX)
        # Charge 1 for the request itself, because an empty answer costs something too.
        if session.blocks.spend(self._peer.now, 1 + len(blocks)):
            headers = tuple(block.header_data for block in blocks)
            self._peer.send(session.number, messages.Headers(headers))

    def on_headers(self, session: PeerSession, message: messages.Headers) -> None:
        """Take the requested headers. Raises `InvalidBlock`."""
        download = self._active_download_of(session)
        if download is None or download.plan or download.requested:
            self._peer.charge(session, UNASKED_COST, "headers that were not requested")
            return
        headers = [Header(data) for data in message.headers]
        self._validate_headers(headers)
        new = [header for header in headers if header.id not in self._peer.ledger.tree]
        if new:
            download.plan.extend(new)
            download.last = new[-1].id
            self._request_blocks(download)
        elif len(headers) == messages.HEADERS_MAX and self._headers_advance(download, headers[-1]):
            download.last = headers[-1].id
            self._request_headers(download)
        else:
            self._abort_download(Lapse("it claims a better chain than it has"))

    def _validate_headers(self, headers: list[Header]) -> None:
        """Check each header's work and parent; the first must follow a block that we have."""
        if headers and headers[0].parent not in self._peer.ledger.tree:
            raise WrongParent("the first header does not follow a known block")
        previous = None
        for header in headers:
            check_header(header, self._peer.ledger.bits)
            if previous is not None:
                check_parent(header.parent, previous.id)
            previous = header

    def _headers_advance(self, download: _Download, header: Header) -> bool:
        """Whether these known headers are higher than the last ones, so that the rounds end."""
        tree = self._peer.ledger.tree
        last = None if download.last is None else tree.entry(download.last)
        entry = tree.entry(header.id)
        return entry is not None and (last is None or entry.height > last.height)

    # Blocks.

    def _request_blocks(self, download: _Download) -> None:
        while download.plan and len(download.requested) <= WINDOW_BLOCKS - messages.BLOCKS_MAX:
            count = min(messages.BLOCKS_MAX, len(download.plan))
            batch = [download.plan.popleft() for _ in range(count)]
            download.requested.update((header.id, header) for header in batch)
            self._send_request(download, messages.AskBlocks(tuple(header.id for header in batch)))

    def answer_blocks(self, session: PeerSession, message: messages.AskBlocks) -> None:
        """Send a peer the blocks that it asks for."""
        if session.blocks.spend(self._peer.now, 1 + len(message.ids)):
            entries = map(self._peer.ledger.tree.entry, message.ids)
            forms = tuple(entry.block.unchecked_form for entry in entries if entry is not None)
            self._peer.send(session.number, messages.Blocks(forms))

    def on_blocks(self, session: PeerSession, message: messages.Blocks) -> None:
        """Take the requested blocks. Raises `InvalidBlock`."""
        unasked = False
        began = self._active_download_of(session)
        for form in message.blocks:
            header = Header(form.header)
            download = self._active_download_of(session)
            if began is not None and download is None:
                break  # One of these blocks has ended the download; the others were requested.
            if download is None or download.requested.pop(header.id, None) is None:
                unasked = True
                continue
            block = Block.of(header, form.transactions)
            check_body(block)
            self._connect_block(download, block)
        if unasked:
            self._peer.charge(session, UNASKED_COST, "blocks that were not requested")
        if (download := self._active_download_of(session)) is not None:
            self._continue_download(download)

    def _active_download_of(self, session: PeerSession) -> _Download | None:
        download = self._download
        return download if download is not None and download.session is session else None

    def _connect_block(self, download: _Download, block: Block) -> None:
        changes = self._propagation.take_block(block, download.session, announces=False)
        if isinstance(changes[0], Extended | Reorged | SideBranch | Duplicate):
            download.blocks += 1
        else:
            # The error is already charged. A block from the future may be valid later.
            self._abort_download(None)

    def _continue_download(self, download: _Download) -> None:
        self._request_blocks(download)
        if download.requested:
            return
        if self._has_better_chain(download.session):
            self._request_headers(download)
        else:
            self._finish_download(download)

    def _finish_download(self, download: _Download) -> None:
        self._end_download()
        download.session.stalls = 0
        height, seconds = self._peer.ledger.tip.height, self._peer.now - download.began
        address = download.session.address
        self._peer.emit(facts.Synchronised(download.blocks, height, seconds, address))
        self._propagation.send_to(self._peer.peers(), self._propagation.heartbeat())
        self._start_best_download()

    def _abort_download(self, lapse: Lapse | None) -> None:
        """End the download, and ignore this peer's claim until its next heartbeat."""
        download = self._download
        assert download is not None
        self._end_download()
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
        download = self._download
        if download is not None:
            assert self._is_connected(download.session)
            assert download.session.role == "peer"
            assert len(download.requested) <= WINDOW_BLOCKS
            assert len(download.plan) <= messages.HEADERS_MAX
