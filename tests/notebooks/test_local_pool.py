"""A `LocalPool` in a real kernel of Jupyter."""

import nonsuch
from tests.helpers import controls

WAIT_FOR_EVER = """
job = pool.submit("never", upto=2**60)
job.result(progress=lambda _: print("waiting", flush=True))
"""

NUMBERS = "print(pool.pid, *(miner.pid for miner in pool.miners))"


def test_a_pool_is_a_table_and_outlives_the_interrupt_of_a_cell(kernel):
    shown = kernel.run("import nonsuch\npool = nonsuch.LocalPool(miners=2)\npool").shown
    try:
        assert "<table" in shown["text/html"]
        assert "miner-2" in shown["text/html"]
        assert shown["text/plain"].endswith(", 2 of 2 miners running>")
        numbers = kernel.run(NUMBERS).stdout

        stopped = kernel.run(WAIT_FOR_EVER, interrupt_at="waiting", may_fail=True)
        assert stopped.error == "KeyboardInterrupt", stopped.traceback
        answer = kernel.run("job.cancel()\n(await pool.submit('hello', upto=999)).nonce")
        assert answer.shown["text/plain"] == str(nonsuch.solve("hello", 999).nonce)
        assert kernel.run(NUMBERS).stdout == numbers
    finally:
        kernel.run("pool.close()")
    assert controls.living([int(number) for number in numbers.split()]) == set()
