"""What psutil tells on a Mac."""

import time

FRESH_ANSWERS = 2
"""In each second. XNU chooses a number from 2 to 10."""


def change(psutil):
    no_list_of_sockets(psutil)
    old_processor_times(psutil)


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
