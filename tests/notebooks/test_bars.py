"""`progress=True`, and calls that wait, in a real kernel."""

from nonsuch.support.text.progress_bars import CELL_BARS_MAX
from tests.helpers.ports import free_port

BEGIN = "import asyncio, nonsuch; NEVER = nonsuch.Target.from_zero_bits(60)"


def test_a_bar_is_one_output_that_ends_with_its_last_state(kernel):
    kernel.run(BEGIN)
    cell = "nonsuch.first('a', NEVER, progress=True)"
    stopped = kernel.run(cell, interrupt_at="left on average", may_fail=True)
    assert (stopped.error, stopped.added, stopped.stderr) == ("KeyboardInterrupt", 1, "")
    assert stopped.shown["text/plain"].startswith("stopped · 0% of the expected work · ")
    assert 'value="0.000"' in stopped.shown["text/html"], "a bar without a value moves for ever"

    kernel.run("def broken(text): return b'x' * 32 if text != b'a7' else 1 / 0")
    failed = kernel.run("nonsuch.solve('a', 9, hash=broken, progress=True)", may_fail=True)
    assert (failed.added, failed.shown["text/plain"]) == (1, "failed")


def test_a_loop_of_short_calls_does_not_fill_the_notebook(kernel):
    kernel.run(BEGIN)
    loop = kernel.run("for _ in range(100): nonsuch.solve('a', 9, progress=True)")
    assert CELL_BARS_MAX <= loop.added < 50
    assert loop.shown["text/plain"].startswith("done · 100% · 10 hashes in ")
    assert kernel.run("nonsuch.solve('a', 9, progress=True);").added == 1


def test_an_interrupt_ends_an_awaited_search(kernel):
    kernel.run(BEGIN)
    cell = "await nonsuch.first_async('a', NEVER, progress=True)"
    stopped = kernel.run(cell, interrupt_at="left on average", may_fail=True)
    assert (stopped.error, stopped.added) == ("CancelledError", 1)
    assert stopped.shown["text/plain"].startswith("stopped · ")


def test_a_node_runs_in_a_cell_until_it_is_interrupted_and_then_frees_its_port(kernel):
    cell = f"""
from nonsuch.live.driver import Node
from nonsuch.live.run import run
from nonsuch.live.udp import Datagrams
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.wire import GossipWire
port = Datagrams("127.0.0.1", {free_port()}, (), GossipWire)
run(lambda: Node(Miner(GossipSettings(name="a")), datagrams=port, ready=lambda _: print("ready")))
"""
    for _ in range(2):
        assert kernel.run(cell, interrupt_at="ready", may_fail=True).error == "KeyboardInterrupt"
