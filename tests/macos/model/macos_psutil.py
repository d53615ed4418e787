"""What psutil tells on a Mac."""

import os
import time

FRESH_ANSWERS = 2
"""In each second. XNU chooses a number from 2 to 10."""


def change(psutil):
    no_list_of_sockets(psutil)
    old_processor_times(psutil)
    short_mapped_addresses(psutil)
    failing_variables(psutil)


def no_list_of_sockets(psutil):
    """Only root may list the sockets of all processes (psutil's page, `net_connections`)."""

    def denied(kind="inet"):
        raise psutil.AccessDenied

    psutil.net_connections = denied


def old_processor_times(psutil):
    """A program that asks often gets the last answer again.

    From `rate_limit_host_statistics` in XNU's `osfmk/kern/host.c`.
    """
    real, answers, began = psutil.cpu_times, [], time.monotonic()

    def cpu_times(percpu=False):
        nonlocal answers, began
        if percpu:
            return real(percpu)
        if time.monotonic() > began + 1:
            answers, began = [real()], time.monotonic()
        elif len(answers) < FRESH_ANSWERS:
            answers.append(real())
        return answers[-1]

    psutil.cpu_times = cpu_times


def short_mapped_addresses(psutil):
    """A socket at ::ffff:127.0.0.1 is shown at ::127.0.0.1 (`tcp6_usr_bind`, `socket_info.c`)."""
    real = psutil.Process.net_connections

    def shown(each):
        if not isinstance(each.laddr, tuple) or not each.laddr:
            return each
        return each._replace(laddr=each.laddr._replace(ip=each.laddr.ip.replace("::ffff:", "::")))

    psutil.Process.net_connections = lambda self, kind="inet": list(map(shown, real(self, kind)))


def failing_variables(psutil):
    """`environ` can raise SystemError. Here it does so for the first process, and the parent."""
    real = psutil.Process.environ

    def environ(self):
        if self.pid in (1, os.getppid()):
            raise SystemError("proc_environ returned a result with an exception set")
        return real(self)

    psutil.Process.environ = environ
