"""The operations of the traced graph, as languages with the operators of C write them."""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.search.trace.graph import (
    WORD_BITS,
    Input,
    Loop,
    LoopResult,
    NodeOperation,
    Operation,
    Rotation,
)

_SIGNS = {Operation.ADD: " + ", Operation.AND: " & ", Operation.OR: " | "}


def expression(
    operation: NodeOperation,
    operands: Sequence[str],
    right: str,
    unit: str = "",
    bits: int = WORD_BITS,
) -> str:
    """An operation on words of `bits` bits without sign, as a text.

    `right` is the operator that shifts to the right and fills up with zeros, and `unit` what
    follows the number of bits.
    """
    match operation:
        case Rotation():
            return _rotation_text(operation, operands[0], right, unit, bits)
        case Operation.ADD | Operation.AND | Operation.OR:
            return _SIGNS[operation].join(operands)
        case Operation.XOR | Operation.PARITY:
            return " ^ ".join(operands)
        case Operation.SWAP:
            return _byte_swap_text(operands[0], right, unit, bits)
        case Operation.CHOOSE:
            e, f, g = operands
            return f"{g} ^ ({e} & ({f} ^ {g}))"
        case Operation.MAJORITY:
            a, b, c = operands
            return f"({a} & {b}) | ({c} & ({a} | {b}))"
        case Input() | Loop() | LoopResult():
            raise AssertionError(f"{operation} is not an expression")


def _byte_swap_text(word: str, right: str, unit: str, bits: int) -> str:
    return " | ".join(
        f"((({word} {right} {n}{unit}) & 255) << {bits - 8 - n}{unit})" for n in range(0, bits, 8)
    )


def _rotation_text(rotation: Rotation, word: str, right: str, unit: str, bits: int) -> str:
    terms = [
        f"(({word} {right} {n}{unit}) | ({word} << {bits - n}{unit}))" for n in rotation.counts
    ]
    if rotation.shift:
        terms.append(f"({word} {right} {rotation.shift}{unit})")
    return " ^ ".join(terms)
