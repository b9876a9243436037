"""Server fixture for the Beanie tests."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest


from quired import Quired  # noqa: E402


@pytest.fixture(scope="session")
def server() -> Iterator[Quired]:
    with Quired() as server:
        yield server
