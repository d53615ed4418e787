"""The lecturer's link to the page of a contest."""

from __future__ import annotations

from nonsuch.extras.contest.cli.dashboard import lasting_token


def test_the_lecturers_link_stays_the_same_after_a_restart(tmp_path):
    token = lasting_token("0.0.0.0", tmp_path)
    assert len(token) == 16
    assert lasting_token("0.0.0.0", tmp_path) == token
    assert lasting_token("0.0.0.0", None) not in ("", token)
    assert lasting_token("127.0.0.1", tmp_path) == token
