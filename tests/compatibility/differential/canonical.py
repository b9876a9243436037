"""Canonical forms of values, for comparison."""

from typing import Any

from bson import Decimal128


def canonical(value: Any, *, merges_numbers: bool = False) -> str:
    """Returns a text that shows the types of values and the order of fields."""

    def text(value: Any) -> str:
        if isinstance(value, dict):
            return "{" + ", ".join(f"{name}: {text(item)}" for name, item in value.items()) + "}"
        if isinstance(value, list):
            return "[" + ", ".join(map(text, value)) + "]"
        is_number = isinstance(value, int | float | Decimal128) and not isinstance(value, bool)
        if merges_numbers and is_number:
            return repr(float(str(value)) + 0.0)
        return repr(value)

    return text(value)


def sort_fields(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: sort_fields(value[name]) for name in sorted(value)}
    return list(map(sort_fields, value)) if isinstance(value, list) else value
