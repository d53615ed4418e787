"""Each question on each way: Python, `solve`, `submit`, `verify` and a dashboard.

The answers come from a plain loop that uses nothing of the package. Pool and miner are real.
"""

import asyncio
import contextlib
import dataclasses
import functools
import hashlib
import itertools
import json
import random
import struct

import pytest

import nonsuch
from nonsuch import Puzzle, Target
from tests.cli.conftest import run_here
from tests.processes.conftest import Network
from tests.processes.test_dashboards import Browser, done_job

FUNCTIONS = {
    None: lambda data: hashlib.sha256(data).hexdigest(),
    "MD5": lambda data: hashlib.md5(data).hexdigest(),
    "sha1": lambda data: hashlib.sha1(data).hexdigest(),
    "sha512": lambda data: hashlib.sha512(data).hexdigest(),
    "blake2b:size=8": lambda data: hashlib.blake2b(data, digest_size=8).hexdigest(),
    "scrypt:n=2**1": lambda data: hashlib.scrypt(data, salt=data, n=2, r=1, p=1, dklen=32).hex(),
}
WORDS = ["".join(each) for each in itertools.product("abcXYZ012", repeat=4)]
FORMS = "", ":06d", ":x", ":08x", ":08X", ":[a-cX-Z0-2]{4}"
SUBJECTS = "plain", "liteminer", "race", "peer", "bitcoin", *FORMS
GOALS = "lowest", "zeros", "zero-bits", "target", "bits", "begins", "ends", "least", "equals"

SAME_KEYS = "nonce nonce_text hash goal target preset preimage range found stopped verified text"


class Case:
    """A question in the terms of each way, and its right answers."""

    def __init__(self, kind, goal):
        rng = self.rng = random.Random(f"{kind} {goal}")
        self.function = rng.choice(list(FUNCTIONS))
        self.start, self.upto = rng.choice([None, rng.randrange(1, 200)]), rng.randrange(200, 1200)
        self._choose_subject(kind)
        nonces = range(self.start or int(kind == "peer"), self.upto + 1)
        self.hashes = {n: self._hash(kind, n) for n in nonces}
        self.options += ["--hash", self.function] if self.function else []
        self.ends = ["--upto", str(self.upto), *(["--start", str(self.start)] * bool(self.start))]
        self.named["hash"], self.target = self.function, None
        if goal == "lowest":
            self.right = [min(nonces, key=self.hashes.get)]
        else:
            admits = self._choose_goal(goal)
            self.right = [nonce for nonce, digits in self.hashes.items() if admits(digits)]

    def _hash(self, kind, nonce):
        function = FUNCTIONS[self.function]
        if kind != "bitcoin":
            return function(self.text(nonce).encode())
        header = self.header + nonce.to_bytes(4, "little")
        digits = function(header if self.function else hashlib.sha256(header).digest())
        return bytes.fromhex(digits)[::-1].hex()

    def _block(self):
        """The JSON of a node for a random header."""
        previous, root = self.rng.randbytes(32), self.rng.randbytes(32)
        self.header = struct.pack("<I32s32sII", 2, previous[::-1], root[::-1], 9, 0x207FFFFF)
        hashes = {"previousblockhash": previous.hex(), "merkleroot": root.hex()}
        return json.dumps({"version": 2, **hashes, "time": 9, "bits": "207fffff"})

    def _choose_subject(self, kind):
        before, after = ("".join(self.rng.choices("ab é€", k=self.rng.randrange(50))) for _ in "12")
        self.typed = str
        if kind in FORMS:
            template = f"{before}{{nonce{kind}}}{after}"
            self.options, self.named = ["--template", template], {}
            self.subject = self.puzzle = Puzzle.from_template(template)
            written = WORDS.__getitem__ if "[" in kind else f"{{{kind}}}".format
            self.text = lambda nonce: before + written(nonce) + after
            self.typed = hex if kind.endswith(("x", "X")) else written
            return
        self.subject = {"peer": "117", "bitcoin": self._block()}.get(kind, before)
        self.options, self.named = [self.subject, "--preset", kind], {"preset": kind}
        self.puzzle = nonsuch.PRESETS[kind].build(self.subject.encode())
        gap = " " * (kind == "liteminer")
        self.text = lambda n: f"{n * n - 117 * 117}" if kind == "peer" else f"{before}{gap}{n}"

    def _choose_goal(self, goal):
        some = self.rng.choice(list(self.hashes.values()))
        part, high = some[: self.rng.randint(1, 3)], "fc".ljust(len(some), "0")
        typed, value, admits = {
            "zeros": ("2", Target.from_zero_digits(2), lambda each: each < "01"),
            "zero-bits": ("5", Target.from_zero_bits(5), lambda each: each < "08"),
            "target": (str(3 * 2**248), Target(3 * 2**248), lambda each: each < "03"),
            "bits": ("537133056", Target.from_bits(0x20040000), lambda each: each < "04"),
            "begins": (part, part, lambda each: each.startswith(part)),
            "ends": (part, part, lambda each: each.endswith(part)),
            "least": (f"0x{high}", int(high, 16), lambda each: each >= high),
            "equals": (some, some, lambda each: each == some),
        }[goal]
        self.options += [f"--{goal}", typed]
        self.target = value
        if not isinstance(value, Target):
            puzzle = dataclasses.replace(self.puzzle, hash=self.function or self.puzzle.hash)
            (self.subject, self.target), self.named = getattr(puzzle, goal)(value), {}
        return admits

    def report(self, *words):
        done = run_here(*words, *self.options, "--json")
        assert done.code in (0, 1), done.errors
        return done.code, json.loads(done.output)


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with contextlib.closing(Network(tmp_path_factory.mktemp("pool"))) as network:
        pool = network.pool("--dashboard", "0", "--control")
        network.miner()
        pool.wait_for("miner joined")
        yield network.address, pool


@pytest.mark.parametrize(
    ("kind", "goal"),
    [each for each in itertools.product(SUBJECTS, GOALS) if each != ("liteminer", "equals")],
)
def test_all_ways_give_the_answer_of_a_plain_loop(kind, goal, running):
    case, (pool, _) = Case(kind, goal), running
    right = case.right[0] if case.right else None
    for proof in answers_of_python(case, pool):
        assert (proof and proof.nonce, proof and proof.hexdigest) == (right, case.hashes.get(right))

    code, here = case.report("solve", *case.ends)
    assert (code, here["found"]) == (right is None, right is not None)
    for words in (("solve", "--pool", pool), ("submit", pool)):
        other_code, there = case.report(*words, *case.ends)
        assert (other_code, here.keys() - there.keys() - {"characters"}) == (code, set())
        if right is not None:
            assert (there["nonce"], there["hash"]) == (right, case.hashes[right])
            assert all(here.get(key) == there.get(key) for key in SAME_KEYS.split())

    if case.target is not None:
        check_verdicts(case)
        check_series(case, pool)


def answers_of_python(case, pool):
    subject, target, named = case.subject, case.target, case.named
    yield nonsuch.submit(pool, subject, target, start=case.start, upto=case.upto, **named)
    goal = nonsuch.Lowest() if target is None else nonsuch.First(target)
    yield nonsuch.search(subject, range(min(case.hashes), case.upto + 1), goal, **named).proof
    if target is not None:
        named = {**named, "start": case.start, "stop": case.upto + 1}
        yield nonsuch.first(subject, target, **named)
        yield asyncio.run(nonsuch.first_async(subject, target, **named))
    elif case.start is None:
        yield nonsuch.solve(subject, case.upto, **named)
        yield asyncio.run(nonsuch.solve_async(subject, case.upto, **named))


def check_verdicts(case):
    for nonce in (*case.right[:1], case.rng.choice(list(case.hashes))):
        code, report = case.report("verify", "--nonce", case.typed(nonce))
        assert (code, report["hash"]) == (nonce not in case.right, case.hashes[nonce])


def check_series(case, pool):
    asked, named = (case.subject, case.target), {**case.named, "start": case.start}
    here = nonsuch.proofs(*asked, stop=case.upto + 1, **named)
    assert [proof.nonce for proof in here] == case.right
    there = itertools.islice(nonsuch.submit_proofs(pool, *asked, upto=case.upto, **named), 2)
    assert [proof.nonce for proof in there] == case.right[:2]
    for words, count in ((("solve",), 20), (("submit", pool), 3)):
        code, report = case.report(*words, *case.ends, "--count", str(count))
        assert [each["nonce"] for each in report["proofs"]] == case.right[:count]
        assert code == (len(case.right) < count)


def test_all_ways_know_the_first_nonce_and_the_target_of_a_preset(running):
    """Nonce 0 has two zero digits too, but the peers count from 1."""
    pool, _ = running
    proofs = (
        nonsuch.first("117", preset="peer"),
        nonsuch.first(nonsuch.presets.peer(117), Target.from_zero_digits(2)),
        next(nonsuch.proofs("117", preset="peer")),
        nonsuch.submit(pool, "117", preset="peer"),
    )
    assert {proof.nonce for proof in proofs} == {269}
    for words in (("solve",), ("submit", pool)):
        assert run_here(*words, "117", "--preset", "peer").facts["nonce"] == "269"
    assert run_here("verify", "117", "--preset", "peer", "--nonce", "269").code == 0
    assert run_here("verify", "117", "--preset", "peer", "--nonce", "0").code == 1


@pytest.mark.parametrize("seed", range(5))
def test_a_dashboard_gives_the_answer_of_a_plain_loop(seed, running):
    """Its form asks only for the lowest hash of a plain message."""
    rng = random.Random(seed)
    message, upto = "m" + "".join(rng.choices("ab{}é€", k=9)), rng.randrange(2000)
    right = min(range(upto + 1), key=lambda n: FUNCTIONS[None](f"{message}{n}".encode()))
    with contextlib.closing(Browser(running[1])) as browser:
        browser.post("jobs", {"message": message, "upto": upto})
        job = functools.partial(done_job, message=message)
        assert job(browser.until(job))["nonce"] == right == nonsuch.solve(message, upto).nonce
