"""A warning is given once, also if two threads meet its cause together."""

import logging
import threading

from nonsuch.search.segments import warn_of_slow_way


def test_a_warning_is_not_repeated_while_another_thread_logs_it(caplog, monkeypatch):
    second = threading.Thread(target=warn_of_slow_way, args=["two threads"])

    def let_the_second_overtake(_record):
        if threading.current_thread() is not second:
            second.start()
            second.join()
        return True

    log = logging.getLogger(warn_of_slow_way.__module__)
    monkeypatch.setattr(log, "filters", [let_the_second_overtake])
    warn_of_slow_way("two threads")
    assert second.ident is not None
    assert caplog.text.count("two threads") == 1
