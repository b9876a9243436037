"""Locates and runs the programs that tests need, and reserves ports for them."""

import os
import socket
import ssl
import subprocess
import urllib.request
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import NoReturn

import pytest

REPOSITORY = Path(__file__).resolve().parents[4]

_reservations: list[socket.socket] = []


def quired() -> Path:
    """Returns the server under test."""
    return Path(os.environ["QUIRE_BIN"])


def mongod(version: str | None = None) -> Path:
    """Returns MongoDB's server. The default is the one in the directory QUIRE_MONGODB, or else 8.0."""
    if version:
        return tool(f"mongodb-{version}") / "mongod"
    return Path(os.environ.get("QUIRE_MONGODB") or tool("mongodb-8.0.23")) / "mongod"


@cache
def tool(name: str) -> Path:
    """Returns the directory of a program that deploy/tool pins. Skips the test if it cannot be installed."""
    installation = subprocess.run([REPOSITORY / "deploy/tool", name], stdout=subprocess.PIPE, text=True)
    if installation.returncode != 0:
        without(name, "deploy/tool could not install it")
    return Path(installation.stdout.strip())


def without(prerequisite: str, reason: str) -> NoReturn:
    """Skips a test whose prerequisite is missing. In CI, the test fails instead; see tests/without."""
    verdict = subprocess.run([REPOSITORY / "tests/without", prerequisite, reason], capture_output=True, text=True)
    if verdict.returncode != 0:
        pytest.fail(verdict.stderr, pytrace=False)
    pytest.skip(verdict.stderr.strip())


def reserve_port() -> int:
    """Returns a port that the kernel assigns to no other socket until this process exits.

    The reservation is a bound socket that does not listen. A server that sets SO_REUSEADDR can listen on the
    port, and no concurrent test can take it while that server restarts.
    """
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("0.0.0.0", 0))
    _reservations.append(reservation)
    return reservation.getsockname()[1]


def http(url: str, content: bytes | None = None, method: str | None = None, **headers: str) -> bytes:
    """Sends a request to a local server, without a proxy and without verifying its certificate."""
    unverified = urllib.request.HTTPSHandler(context=ssl._create_unverified_context())
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), unverified)
    with opener.open(urllib.request.Request(url, content, headers, method=method), timeout=120) as reply:
        return reply.read()


class Programs(ExitStack):
    """Child processes that are killed at the end of a `with` block."""

    def spawn(self, command: list, **options: object) -> subprocess.Popen:
        process = self.enter_context(subprocess.Popen(command, **options))
        self.callback(process.kill)
        return process
