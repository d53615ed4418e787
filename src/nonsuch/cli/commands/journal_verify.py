"""`nonsuch journal verify`: check the chain in a journal with the rules of its network."""

from __future__ import annotations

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
from nonsuch.cli.commands.journal import RECORDS_TRIED, describe_ignored, guess_node_kind
from nonsuch.cli.inputs import chosen_genesis, chosen_target
from nonsuch.cli.options import Json, argument, flag, is_typed, option, refuse_useless
from nonsuch.cli.terminal import note, output, print_result, printable
from nonsuch.errors import LocalError
from nonsuch.live.journal import DECODING_ERRORS
from nonsuch.live.journal.backups import Contents, open_records
from nonsuch.live.journal.rules import GUESSED, rule_options
from nonsuch.support.text.formatting import format_hashes, plural
from nonsuch.support.text.program_name import option_of
from nonsuch.support.text.progress_bars import BarState, command_bar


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

    It does not change the file, and the node can keep running. The journal has the rules of its
    chain; an option replaces one of them. For the journal of an earlier release, give the options
    that the node had. The exit code is 1 if a block is invalid.

    Example: nonsuch journal verify anna.blocks
    """
    contents, result = _verify_file(file, context)
    is_valid = isinstance(result, ValidChain)
    lines = [f"{file}: {_describe(result)}"]
    if contents.ignored_bytes:
        lines.append(describe_ignored(contents.ignored_bytes))
    if isinstance(result, ValidChain):
        lines += (f"not checked: {rule}" for rule in result.unchecked)
    fields = {"valid": is_valid, **msgspec.structs.asdict(result)}
    fields["ignored_bytes"] = contents.ignored_bytes
    print_result(fields, lambda: output.print("\n".join(map(printable, lines))), json=json)
    return 0 if is_valid else EXIT_NO


def _verify_file(file: Path, context: click.Context) -> tuple[Contents, ValidChain | BrokenRule]:
    def describe_progress(number: int) -> BarState:
        return BarState(number / count, f"verifying record {number:,} of {count:,}")

    bar = command_bar(describe_progress, f"reading {printable(file.name)}")
    with bar as show, open_records(file) as (contents, count, records):
        first = list(islice(records, RECORDS_TRIED))
        owner = contents.owner or guess_node_kind(first) or "node of an unknown kind"
        verifier = _find_verifier(file, owner)
        options = _rule_options(context, owner, verifier, contents.rules)

        def decode() -> Iterator[object]:
            for number, record in enumerate(chain(first, records), 1):
                show(number)
                try:
                    yield verifier.decode_record(record)
                except DECODING_ERRORS as error:
                    raise LocalError(f"{file} is damaged in record {number}: {error}") from None

        result = verifier.verify(StoredChain(owner, decode(), options, time.time()))
    if isinstance(result, BrokenRule) and result.rule in verifier.option_rules:
        if not options:
            raise LocalError(
                f"{file} does not have the rules of its chain, and the default options do not fit"
                f" ({result.reason}): give those that the node had"
            )
        note("the options may differ from the node's: give those that the chain was made with")
    elif verifier.option_rules and not options:
        note("using the default options: the journal does not have the rules of its chain")
    return contents, result


def _find_verifier(file: Path, owner: str) -> Verifier:
    for _, network in registry.networks():
        if owner in network.verifiers:
            return network.load(network.verifiers[owner], Verifier)
    raise LocalError(
        f"{file} is the journal of a {owner}: name that of a peer, a gossip miner or a coordinator"
    )


def _rule_options(
    context: click.Context, owner: str, verifier: Verifier, rules: str
) -> dict[str, object]:
    """The typed and the recorded options, as values for the node's settings."""
    others = [name for name in context.params if name not in ("file", "json", *verifier.options)]
    refuse_useless(context, dict.fromkeys(others, f"it is not a rule of a {owner}"))
    assert isinstance(context.command, FunctionCommand)
    options = {name: context.params[name] for name in verifier.options if is_typed(context, name)}
    source = "as guessed from the blocks" if rules.startswith(GUESSED) else "as recorded"
    for name in verifier.options:
        if name not in options and (text := rule_options(rules).get(option_of(name))) is not None:
            parameter = context.command.parameters[name]
            # `read` expects the bytes of an argument, and would encode a name for the locale.
            options[name] = text if name == "network" else parameter.read(text)
            note(f"using {option_of(name)} {text}, {source}")
    if "target" in options:
        options["target"] = chosen_target(options["target"])
    if "genesis_hash" in options:
        options["genesis_hash"] = chosen_genesis(options["genesis_hash"])
    return options


def _describe(result: ValidChain | BrokenRule) -> str:
    if isinstance(result, BrokenRule):
        height = "" if result.height is None else f" at height {result.height:,}"
        block = f"block {result.block}{height}" if result.block else f"a block{height}"
        return f"invalid: {block} breaks the rule '{result.rule}': {result.reason}"
    if result.height < 0:
        return "no block yet"
    work, stale = format_hashes(result.work), plural(result.stale, "stale block")
    return f"valid: height {result.height:,}, tip {result.tip}, work {work}, {stale}"
