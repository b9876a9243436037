"""Fixtures of the search suite."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from pymongo.database import Database


from quired import Quired  # noqa: E402


@pytest.fixture(scope="module")
def server() -> Iterator[Quired]:
    with Quired() as started:
        yield started
        assert not [line for line in started.lines if "panicked" in line]


@pytest.fixture
def db(server: Quired) -> Iterator[Database]:
    """An empty database."""
    with server.client() as client:
        yield client.search
        client.drop_database("search")
