"""Server fixture for the Beanie tests."""

from collections.abc import Iterator

import pytest

from harness.server import Server


@pytest.fixture(scope="session")
def server() -> Iterator[Server]:
    with Server() as server:
        yield server
