"""What some tests need of the machine, such as a browser, a GPU or network namespaces.

Where it is missing, these tests are skipped. `.ci/run` lists what must be there in the variable
`NONSUCH_TESTS_NEED`: then they fail.
"""

import os
import socket
from typing import NoReturn

import pytest


def _has_ipv6() -> bool:
    """In a container, the system may have IPv6 while the loopback has no address for it."""
    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as probe:
            probe.bind(("::1", 0))
    except OSError:
        return False
    return socket.has_dualstack_ipv6()


IPV6 = pytest.mark.skipif(not _has_ipv6(), reason="there is no IPv6 here")


def lacks(need: str, reason: str) -> NoReturn:
    """Skip a test, or let it fail if this run needs what is missing."""
    if need in os.environ.get("NONSUCH_TESTS_NEED", "").split():
        pytest.fail(f"{reason}; this run needs: {need}", pytrace=False)
    pytest.skip(reason)
