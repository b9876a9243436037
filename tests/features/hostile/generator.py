"""Generates examples for every entry of the server's tables, and attacks from each example.

A new entry needs no change here if it accepts a generic operand. Otherwise a test asks for a line in operands.py.
"""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum
from functools import partial
from typing import Any

import operands
import tables
from amplifiers import AMPLIFIERS, Amplifier, Position, long_name_pairs, nesting, parts, replaced
from operands import Document

# These would end the attacker's access, or remove the data that the other attacks use.
SELF_DEFEATING_COMMANDS = {"logout", "dropDatabase", "dropAllUsersFromDatabase"}

# The operators of these tables can contain themselves.
RECURSIVE_TABLES = {"expression", "field_filter", "top_level_filter", "Search operators"}


class Target(Enum):
    SHARED = "a collection that is only read, on all members"
    OWN = "a new copy of the data"
    INDEXED = "a new copy of the data, with an index and a search index"
    USER_AND_ROLE = "a new user and a new role"
    UNUSED_NAME = "a name that does not exist yet"


@dataclass(frozen=True)
class Example:
    """A small request, which `build` makes from the name of a collection and the operand."""

    table: str
    name: str
    operand: Any
    build: Callable[[str, Any], Document]
    target: Target = Target.SHARED

    @property
    def entry(self) -> str:
        return f"{self.table} {self.name}"


@dataclass(frozen=True)
class Attack:
    example: Example
    position: Position
    amplifier: Amplifier

    def command(self, collection: str) -> Document:
        return self.example.build(collection, replaced(self.example.operand, self.position, self.amplifier.apply))

    def __str__(self) -> str:
        return f"{self.example.entry}: {self.amplifier.name} at {list(self.position)} of {self.example.operand}"


def attacks(example: Example) -> Iterator[Attack]:
    yield Attack(example, (), Amplifier("large data", (), lambda operand: operand, reads_large_data=True))
    for position, part in parts(example.operand):
        # Field references are parsed in one place, which the stages cover.
        if isinstance(part, str) and part.startswith("$") and example.table != "stage":
            continue
        yield from (Attack(example, position, amplifier) for amplifier in AMPLIFIERS if type(part) in amplifier.types)

    yield from (Attack(example, (), amplifier) for amplifier in long_name_pairs(example.operand))

    # A parser that copies its input at each level multiplies the size by the depth.
    for position, part in parts(example.operand):
        if position and type(part) is type(example.operand):
            yield Attack(example, (), nesting("", position))
        if example.table in RECURSIVE_TABLES and type(part) in (dict, str):
            yield Attack(example, (), nesting(example.name, position))


def aggregate(collection: str | int, *stages: Document) -> Document:
    # The last stage consumes whole documents, and keeps the reply small.
    is_final = any(name in stages[-1] for name in ("$out", "$merge", "$changeStream"))
    total = [] if is_final else [{"$group": {"_id": None, "bytes": {"$sum": {"$bsonSize": "$$ROOT"}}}}]
    return {"aggregate": collection, "pipeline": [*stages, *total], "cursor": {}}


def field_filter(name: str, collection: str, operand: Any) -> Document:
    field = "point" if "near" in name.lower() else "text" if isinstance(operand, str) else "array"
    return top_level_filter(field, collection, {name: operand})


def top_level_filter(name: str, collection: str, operand: Any) -> Document:
    return {"find": collection, "filter": {name: operand}, "projection": {"_id": 1}}


def update(name: str, collection: str, operand: Any) -> Document:
    return {"update": collection, "updates": [{"q": {}, "u": {name: operand}}]}


def expression(name: str, collection: str, operand: Any) -> Document:
    return aggregate(collection, {"$project": {"x": {name: operand}}})


def accumulator(name: str, collection: str, operand: Any) -> Document:
    return aggregate(collection, {"$group": {"_id": None, "x": {name: operand}}})


def window_function(name: str, collection: str, operand: Any) -> Document:
    window = {"window": {"documents": [-1, 1]}} if name == "$derivative" else {}
    return aggregate(collection, {"$setWindowFields": {"sortBy": {"_id": 1}, "output": {"x": {name: operand} | window}}})


def language_examples() -> Iterator[Example]:
    for build, titles, own, generic in [
        (field_filter, ["Query operators on a field"], operands.FILTERS, operands.GENERIC_VALUES),
        (top_level_filter, ["Top-level query operators"], operands.FILTERS, operands.GENERIC_VALUES),
        (update, ["Update operators"], operands.UPDATES, operands.GENERIC_UPDATES),
        (expression, ["Expressions", "Expressions added after 8.0"], operands.EXPRESSIONS, operands.GENERIC_EXPRESSIONS),
        (accumulator, ["`$group` accumulators", "Accumulators added after 8.0"], operands.ACCUMULATORS, operands.GENERIC_ACCUMULATORS),
        (window_function, ["`$setWindowFields` functions"], operands.ACCUMULATORS, operands.GENERIC_ACCUMULATORS),
    ]:
        target = Target.OWN if build is update else Target.SHARED
        for name in tables.names(*titles):
            for operand in own.get(name, generic):
                yield Example(build.__name__, name, operand, partial(build, name), target)


def stage_examples() -> Iterator[Example]:
    def pipeline(source: int | None, options: Document, collection: str, stages: list[Any]) -> Document:
        return aggregate(source or collection, *stages) | options

    # A stage runs on a collection, on the attacker's database, or on `admin`.
    builders = [partial(pipeline, None, {}), partial(pipeline, 1, {}), partial(pipeline, 1, {"$db": "admin"})]
    for name in tables.names("Aggregation stages"):
        for operand in operands.STAGES.get(name, operands.GENERIC_STAGES):
            yield from (Example("stage", name, [{name: operand}], build) for build in builders)


def command_examples() -> Iterator[Example]:
    def command(name: str, collection: str, fields: Document) -> Document:
        is_admin_command = "$db" in fields
        return {name: f"{operands.DATABASE}.{collection}" if is_admin_command else collection} | fields

    def bare_command(name: str, options: Document, collection: str, value: Any) -> Document:
        return {name: value or collection} | options

    for name in sorted(tables.rows("Commands").keys() - SELF_DEFEATING_COMMANDS):
        build = partial(command, name)
        for table, target in [
            (operands.READ_COMMANDS, Target.SHARED),
            (operands.WRITE_COMMANDS, Target.OWN),
            (operands.INDEX_COMMANDS, Target.INDEXED),
            (operands.USER_COMMANDS, Target.USER_AND_ROLE),
            (operands.CREATING_COMMANDS, Target.UNUSED_NAME),
        ]:
            yield from (Example("command", name, fields, build, target) for fields in table.get(name, []))
        yield Example("command", name, None, partial(bare_command, name, {}), Target.OWN)
        yield Example("command", name, None, partial(bare_command, name, {"$db": "admin"}))

    def create_index(collection: str, index: Document) -> Document:
        return {"createIndexes": collection, "indexes": [index]}

    for text in tables.names("Indexes"):
        if text.startswith("{"):
            field = '"text"' if "text" in text or "hashed" in text else '"vector"' if "2d" in text else '"array"'
            yield Example("index", text, json.loads(text.replace('"a"', field)) | {"name": "i"}, create_index, Target.OWN)


def search_index(collection: str, field: Document, **definition: Any) -> Document:
    mappings = {"fields": dict.fromkeys(["text", "array", "pairs"], field)}
    return {"createSearchIndexes": collection, "indexes": [{"definition": {"mappings": mappings} | definition}]}


def analyzer(role: str, name: str, collection: str, options: Document) -> Document:
    part = {"type": name} | options
    definition = {"name": "x", "tokenizer": {"type": "whitespace"}, role: part if role == "tokenizer" else [part] * 4}
    return search_index(collection, {"type": "string", "analyzer": "x"}, analyzers=[definition])


def search_examples() -> Iterator[Example]:
    def with_option(build: Callable[..., Document], required: Document, option: str, collection: str, value: Any) -> Document:
        options = required | {option: value}
        options.pop(operands.ALTERNATIVE_SEARCH_OPTIONS.get(option), None)
        return build(collection, options)

    for title, build in {
        "Search operators": lambda name, collection, options: aggregate(collection, {"$search": {name: options}}),
        "Field types": lambda name, collection, options: search_index(collection, {"type": name} | options),
        "Tokenizers": partial(analyzer, "tokenizer"),
        "Token filters": partial(analyzer, "tokenFilters"),
        "Character filters": partial(analyzer, "charFilters"),
    }.items():
        target = Target.SHARED if title == "Search operators" else Target.OWN
        for name, options in tables.rows(title).items():
            values = operands.REQUIRED_SEARCH_OPTIONS | operands.SEARCH_OVERRIDES.get(name, {})
            required = {option: values[option] for option in options if values.get(option) is not None}
            yield Example(title, name, required, partial(build, name), target)

            for option in (option for option in options if option not in required):
                value = operands.OPTIONAL_SEARCH_OPTIONS.get(option, 3)
                yield Example("search option", f"{option} of {title.lower()}", value, partial(with_option, partial(build, name), required, option), target)


def candidates() -> dict[str, list[Example]]:
    """Returns the examples for each entry. The server decides which of them are valid."""
    by_entry: dict[str, list[Example]] = {}
    for example in [*language_examples(), *stage_examples(), *command_examples(), *search_examples()]:
        by_entry.setdefault(example.entry, []).append(example)
    return by_entry


def choose(examples: list[Example], valid: list[Example]) -> list[Example]:
    """Selects the examples of one entry to attack. Without a valid one, the attacks test its rejection."""
    # Many operators accept any value, so take one operand of each type, unless there are few.
    by_type = {type(example.operand): example for example in reversed(valid)}
    return (valid if len(valid) <= 4 else list(by_type.values())) or examples[-1:]
