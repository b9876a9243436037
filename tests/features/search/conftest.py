"""Fixtures of the search suite."""

from collections.abc import Iterator

import pytest
from pymongo.database import Database

from harness.server import Server


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with Server() as started:
        yield started
        assert not [line for line in started.lines if "panicked" in line]


@pytest.fixture
def db(server: Server) -> Iterator[Database]:
    """An empty database."""
    with server.client() as client:
        yield client.search
        client.drop_database("search")
