"""The thread in which a client checks answers and runs callbacks.

An executor would refuse work after the end of the main thread, while other threads still submit.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from queue import SimpleQueue

IDLE_SECONDS = 0.05
"""How long the thread waits for further work. The end of a program may take this much longer."""

THREAD_NAME = "nonsuch-answers"


class AnswerThread:
    """Runs functions in order. Python's exit waits for those from before the main thread's end."""

    def __init__(self) -> None:
        self.thread: threading.Thread | None = None
        self._calls = SimpleQueue[Callable[[], object]]()
        self._lock = threading.Lock()

    def run(self, call: Callable[[], object]) -> None:
        """Call it soon; here and now if the system starts no thread."""
        is_late = not threading.main_thread().is_alive()
        with contextlib.suppress(RuntimeError), self._lock:
            if self.thread is None or self.thread.daemon != is_late:
                self._calls = calls = SimpleQueue[Callable[[], object]]()
                thread = threading.Thread(None, self._work, THREAD_NAME, [calls], daemon=is_late)
                thread.start()
                self.thread = thread
            self._calls.put(call)
            return
        call()

    def _work(self, calls: SimpleQueue[Callable[[], object]]) -> None:
        while True:
            # What a callback raises must not leave the other jobs without their answers.
            with contextlib.suppress(BaseException):
                while True:
                    calls.get(timeout=IDLE_SECONDS)()
            with self._lock:
                if calls.empty():
                    if calls is self._calls:
                        self.thread = None
                    return


def call_back[T](callback: Callable[[T], object], job: T) -> None:
    """In this thread, `sys.exit` must not skip the job's other callbacks: `await` needs one."""
    is_ours = threading.current_thread().name == THREAD_NAME
    with contextlib.suppress(SystemExit) if is_ours else contextlib.nullcontext():
        callback(job)
