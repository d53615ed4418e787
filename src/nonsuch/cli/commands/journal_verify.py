"""`nonsuch journal verify`: check the chain in a journal with the rules of its network."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from itertools import chain, islice
from pathlib import Path
from typing import Annotated

import click
import msgspec

from nonsuch import registry
from nonsuch.chain.verification import BrokenRule, StoredChain, ValidChain, Verifier
from nonsuch.cli import EXIT_NO
from nonsuch.cli.click_commands import FunctionCommand
from nonsuch.cli.commands.journal import RECORDS_TRIED, guess_node_kind
from nonsuch.cli.inputs import chosen_genesis, chosen_target
from nonsuch.cli.options import Json, argument, flag, is_typed, option, refuse_useless
from nonsuch.cli.terminal import note, output, print_result, printable
from nonsuch.errors import LocalError, as_local_error
from nonsuch.live.journal import DECODING_ERRORS
from nonsuch.live.journal.backups import open_records
from nonsuch.text.formatting import format_hashes, plural
from nonsuch.text.program_name import option_of
from nonsuch.text.progress_bars import BarState, command_bar

_RULES_WITH_OPTIONS = "genesis", "target", "work"
"""The rules that a valid chain can break if the options are wrong."""


def verify_journal(
    context: click.Context,
    file: Annotated[Path, argument("FILE", "Journal, as --journal or --store names it")],
    target: Annotated[str | None, option("NUMBER", "Highest valid hash of a block")] = None,
    network: Annotated[str | None, option("NAME", "Name of a peer's network")] = None,
    coins: Annotated[bool, flag("Coin rule of a peer; its journal names it", "--coins")] = False,
    block_seconds: Annotated[int | None, option("S", "Block interval of a peer with coins")] = None,
    dialect: Annotated[str | None, option("NAME", "Dialect of a peer: pickle or text")] = None,
    genesis_hash: Annotated[str | None, option("HEX", "Hash of a gossip miner's genesis")] = None,
    retarget: Annotated[str | None, option("RULE", "Difficulty adjustment rule")] = None,
    spacing_seconds: Annotated[int | None, option("S", "Block interval of --retarget")] = None,
    period_blocks: Annotated[int | None, option("N", "Period of --retarget bitcoin")] = None,
    half_life_seconds: Annotated[int | None, option("S", "Half-life of --retarget aserti")] = None,
    reward: Annotated[int | None, option("N", "New coins in each block of a peer")] = None,
    json: Json = False,
) -> int:
    """The command validates each block of a peer, a gossip miner or a coordinator.

    It does not change the file, and the node can keep running. Give the options that the node had.
    Missing ones come from the file .rules beside the journal, or have the node's defaults. The exit
    code is 1 if a block is invalid.

    Example: nonsuch journal verify anna.blocks --target "2**240"
    """
    result = _verify_file(file, context)
    is_valid = isinstance(result, ValidChain)
    fields = {"valid": is_valid, **msgspec.structs.asdict(result)}
    print_result(fields, lambda: output.print(printable(f"{file}: {_describe(result)}")), json=json)
    if isinstance(result, BrokenRule) and (
        result.height == 0 or result.rule in _RULES_WITH_OPTIONS
    ):
        note("the options may differ from the node's: give those that the chain was made with")
    return 0 if is_valid else EXIT_NO


def _verify_file(file: Path, context: click.Context) -> ValidChain | BrokenRule:
    def describe_progress(number: int) -> BarState:
        return BarState(number / count, f"verifying record {number:,} of {count:,}")

    bar = command_bar(describe_progress, f"reading {printable(file.name)}")
    with bar as show, open_records(file) as (owner, count, records):
        first = list(islice(records, RECORDS_TRIED))
        owner = owner or guess_node_kind(first) or "node of an unknown kind"
        verifier = _find_verifier(file, owner)
        options = _rule_options(context, file, owner, verifier)

        def decode() -> Iterator[object]:
            for number, record in enumerate(chain(first, records), 1):
                show(number)
                try:
                    yield verifier.decode_record(record)
                except DECODING_ERRORS as error:
                    raise LocalError(f"{file} is damaged in record {number}: {error}") from None

        return verifier.verify(StoredChain(owner, decode(), options, time.time()))


def _find_verifier(file: Path, owner: str) -> Verifier:
    for _, network in registry.networks():
        if owner in network.verifiers:
            return network.load(network.verifiers[owner], Verifier)
    raise LocalError(
        f"{file} is the journal of a {owner}: name that of a peer, a gossip miner or a coordinator"
    )


def _rule_options(
    context: click.Context, file: Path, owner: str, verifier: Verifier
) -> dict[str, object]:
    """The typed and the recorded options, as values for the node's settings."""
    others = [name for name in context.params if name not in ("file", "json", *verifier.options)]
    refuse_useless(context, dict.fromkeys(others, f"it is not a rule of a {owner}"))
    assert isinstance(context.command, FunctionCommand)
    options = {name: context.params[name] for name in verifier.options if is_typed(context, name)}
    rules = file.with_suffix(".rules")
    for name, text in _recorded_options(rules, owner).items():
        if name in verifier.options and name not in options:
            options[name] = context.command.parameters[name].read(text)
            note(f"using {option_of(name)} {text} from {rules.name}")
    if "target" in options:
        options["target"] = chosen_target(options["target"])
    if "genesis_hash" in options:
        options["genesis_hash"] = chosen_genesis(options["genesis_hash"])
    return options


def _recorded_options(rules: Path, owner: str) -> dict[str, str]:
    """What a node or its fleet wrote. A network's name is last, and may have spaces."""
    with as_local_error(f"cannot read {rules}"):
        text = rules.read_text("utf-8", "replace") if rules.is_file() else ""
    options = text.removesuffix("\n").partition(f"{owner} --")[2]
    pairs = re.findall(r"--(\S+) ((?<=--network ).*|\S+)", f"--{options}", re.DOTALL)
    return {name.replace("-", "_"): value for name, value in pairs}


def _describe(result: ValidChain | BrokenRule) -> str:
    if isinstance(result, BrokenRule):
        height = "" if result.height is None else f" at height {result.height:,}"
        block = f"block {result.block}{height}" if result.block else f"a block{height}"
        return f"invalid: {block} breaks the rule '{result.rule}': {result.reason}"
    if result.height < 0:
        return "no block yet"
    work, stale = format_hashes(result.work), plural(result.stale, "stale block")
    return f"valid: height {result.height:,}, tip {result.tip}, work {work}, {stale}"
