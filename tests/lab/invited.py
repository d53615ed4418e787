"""The plug-in of `dev.py test --invite`: the tests of the pool, as its users run it.

Each pool of the fixture `network` runs with `--invite` on one machine of a lab. The test process
moves to a second machine, so its clients, miners and relays are guests with the invitation.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from unittest import mock

import pytest

from nonsuch.live.pool_credentials import PoolCredentials
from nonsuch.protocols.tokens import key_of
from nonsuch.support.text.addresses import HostPort
from nonsuch.support.text.invitations import PoolInvitation
from tests.helpers.needs import lacks
from tests.lab.machines import Lab, Machine, why_unavailable
from tests.processes import conftest
from tests.processes.conftest import Network, Process

OWN_ACCESS = frozenset(
    ("--host", "--liteminer", "--metrics", "--tls-cert", "--token-file", "NONSUCH_TOKEN")
)
"""A pool with one of these has other secrets or addresses than those of the invitation."""


class InvitingNetwork(Network):
    """Its pool runs on the machine `owner`."""

    def __init__(self, owner: Machine, folder: Path) -> None:
        super().__init__(folder)
        self.host = owner.address
        self._owner = owner
        self._state = {"XDG_STATE_HOME": str(folder / "owner")}

    @property
    def address(self) -> str:
        """The invitation. It is made now if no pool has run yet: miners may come first."""
        with mock.patch.dict(os.environ, self._state):
            own = PoolCredentials(self.port)
        if own.is_missing:
            with own.in_use(renew=False):
                pass
        place = HostPort(self.host, self.port)
        return PoolInvitation(place, own.fingerprint(), key_of(own.token())).text

    def pool(self, *options: str, before: Sequence[str] = (), **variables: str) -> Process:
        """The pool, once it has printed the invitation."""
        if own := OWN_ACCESS.intersection((*options, *variables)):
            pytest.skip(f"its pool has {min(own)}")
        settings = {"namespace": self._owner.namespace, **self._state, **variables}
        pool = super().pool("--invite", *options, before=before, **settings)
        pool.wait_for_complaint("the invitation is in")
        assert (self.address in pool.errors, "warning" in pool.errors) == (True, False)
        pool.complaints.clear()  # A pool without --invite has said nothing yet.
        return pool


@pytest.fixture(scope="session", autouse=True)
def _two_machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    if why := why_unavailable():
        lacks("namespaces", why)
    with pytest.raises(ImportError):  # dev.py hides the extras.
        importlib.import_module("uvloop")
    with contextlib.closing(Lab(tmp_path_factory.mktemp("lab"))) as lab:
        make = functools.partial(InvitingNetwork, lab.machine("owner"))
        with lab.machine("guest").entered(), mock.patch.object(conftest, "Network", make):
            yield
