"""A user with many jobs in a simulated pool: the core of Python's `Client`, and what it hears."""

from __future__ import annotations

from nonsuch.networks.pool.job_tracker import JobTracker, Leave
from nonsuch.networks.pool.messages import Answer, Ended, Hello, Status
from nonsuch.node import LOCAL, Received
from tests.networks.pool.table import submit
from tests.networks.pool.test_fairness import ENDLESS


class User:
    def __init__(self, network, name, *, person=None, token="", wrap=lambda core: core, **patience):
        self.world, self.name = network.world, name
        self.heard, self.status, self.ends = [], {}, {}
        self._asked = set()
        hello = Hello("client", token=token, name=name, person=person or name, takes_clear=True)
        self.core = JobTracker(hello, self.world.new_rng(), **patience)
        self.world.add(name, lambda: wrap(self.core), dials="pool", local=self._hears)
        self.world.run(self.world.seconds + 0.001)

    def _hears(self, message):
        self.heard.append(message)
        if isinstance(message, Status):
            self.status[message.job] = message
        elif isinstance(message, Answer | Ended):
            self._asked.remove(message.job)  # A job ends once, unless it is named again.
            self.ends.setdefault(message.job, message)

    def asks(self, request):
        self._asked.update(
            self.core.attached if request == Leave() else [getattr(request, "job", "")]
        )
        self.world.deliver(self.name, Received(LOCAL, request))

    def submits(self, job, last=ENDLESS, **more):
        self.asks(submit(last, job=job, **more))

    def waits_for(self, *jobs, seconds=60):
        """The last messages of these jobs."""
        assert self.world.run_until(lambda: all(job in self.ends for job in jobs), seconds)
        return [self.ends[job] for job in jobs]

    def of(self, kind):
        return [message for message in self.heard if isinstance(message, kind)]
