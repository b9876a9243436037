"""The steps of a test sequence."""

from dataclasses import dataclass
from typing import Any

from bson import json_util

Document = dict[str, Any]

# The names of the time series and the view.
SERIES = "series"
VIEW = "view"


@dataclass(frozen=True)
class Command:
    """A command, and how much of its result MongoDB defines."""

    body: Document
    # The order of the returned documents is defined.
    ordered: bool = False
    # Of equal numbers (1, 1.0), any may represent the others, as in `distinct`.
    merges_numbers: bool = False
    # If it fails, it may have written any part of its changes.
    partial: bool = False
    # Quire runs it on a secondary.
    secondary: bool = False

    def __str__(self) -> str:
        flags = [name for name in ("ordered", "secondary") if getattr(self, name)]
        text = json_util.dumps(self.body, default=str, json_options=json_util.RELAXED_JSON_OPTIONS)
        return f"{text}  # {', '.join(flags)}" if flags else text


@dataclass(frozen=True)
class Transaction:
    commands: tuple[Command, ...]
    commit: bool

    def __str__(self) -> str:
        lines = [f"    {command}" for command in self.commands]
        return "\n".join(["begin", *lines, "commit" if self.commit else "abort"])


@dataclass(frozen=True)
class Restart:
    """Restarts all members of Quire. mongod keeps running: a restart must change nothing."""

    crash: bool


@dataclass(frozen=True)
class Expire:
    """Runs one pass of the TTL monitor."""


Step = Command | Transaction | Restart | Expire
