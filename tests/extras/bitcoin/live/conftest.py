"""The event loops and the patience of the other tests with sockets."""

from tests.live.conftest import _patient, pytest_asyncio_loop_factories

__all__ = ["_patient", "pytest_asyncio_loop_factories"]
