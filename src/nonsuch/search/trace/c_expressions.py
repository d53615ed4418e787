"""The operations of the traced graph, as languages with the operators of C write them."""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.search.trace.graph import WORD_BITS, Rotation, rotation_of

_SIGNS = {"add": "+", "xor": "^", "and": "&", "or": "|"}


def expression(
    operation: str, operands: Sequence[str], right: str, unit: str = "", bits: int = WORD_BITS
) -> str:
    """An operation on words without sign, as a text.

    `right` is the operator that shifts to the right and fills up with zeros, and `unit` what
    follows the number of bits. Only words of 32 `bits` can be swapped.
    """
    if rotation := rotation_of(operation):
        return _rotation_text(rotation, operands[0], right, unit, bits)
    if operation == "swap":
        return _byte_swap_text(operands[0], right, unit)
    if operation == "choose":
        e, f, g = operands
        return f"{g} ^ ({e} & ({f} ^ {g}))"
    if operation == "majority":
        a, b, c = operands
        return f"({a} & {b}) | ({c} & ({a} | {b}))"
    if operation == "parity":
        return " ^ ".join(operands)
    first, second = operands
    return f"{first} {_SIGNS[operation]} {second}"


def _byte_swap_text(word: str, right: str, unit: str) -> str:
    outer = f"({word} << 24{unit}) | ({word} {right} 24{unit})"
    second = f"({word} & 0xff00{unit}) << 8{unit}"
    third = f"({word} {right} 8{unit}) & 0xff00{unit}"
    return f"{outer} | ({second}) | ({third})"


def _rotation_text(rotation: Rotation, word: str, right: str, unit: str, bits: int) -> str:
    terms = [
        f"(({word} {right} {n}{unit}) | ({word} << {bits - n}{unit}))" for n in rotation.counts
    ]
    if rotation.shift:
        terms.append(f"({word} {right} {rotation.shift}{unit})")
    return " ^ ".join(terms)
