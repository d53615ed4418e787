"""A form that asks for a proof of work, and what the proof costs visitors and abusers.

    ./form.py            measure this machine
    ./form.py --serve    then keep the form open, for a visitor with a real browser

The form runs on this machine, and only its own challenges are solved.
"""

import argparse
import contextlib
import hashlib
import hmac
import itertools
import secrets
import threading
import time
import timeit
from collections.abc import Callable, Iterator
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer

import nonsuch
from nonsuch import LocalError, Puzzle, Target
from nonsuch.search.gpus import gpus_of
from nonsuch.search.machine import default_threads
from nonsuch.search.measure import Case, hashlib_rate, search_rate

HOST = "127.0.0.1"
VALID_SECONDS = 600
BODY_BYTES_MAX = 1_000
ZERO_BITS_MAX = 24
"""The visitor with a loop then needs about ten seconds."""

SCRYPT = {"n": 2**14, "r": 8, "p": 1}
"""Each try fills 16 MiB of memory, and reads it in an order that cannot be foreseen."""

PAGE = """<!doctype html><html lang="en"><title>Guest book</title>
<meta name="viewport" content="width=device-width"><h1>Guest book</h1>
<form><label>Your greeting <input value="Hello"></label> <button>Send</button></form>
<p role="status"></p>
<script>
const status = document.querySelector("p");
document.forms[0].onsubmit = async (event) => {
  event.preventDefault();
  status.textContent = "Searching…";
  const challenge = await (await fetch("challenge")).text();
  const began = performance.now(), encoder = new TextEncoder();
  let nonce = 0;
  for (;; nonce++) {
    const hash = await crypto.subtle.digest("SHA-256", encoder.encode(challenge + nonce));
    if (Math.clz32(new DataView(hash).getUint32(0)) >= ZERO_BITS) break;
  }
  const seconds = (performance.now() - began) / 1000;
  const answer = await fetch("send", { method: "POST", body: `${challenge} ${nonce}` });
  status.textContent = `${await answer.text()} after ${(nonce + 1).toLocaleString("en")} hashes` +
    ` in ${seconds.toFixed(2)} s: ${Math.round((nonce + 1) / seconds).toLocaleString("en")} per s`;
};
</script>"""


class Form:
    """The server's side: it makes challenges, and accepts each of them once."""

    def __init__(self, zero_bits: int) -> None:
        self.target = Target.from_zero_bits(zero_bits)
        self._secret = secrets.token_bytes(32)
        self._used: dict[str, float] = {}

    def challenge(self) -> str:
        """A new text. It is signed, so the server need not remember it."""
        text = f"{int(time.time()) + VALID_SECONDS}.{secrets.token_hex(4)}"
        return f"{text}.{self._signature(text)}:"

    def accepts(self, challenge: str, nonce: int) -> bool:
        text, _, signature = challenge.rpartition(".")
        if not hmac.compare_digest(signature.encode(), f"{self._signature(text)}:".encode()):
            return False
        now, expires = time.time(), int(text.partition(".")[0])
        if expires < now or challenge in self._used:
            return False
        if not Puzzle(challenge).prove(nonce).verify(self.target):
            return False
        self._used = {challenge: end for challenge, end in self._used.items() if end >= now}
        self._used[challenge] = expires
        return True

    def _signature(self, text: str) -> str:
        return hmac.new(self._secret, text.encode(), "sha256").hexdigest()[:20]


@contextlib.contextmanager
def served(form: Form) -> Iterator[int]:
    """Serve the form in a thread. Gives its port."""

    class Handler(BaseHTTPRequestHandler):
        timeout = 2  # Browsers open connections that they may never use.

        def do_GET(self) -> None:
            page = PAGE.replace("ZERO_BITS", str(form.target.zero_bits))
            self.answer(200, form.challenge() if self.path == "/challenge" else page)

        def do_POST(self) -> None:
            is_accepted = False
            with contextlib.suppress(ValueError):  # Not a number, or not a nonce.
                size = min(abs(int(self.headers.get("Content-Length", ""))), BODY_BYTES_MAX)
                challenge, nonce = self.rfile.read(size).decode().split()
                is_accepted = form.accepts(challenge, int(nonce))
            self.answer(*((200, "Accepted") if is_accepted else (403, "Refused")))

        def answer(self, status: int, text: str) -> None:
            self.send_response(status)
            self.send_header("Content-Type", "text/html; charset=utf-8")
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, *_: object) -> None:
            """The table is all that this program prints."""

    with HTTPServer((HOST, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def ask(port: int, path: str, body: str | None = None) -> str:
    """The form's answer to one request."""
    with contextlib.closing(HTTPConnection(HOST, port)) as connection:
        connection.request("GET" if body is None else "POST", path, body)
        return connection.getresponse().read().decode()


def with_a_loop(challenge: str, target: Target) -> int:
    """What a visitor's simple script does: one hash after the other."""
    hashes = (hashlib.sha256(f"{challenge}{n}".encode()).digest() for n in itertools.count())
    return next(n for n, digest in enumerate(hashes) if int.from_bytes(digest) <= target.value)


def with_nonsuch(challenge: str, target: Target) -> int:
    """Find the same nonce as an abuser does, with generated code."""
    proof = nonsuch.first(challenge, target)
    assert proof is not None, "the range has 2**64 nonces"
    return proof.nonce


def try_the_form(port: int, target: Target) -> None:
    """Send the form as a visitor, as an abuser, and without new work."""
    challenge = ask(port, "/challenge")
    visitor = f"{challenge} {with_a_loop(challenge, target)}"
    challenge = ask(port, "/challenge")
    abuser = f"{challenge} {with_nonsuch(challenge, target)}"
    own = f"easy.text: {with_nonsuch('easy.text:', target)}"
    for who, body in (
        ("a visitor's proof", visitor),
        ("an abuser's proof", abuser),
        ("the same proof again", abuser),
        ("a proof of its own text", own),
    ):
        print(f"{who:28}{ask(port, '/send', body)}")


def scrypt_loop_rate(challenge: str, seconds: float) -> float:
    """Tries per second of the visitor's loop."""
    tries, began = 0, time.perf_counter()
    while not tries or time.perf_counter() < began + seconds:
        text = f"{challenge}{tries}".encode()
        hashlib.scrypt(text, salt=text, dklen=32, **SCRYPT)
        tries += 1
    return tries / (time.perf_counter() - began)


def table(title: str, tries: float, rates: dict[str, float], check: float, price: float) -> None:
    """Print what a form costs. Times are averages: tries per form, divided by the measured rate."""
    visitor = next(iter(rates.values()))
    print(f"\n{title}: {tries:,.0f} tries per form; the server checks one in {check * 1e3:.3f} ms")
    print(f"{'':28}{'tries per s':>14}{'s per form':>12}{'advantage':>11}{'per million forms':>19}")
    for who, rate in rates.items():
        cost = f"${tries / rate * 1e6 / 3600 * price:,.2f}"
        print(f"{who:28}{rate:14,.0f}{tries / rate:12.4f}{rate / visitor:10,.1f}x{cost:>19}")


def seconds_of(work: Callable[[], object], count: int) -> float:
    """The average time of one call."""
    return timeit.timeit(work, number=count) / count


def compare(form: Form, seconds: float, device: str, price: float) -> None:
    """Measure SHA-256, and then scrypt with as much work for the visitor."""
    case, threads = Case(Puzzle(form.challenge()), 10**8), default_threads()
    everything = f"abuser, {threads} processor{'s' * (threads > 1)}"
    rates = {"visitor, a simple loop": hashlib_rate(case, seconds)}
    rates["abuser, one processor"] = search_rate(case, seconds)
    rates[everything] = search_rate(case, seconds, threads)
    no_gpu = ""
    try:
        gpus_of(device).load(None)
        rates["abuser, GPU"] = search_rate(case, seconds, 0, gpus_of(device))
    except LocalError as reason:
        no_gpu = f"No GPU was measured: {reason}"
    check = seconds_of(lambda: case.puzzle.prove(1).verify(form.target), 1_000)
    table("SHA-256", form.target.work, rates, check, price)
    if no_gpu:
        print(no_gpu)
    if not hasattr(hashlib, "scrypt"):
        print("\nThis Python has no scrypt.")
        return
    wait = form.target.work / rates["visitor, a simple loop"]
    challenge = form.challenge()
    puzzle = Puzzle(challenge, hash="scrypt:n={n},r={r},p={p}".format_map(SCRYPT))
    visitor = scrypt_loop_rate(challenge, seconds)
    rates, tries = {"visitor, a simple loop": visitor}, max(1, round(seconds * visitor))
    rates[everything] = search_rate(Case(puzzle, 0), seconds, threads)
    check = seconds_of(lambda: puzzle.prove(1), min(tries, 5))
    table("scrypt, 16 MiB", max(1, round(wait * visitor)), rates, check, price)


def main() -> None:
    """Try the form, and print what it costs."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    bits = range(ZERO_BITS_MAX + 1)
    add = parser.add_argument
    add("--zero-bits", type=int, choices=bits, default=18, metavar="N", help="difficulty (18)")
    add("--price", type=float, default=0.10, help="dollars for an hour of this machine (0.10)")
    add("--seconds", type=float, default=1.0, help="length of each measurement (1)")
    add("--device", default="", help="GPU: name or number from `nonsuch info`")
    add("--serve", action="store_true", help="keep the form open for a browser")
    options = parser.parse_args()
    if not options.seconds > 0:
        parser.error(f"--seconds must be above 0, not {options.seconds}")
    form = Form(options.zero_bits)
    with served(form) as port:
        try_the_form(port, form.target)
        compare(form, options.seconds, options.device, options.price)
        if options.serve:
            print(f"\nOpen http://{HOST}:{port}/ in a browser. Ctrl-C stops the form.", flush=True)
            while True:
                time.sleep(60)  # On Windows, Ctrl-C ends a sleep, but not the wait for a thread.


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
