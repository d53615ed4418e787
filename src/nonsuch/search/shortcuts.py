"""`first`, `proofs` and `stamp`: short forms of `nonsuch.solve` with arguments of their own."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from nonsuch.search.arguments import first_question, subject_of, with_stamp_fields
from nonsuch.search.halt import Halt
from nonsuch.search.progress import Progress
from nonsuch.search.proof_series import Series
from nonsuch.search.solver import Solver, Workers, easy_answer
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.questions import Question, Subject
from nonsuch.work.target import Target


def first(
    subject: Puzzle | bytes | str,
    target: Target | None = None,
    *,
    start: int | None = None,
    stop: int | None = None,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Proof | None:
    """The first nonce in [start, stop) whose hash the target admits, or None if no nonce has one.

    `subject` is a `Puzzle`, or a message that becomes the puzzle of `preset`. `hash` replaces its
    function, as with `solve`. `target` defaults to that of the preset, `start` to its first nonce
    (0, but 1 for "peer"), and `stop` to the end of the nonce field.

    `threads` defaults to the processors that this process may use, and never changes the answer.
    The bar of `progress=True` fills with the expected work, `target.work`; a search may need more.

    Raises `LocalError` for a range that does not fit the nonce field.

    >>> nonsuch.first("hello", nonsuch.Target.from_zero_digits(4)).nonce
    60067
    """
    question = first_question(subject_of(subject, preset, hash), target, start, stop)
    return first_proof(question, threads, progress)


def proofs(
    subject: Puzzle | bytes | str,
    target: Target | None = None,
    *,
    start: int | None = None,
    stop: int | None = None,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    threads: int | None = None,
) -> Iterator[Proof]:
    """All proofs in [start, stop), in ascending order of their nonces; the arguments of `first`.

    It searches only while the caller waits for the next proof, so a loop may end at any time.

    >>> target = nonsuch.Target.from_zero_digits(2)
    >>> [proof.nonce for proof in nonsuch.proofs("hello", target, stop=2000)]
    [227, 1216, 1377]
    """
    question = first_question(subject_of(subject, preset, hash), target, start, stop)
    return Solver(Series(question), Workers(threads)).proofs()


def stamp(
    resource: str,
    zero_bits: int | None = None,
    *,
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> str:
    """A new Hashcash stamp for a resource, such as a mail address, with 20 or `zero_bits` bits.

    `resource` may also be a stamp without a counter, such as `1:22::anna@example.org:a=1::`; an
    empty date and an empty random field are filled in. Raises `LocalError` for an invalid one.

    >>> version, bits, date, resource, *rest = nonsuch.stamp("anna@example.org", 12).split(":")
    >>> bits, resource
    ('12', 'anna@example.org')
    """
    subject = with_stamp_fields(Subject.of(resource, "hashcash"))
    target = None if zero_bits is None else Target.from_zero_bits(zero_bits)
    proof = first_proof(first_question(subject, target, None, None), threads, progress)
    assert proof is not None, "a search of 2**64 nonces does not end without one"
    return proof.puzzle.preimage(proof.nonce).decode()


def first_proof(
    question: Question,
    threads: int | None,
    progress: Callable[[Progress], None] | bool | None,
    halt: Halt | None = None,
) -> Proof | None:
    """The answer to a question; None if its range has none, or if `halt` was set."""
    answers = easy_answer(question, threads) if progress is None and halt is None else None
    if answers is None:
        answers = Solver(Series(question, 1), Workers(threads), Halt(halt)).all_proofs(progress)
    return answers[0] if answers else None
