"""`pool --invite` dies at each step of making its secrets, and starts again."""

import errno
import itertools
import os
from pathlib import Path
from typing import NamedTuple
from unittest import mock

import click
import pytest

from nonsuch.errors import LocalError
from nonsuch.live.pool_credentials import PoolCredentials
from nonsuch.networks.pool.cli import inviting
from nonsuch.support.text.invitations import read_invitation
from tests.live.disks import on_sync
from tests.live.test_power_cuts import Killed, Machine

pytest.importorskip("cryptography")

pytestmark = pytest.mark.posix  # Windows cannot sync a folder.

PORT = 7270


class Start(NamedTuple):
    """The secrets in the invitation of a pool, and whether it has said that they are new."""

    fingerprint: str
    key: str
    is_announced: bool


def start(state, said=None, *, renew=False):
    """What the command does before it listens. `said` gets its warnings and notes."""
    said = [] if said is None else said
    with (
        mock.patch.dict(os.environ, XDG_STATE_HOME=str(state)),
        mock.patch.multiple(inviting, warn=said.append, note=said.append),
        click.Context(click.Command("pool")),
    ):
        own = PoolCredentials(PORT)
        inviting.prepare_invitation(own, "0.0.0.0", PORT, None, renew=renew)
        return Start(*read_invitation(own.invitation_file)[1:], bool(said))


def start_twice(state):
    """The first start after a death. The second must keep its invitation, and say nothing."""
    first = start(state)
    assert start(state) == first._replace(is_announced=False)
    return first


def assert_kept_or_renewed(old, found):
    is_new = found.fingerprint != old.fingerprint
    assert (found.key != old.key, found.is_announced) == (is_new, is_new)


def test_a_power_cut_at_any_step_of_the_first_start_leaves_a_pool_that_starts(
    tmp_path, monkeypatch
):
    machine = Machine(tmp_path, monkeypatch)
    machine.watch(machine.folder, start_twice)
    during, after = machine.cuts(start, machine.folder)
    assert len(during) > 3
    assert after == {machine.result}


def test_a_power_cut_at_any_step_of_a_renewal_keeps_both_secrets_or_announces_two_new_ones(
    tmp_path, monkeypatch
):
    machine = Machine(tmp_path, monkeypatch)
    old = start(machine.folder)
    machine.watch(machine.folder, start_twice)
    during, after = machine.cuts(lambda: start(machine.folder, renew=True))
    # The renewal has said itself that it is done, before it has saved the new invitation.
    assert after == {machine.result._replace(is_announced=False)}
    assert {old, machine.result} < during
    for found in during - after:
        assert_kept_or_renewed(old, found)


@pytest.mark.parametrize("fault", [Killed(), OSError(errno.ENOSPC, "No space left on device")])
@pytest.mark.parametrize("renew", [False, True])
def test_a_kill_or_a_full_disk_at_any_write_leaves_a_pool_that_starts(tmp_path, fault, renew):
    for step in itertools.count():
        state, said = tmp_path / str(step), []
        old = start(state) if renew else None
        with pytest.MonkeyPatch.context() as patch:
            on_sync(patch, mock.Mock(side_effect=[*[None] * step, fault]))
            try:
                start(state, said, renew=renew)
                break
            except (Killed, LocalError):
                pass
        found = start_twice(state)
        if old is not None:
            assert_kept_or_renewed(old, found._replace(is_announced=found[2] or bool(said)))
    assert step > 5


def test_a_pool_starts_if_an_earlier_release_has_died_after_its_first_token(tmp_path):
    (folder := tmp_path / "nonsuch").mkdir()
    Path(folder, f"pool-{PORT}.token").write_text("never in an invitation\n")
    assert start_twice(tmp_path).is_announced


def test_a_pool_warns_if_an_earlier_release_has_died_after_the_token_of_a_renewal(tmp_path):
    old = start(tmp_path)
    Path(tmp_path, "nonsuch", f"pool-{PORT}.token").write_text("the new token\n")
    found = start_twice(tmp_path)
    assert (found.key != old.key, found.is_announced) == (True, True)
