"""The roles `agent` and `coordinator`: each usual mistake is named, and nothing else is."""

import asyncio

from nonsuch import Target
from tests.checking.checks import CROWD, NONSUCH, all_checked, assert_named, checked, python, told
from tests.ports import free_port

EASY = Target.from_zero_bits(8)

AGENTS = {
    **dict.fromkeys(("right", "slow", "rolls-time", "answers-twice", "two-links")),
    "absent": ("wrong", "answers", "does not connect to port"),
    "nonce-only": ("wrong", "answers", "only a nonce"),
    "hex": ("wrong", "answers", "sends hex digits"),
    "line": ("wrong", "answers", "has sent 109 bytes"),
    "changes-root": ("wrong", "answers", "in these fields: Merkle root."),
    "answers-once": ("wrong", "answers", "stops answering"),
    "hashes-once": ("wrong", "work", "SHA-256 is applied once"),
    "hashes-hex": ("wrong", "work", "the second SHA-256 gets hex digits"),
    "reversed-hash": ("wrong", "work", "the hash is read little-endian"),
    "reversed-nonce": ("wrong", "work", "the bytes of the nonce are reversed"),
    "off-by-one": ("wrong", "work", "the nonce is one less"),
    "changes-time": ("wrong", "work", "Change no field after you have hashed it"),
    "no-search": ("wrong", "work", "with nonce 0"),
    "few-zeros": ("wrong", "work", "4 or more zero bits"),
    "guesses": ("wrong", "work", "no usual mistake"),
    "short-read": ("wrong", "pieces", "read until you have 108 bytes"),
    "drops-second": ("wrong", "newest", "does not answer the second"),
    "fixed-target": ("advice", "target", "Read the target from each header"),
}

COORDINATORS = {
    **dict.fromkeys(("right", "greets", "strict", "late")),
    "silent": ("wrong", "header", "sends no header"),
    "one-agent": ("wrong", "header", "Only one of two agents"),
    "hex": ("wrong", "header", "sends hex digits"),
    "no-target": ("wrong", "header", "has sent 80 bytes"),
    "big-version": ("wrong", "header", "version is written big-endian"),
    "big-time": ("wrong", "header", "time is written big-endian"),
    "little-target": ("wrong", "header", "writes it big-endian"),
    "nonce": ("wrong", "header", "has the nonce 1"),
    "version": ("advice", "header", "has version 1"),
    "hard": ("cannot tell", "next", "too hard for the checker"),
    "ignores": ("wrong", "next", "do not name the hash of a valid solution"),
    "names-once": ("wrong", "next", "hash only if SHA-256 is applied once"),
    "names-reversed": ("wrong", "next", "hash only if the hash is read little-endian"),
    "names-unsolved": ("wrong", "next", "Hash the agent's solved header"),
    "hashes-once": ("wrong", "next", "only if SHA-256 is applied once"),
    "reads-reversed": ("wrong", "next", "valid only if the hash is read little-endian"),
    "unchecked": ("wrong", "false", "above the target"),
    "any-hash": ("wrong", "false", "above the target"),
    "few-zeros": ("wrong", "false", "above the target"),
    "crashes": ("wrong", "false", "has exited with code 1"),
    "any-parent": ("advice", "parent", "not in its chain"),
}


@CROWD
async def test_each_mistake_of_an_agent_is_named():
    commands = {each: python("agent.py", each, "{port}") for each in AGENTS}
    assert_named(await all_checked("agent", commands, at_once=6, target=EASY, patience=0.2), AGENTS)


@CROWD
async def test_each_mistake_of_a_coordinator_is_named():
    commands = {each: python("coordinator.py", each, "{port}") for each in COORDINATORS}
    assert_named(await all_checked("coordinator", commands, patience=0.2), COORDINATORS)


async def test_our_nodes_pass():
    agent = *NONSUCH, "agent", "{address}", "--threads", "1"
    port = free_port()  # As a fixed port, which the command does not get from the checker.
    quick = "--journal", "off", "--block-seconds", "0.3"
    reports = await asyncio.gather(
        checked("agent", agent, target=EASY),
        checked(
            "coordinator",
            (*NONSUCH, "coordinator", "--port", str(port), *quick),
            port=port,
            patience=0.2,
        ),
    )
    assert [(each.verdict, told(each)) for each in reports] == [("right", "")] * 2
