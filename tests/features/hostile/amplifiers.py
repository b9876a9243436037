"""Makes one or two parts of a valid request enormous, without knowing what the request means.

Most amplifiers keep the type and the form of the part, so that the request stays valid and reaches the expensive code.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from types import NoneType
from typing import Any

import bson

# The encoded size of an amplified part.
BYTES = 6_000_000
# The depth of a nested request, which is below the limit for BSON.
DEPTH = 140
# A request that copies or reads this name once for each of so many elements cannot finish.
LONG_NAME = "a" * 1_000_000
ELEMENTS = 20_000

Position = tuple[str | int, ...]


@dataclass(frozen=True)
class Amplifier:
    name: str
    types: tuple[type, ...]
    apply: Callable[[Any], Any]
    # Whether the request stays small, and multiplies the cost of large stored documents instead.
    reads_large_data: bool = False


def repetitions(value: Any) -> int:
    return BYTES // (len(bson.encode({"": value})) + 6)


def distinct_items(items: list[Any], count: int | None = None) -> list[Any]:
    last = items[-1] if items else 0
    count = count or repetitions(last)
    if type(last) is int:
        return items + list(range(last + 1, last + count))
    if type(last) is str:
        return items + [f"{last}{number}" for number in range(count)]
    return items + [last] * count


def distinct_fields(document: dict[str, Any], count: int | None = None, suffix: str = "") -> dict[str, Any]:
    value = next(reversed(document.values()), 1)
    return document | {f"f{number}{suffix}": value for number in range(count or repetitions({suffix: value}))}


def wide_parent(document: dict[str, Any]) -> dict[str, Any]:
    value = next(reversed(document.values()), 1)
    return document | {LONG_NAME: {f"f{number}": value for number in range(ELEMENTS)}}


def deep_parent(document: dict[str, Any]) -> dict[str, Any]:
    value = next(reversed(document.values()), 1)
    for _ in range(DEPTH):
        value = {"a": value}
    return document | {"a" * BYTES: value}


AMPLIFIERS = [
    Amplifier("long", (str,), lambda text: text + "a" * BYTES),
    # Unicode normalisation turns this character into 18.
    Amplifier("expanding", (str,), lambda text: text + "\ufdfa" * (BYTES // 3)),
    Amplifier("words", (str,), lambda text: " ".join([text, *map(str, range(BYTES // 7))])),
    Amplifier("dotted", (str,), lambda text: text + ".a" * (BYTES // 2)),
    Amplifier("million", (int, float), lambda _: 2_000_000, reads_large_data=True),
    Amplifier("maximum", (int, float), lambda _: 2**31 - 1, reads_large_data=True),
    Amplifier("items", (list,), distinct_items),
    Amplifier("repeated items", (list,), lambda items: items + items[-1:] * 900, reads_large_data=True),
    Amplifier("fields", (dict,), distinct_fields),
    Amplifier("paths", (dict,), lambda document: distinct_fields(document, suffix=".a" * 40)),
    Amplifier("repeated fields", (dict,), lambda document: distinct_fields(document, 900), reads_large_data=True),
    Amplifier("long name above many fields", (dict,), wide_parent),
    Amplifier("long name above many levels", (dict,), deep_parent),
    # Of all values, these grow most when they are decoded.
    Amplifier("nulls", (int, list, NoneType), lambda _: [[None] * 10] * (BYTES // 42)),
    Amplifier("scope", (NoneType,), lambda _: bson.Code("", {"a": [[None] * 10] * (BYTES // 42)})),
    Amplifier("small scopes", (list, NoneType), lambda _: [bson.Code("", {"a": [[None] * 10] * 20})] * (BYTES // 900)),
]


def parts(value: Any, position: Position = ()) -> Iterator[tuple[Position, Any]]:
    """Yields a value and the values nested in it. The first three items of an array stand for all."""
    yield position, value
    if type(value) is dict:
        for key, inner in value.items():
            yield from parts(inner, (*position, key))
    elif type(value) is list:
        for index, inner in enumerate(value[:3]):
            yield from parts(inner, (*position, index))


def replaced(value: Any, position: Position, change: Callable[[Any], Any]) -> Any:
    """Returns a copy of `value` in which the part at `position` is changed."""
    if not position:
        return change(value)
    copy = value.copy()
    copy[position[0]] = replaced(value[position[0]], position[1:], change)
    return copy


def nesting(operator: str, position: Position) -> Amplifier:
    """Nests an operand in itself at `position`, under `operator` unless that is empty. The innermost copy has a long string."""

    def lengthened(value: Any) -> Any:
        leaves = [leaf for leaf, part in parts(value) if type(part) in (str, int)]
        return replaced(value, leaves[-1], lambda _: "a" * BYTES) if leaves else value

    def nest(operand: Any) -> Any:
        nested = lengthened(operand)
        for _ in range(DEPTH // (len(position) + 1)):
            inner = {operator: nested} if operator else nested
            nested = replaced(operand, position, lambda _: inner)
        return nested

    return Amplifier(f"nesting {operator} in {list(position)}", (), nest)


def long_name_pairs(operand: Any) -> Iterator[Amplifier]:
    """Lengthens each string or field name of an operand, together with each of its arrays and documents."""

    def widen(value: Any) -> Any:
        return distinct_items(value, ELEMENTS) if type(value) is list else distinct_fields(value, ELEMENTS)

    def rename(name: str, document: dict[str, Any]) -> dict[str, Any]:
        return {key + LONG_NAME if key == name else key: value for key, value in document.items()}

    def amplify(wide: Position, long: Position, lengthen: Callable[[Any], Any], value: Any) -> Any:
        return replaced(replaced(value, wide, widen), long, lengthen)

    names = []
    for position, part in parts(operand):
        if type(part) is str:
            names.append(("string", position, lambda text: text + LONG_NAME))
        elif type(part) is dict:
            names += [(f"field {key}", position, partial(rename, key)) for key in part if not key.startswith("$")]

    for wide, part in parts(operand):
        if type(part) in (list, dict):
            for kind, long, lengthen in names:
                name = f"long name ({kind} at {list(long)}) and many elements at {list(wide)}"
                yield Amplifier(name, (), partial(amplify, wide, long, lengthen))
