"""Installs and runs the external servers that tests need."""

from __future__ import annotations

import socket
import ssl
import subprocess
import urllib.request
from contextlib import ExitStack
from pathlib import Path

import pytest

REPOSITORY = Path(__file__).resolve().parents[4]


def conda(name: str, *packages: str) -> Path:
    """Returns the directory of the packages' programs."""
    installed = subprocess.run([REPOSITORY / "tests/conda", name, *packages], stdout=subprocess.PIPE, text=True)
    if installed.returncode:
        subprocess.run([REPOSITORY / "tests/without", name, "it could not be installed"], check=True)
        pytest.skip(f"{name} is not installed")
    return Path(installed.stdout.strip())


def http(url: str, content: bytes | None = None, method: str | None = None, **headers: str) -> bytes:
    """Sends a request to a local server, without a proxy and without verifying its certificate."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=ssl._create_unverified_context()))
    with opener.open(urllib.request.Request(url, content, headers, method=method), timeout=120) as reply:
        return reply.read()


class Programs(ExitStack):
    def reserve_port(self) -> int:
        """A bound socket that does not listen keeps the kernel from assigning its port to others."""
        reserved = self.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        return reserved.getsockname()[1]

    def spawn(self, command: list, **options: object) -> subprocess.Popen:
        process = self.enter_context(subprocess.Popen(command, **options))
        self.callback(process.kill)
        return process
