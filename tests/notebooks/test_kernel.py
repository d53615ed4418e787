"""The package in a real kernel of Jupyter."""

SEARCH_FOR_EVER = """
import nonsuch
nonsuch.solve("never", upto=2**60, progress=lambda _: print("searching", flush=True))
"""


def test_an_interrupt_ends_a_search_and_the_next_cell_can_search(kernel):
    stopped = kernel.run(SEARCH_FOR_EVER, interrupt_at="searching", may_fail=True)
    assert stopped.error == "KeyboardInterrupt", stopped.traceback
    assert kernel.run("nonsuch.solve('hello', upto=0).nonce").shown["text/plain"] == "0"
