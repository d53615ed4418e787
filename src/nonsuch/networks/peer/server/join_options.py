"""Whether two peers have the same rule and chain, and the options with which one joins the other.

A peer that refuses a caller sends its parameters as values, and the caller writes the options
itself. People paste these into a shell, so they must never be another peer's text.
"""

from __future__ import annotations

import re

from nonsuch.networks.peer import messages
from nonsuch.networks.peer.blockchain.consensus_rules import WITHOUT_COINS
from nonsuch.networks.peer.blockchain.rule_interface import Terms
from nonsuch.networks.peer.settings import PeerSettings

_SAFE_NAME = r"\w[\w .,:+@/()-]{0,63}"
"""A network's name that all shells take literally in double quotes."""


def objection_to(hello: messages.Hello, terms: Terms, settings: PeerSettings) -> str:
    """Why a peer or client cannot take part; empty if it can."""
    rule = terms.name
    if hello.role == "client" and hello.rule == messages.RULE:
        rule = hello.rule  # The requests of `nonsuch ask` are the same under both rules.
    if {rule, hello.rule} == {messages.RULE, messages.COIN_RULE}:
        if hello.role == "client":
            return WITHOUT_COINS
        return f"this peer follows the {rule} rule: start all peers with --coins, or none"
    ours = (messages.PROTOCOL, messages.VERSION, rule)
    theirs = (hello.protocol, hello.version, hello.rule)
    if ours != theirs:
        words = "{} version {}, {} rule".format
        return f"this peer speaks {words(*ours)}, not {words(*theirs)}"
    if hello.role == "peer" and hello.network != terms.genesis.id:
        # A peer that does not read the parameters shows only this text.
        options = options_for(parameters_of(settings), PeerSettings())
        rules = options or "the default --network and --target"
        return f"this peer belongs to another network: it runs with {rules}"
    return ""


def parameters_of(settings: PeerSettings) -> messages.Parameters:
    """The parameters of a peer's chain, for a peer that it refuses."""
    network = settings.network[: messages.TEXT_MAX]
    target = settings.chain.target.value.to_bytes(32)
    of_coins = settings.block_seconds, settings.retarget, settings.reward
    return messages.Parameters(network, target, settings.coins, *of_coins)


def options_for(wanted: messages.Parameters, settings: PeerSettings) -> str:
    """The options that give a peer with these settings the `wanted` chain."""
    options = {"network": f"--network {_shell_word(wanted.network)}"}
    options["target"] = f"--target 0x{wanted.target.hex()}"
    if wanted.coins:
        options["coins"] = "--coins"
        options["block_seconds"] = f"--block-seconds {wanted.block_seconds}"
        options["retarget"] = f"--retarget {wanted.retarget}"
        options["reward"] = f"--reward {wanted.reward}"
    own = parameters_of(settings)
    return " ".join(options[key] for key in options if getattr(wanted, key) != getattr(own, key))


def _shell_word(name: str) -> str:
    if not re.fullmatch(_SAFE_NAME, name):
        return "NAME"
    return name if re.fullmatch(r"[\w.-]+", name) else f'"{name}"'


def explain_refusal(refusal: messages.Refused, settings: PeerSettings) -> str:
    """Why a neighbour refuses a peer with these settings, and which options would fit."""
    wanted = refusal.parameters or parameters_of(settings)
    changes = ["without --coins"] if settings.coins and not wanted.coins else []
    if options := options_for(wanted, settings):
        changes.append(f"with {options}")
    if not changes:
        return f"it says: {refusal.reason}"
    advice = f"it belongs to another network: start this peer {' and '.join(changes)} to join it"
    is_hidden = "--network NAME" in options and wanted.network != "NAME"
    return advice + "; ask its owner for NAME, which is unsafe to print" * is_hidden
