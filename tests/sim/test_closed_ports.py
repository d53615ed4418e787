"""A simulated core closes its port, and opens it again."""

from nonsuch.node import Connected, Dial, Listen, Send
from tests.sim.puppets import order, pair, puppet


def test_a_closed_port_refuses_calls_and_open_connections_stay() -> None:
    world = pair()
    order(world, "a", Listen(is_open=False))
    order(world, "b", Dial(), Send(1, "meanwhile"))
    world.run(until=2)
    assert [each.why for each in puppet(world, "b").ends()] == [
        "cannot reach a: connection refused"
    ]
    assert puppet(world, "a").messages == ["meanwhile"]
    order(world, "a", Listen(is_open=True))
    order(world, "b", Dial())
    world.run(until=3)
    assert puppet(world, "a").events[-1] == Connected(2, "b")
