"""The verdicts that samples and notebooks print: each of them can also be a no."""

import itertools
import json
import runpy
import time
from hashlib import sha256

import pytest

from tests.manual.test_readme import ROOT


def nonce_for(challenge, *, has_work=True):
    """The first nonce whose hash begins with eight zero bits, or the first whose hash does not."""
    digests = (sha256(f"{challenge}{nonce}".encode()).digest() for nonce in itertools.count())
    return next(nonce for nonce, digest in enumerate(digests) if (digest[0] == 0) == has_work)


def test_the_form_refuses_a_proof_for_each_of_its_reasons(monkeypatch):
    script = runpy.run_path(str(ROOT / "src" / "nonsuch" / "samples" / "form.py"))
    form, other = script["Form"](zero_bits=8), script["Form"](zero_bits=8)
    with monkeypatch.context() as long_ago:
        long_ago.setattr(time, "time", lambda: 1e9)
        expired = form.challenge()
    challenge = form.challenge()
    assert not form.accepts(challenge, nonce_for(challenge, has_work=False))
    assert form.accepts(challenge, nonce_for(challenge))
    for each in (challenge, expired, other.challenge()):
        assert not form.accepts(each, nonce_for(each))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "exercise", "answer", "claim"),
    [
        ("1-chain", 2, "is_valid = lambda _: False", "the honest chain is valid"),
        ("1-chain", 3, "forge = lambda *_: changed", "all blocks have work"),
        ("1-chain", 3, "forge = lambda *_: mined_again", "all links are right"),
        ("2-forks", 4, "minutes = 10", "one minute less is too short"),
    ],
)
def test_a_wrong_answer_fails_a_check_that_the_empty_cell_passes(
    capsys, name, exercise, answer, claim
):
    """`test_site.py` tries the empty cells and the right answers."""
    cells = json.loads((ROOT / "examples" / "notebooks" / f"{name}.ipynb").read_bytes())["cells"]
    lesson = [each for each in cells if each["cell_type"] == "code" and not each["metadata"]]
    checks = [each for each in cells if "check" in each["metadata"].get("tags", ())]
    variables = {"__name__": __name__}
    for cell in (*lesson, {"source": answer}, checks[exercise - 1]):
        exec("".join(cell["source"]), variables)
    assert f"not yet: {claim}" in capsys.readouterr().out
