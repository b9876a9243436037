"""A real `mongod` and MongoDB's tools, which tests/run installs."""

from __future__ import annotations

import os
import socket
from pathlib import Path

import pytest
from quired import Quired


def mongodb_program(name: str) -> str:
    """Returns the path of `mongod` or one of its tools, or skips the test if they are not installed."""
    directory = os.environ.get("QUIRE_MONGODB")
    if not directory:
        pytest.skip(f"{name} is not installed")
    return str(Path(directory) / name)


class Mongod(Quired):
    """A `mongod` process, controlled like a `quired` process."""

    def __init__(self, *flags: str, directory: str | None = None) -> None:
        program = mongodb_program("mongod")
        cache = ("--wiredTigerCacheSizeGB", "0.25")
        super().__init__(*cache, *flags, directory=directory, is_secured=False)
        self.program = program
        # mongod does not log the port that it was assigned for `--port 0`.
        with socket.create_server(("127.0.0.1", 0)) as unused:
            self.port = unused.getsockname()[1]
