"""A relay between the pool and its node, which can keep a call or its answer to itself."""

from __future__ import annotations

import contextlib
import http.client
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.processes.conftest import EVENT_SECONDS


class Relay(ThreadingHTTPServer):
    """Passes each call on to the node at this port, and the answer back."""

    daemon_threads = True

    def __init__(self, node_port: int) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.node_port = node_port
        self.kept: dict[str, bool] = {}
        """The calls that get no answer, and whether the node gets them."""
        self.is_kept = threading.Event()
        self.is_closed = threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def keep(self, method: str, *, is_passed_on: bool) -> None:
        """From now on, callers of this method get no answer."""
        self.is_kept.clear()
        self.kept[method] = is_passed_on

    def wait_until_kept(self) -> None:
        """The pool has made such a call."""
        assert self.is_kept.wait(EVENT_SECONDS), f"the pool has not called {[*self.kept]}"

    def close(self) -> None:
        """Hang up on all callers."""
        self.is_closed.set()
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: Relay

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        is_passed_on = self.server.kept.get(json.loads(body)["method"])
        with contextlib.suppress(OSError, http.client.HTTPException):  # One side has hung up.
            if is_passed_on is None:
                self._pass_on(body, is_answered=True)
                return
            if is_passed_on:
                self._pass_on(body, is_answered=False)
        self.server.is_kept.set()
        self.server.is_closed.wait()

    def _pass_on(self, body: bytes, *, is_answered: bool) -> None:
        node = http.client.HTTPConnection("127.0.0.1", self.server.node_port)
        try:
            node.request("POST", self.path, body, dict(self.headers))
            answer = node.getresponse()
            data = answer.read()
        finally:
            node.close()
        if is_answered:
            self.send_response(answer.status)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

    def log_message(self, *_: object) -> None:
        """The tests need no log of it."""
