"""Reduces a failing sequence to a small one that fails in the same way."""

import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from steps import Command, Step, Transaction

# Any part below these fields can be removed without making the result undefined, except `_id`.
REDUCIBLE = {"documents", "filter", "q", "query", "u", "update", "projection", "$match", "$set"}


def shrink(steps: list[Step], fails: Callable[[list[Step]], bool], seconds: float) -> list[Step]:
    """Removes runs of steps (delta debugging), then parts of single steps, until the time is up."""
    deadline = time.monotonic() + seconds

    def attempt(candidate: list[Step]) -> bool:
        nonlocal steps
        if time.monotonic() > deadline or not fails(candidate):
            return False
        steps = candidate
        return True

    size = len(steps)
    while size > 1:
        size = (size + 1) // 2
        for start in reversed(range(0, len(steps), size)):
            attempt(steps[:start] + steps[start + size :])
    for at in reversed(range(len(steps))):
        # Variants that were tried before the last success are not tried again.
        tried = 0
        while tried < len(variants := list(smaller_steps(steps[at]))):
            tried += not attempt([*steps[:at], variants[tried], *steps[at + 1 :]])
    return steps


def smaller_steps(step: Step) -> Iterator[Step]:
    if isinstance(step, Command):
        yield from smaller_commands(step)
    elif isinstance(step, Transaction):
        yield from step.commands
        for at, command in enumerate(step.commands):
            before, after = step.commands[:at], step.commands[at + 1 :]
            yield replace(step, commands=before + after)
            for smaller in smaller_commands(command):
                yield replace(step, commands=(*before, smaller, *after))


def smaller_commands(command: Command) -> Iterator[Command]:
    if command.secondary:
        yield replace(command, secondary=False)
    # Every prefix of a generated pipeline has a defined set of results, unless it ends in a join whose
    # matches the next stage sorts.
    pipeline = command.body.get("pipeline", [])
    for length in range(1, len(pipeline)):
        if not pipeline[length - 1].keys() & {"$lookup", "$graphLookup"}:
            yield replace(
                command, body=command.body | {"pipeline": pipeline[:length]}, ordered=False
            )
    for body in smaller_values(command.body, reducible=False):
        yield replace(command, body=body)


def smaller_values(value: Any, *, reducible: bool) -> Iterator[Any]:
    if isinstance(value, list):
        if reducible and len(value) > 3:
            yield from (value[: len(value) // 2], value[len(value) // 2 :])
        if reducible:
            yield from (value[:at] + value[at + 1 :] for at in range(len(value)))
        for at, item in enumerate(value):
            for smaller in smaller_values(item, reducible=reducible):
                yield [*value[:at], smaller, *value[at + 1 :]]
    elif isinstance(value, dict):
        names = [name for name in value if name != "_id"]
        if reducible:
            yield from ({key: value[key] for key in value if key != name} for name in names)
        for name in names:
            for smaller in smaller_values(value[name], reducible=reducible or name in REDUCIBLE):
                yield value | {name: smaller}
