"""pytest fixtures: one server per session, whose databases are restored before each test.

Each pytest-xdist worker is a session, and has its own server.
"""

from collections.abc import Iterator
from typing import Any

import pytest

from quired import Control, Quired

# A snapshot name that tests are unlikely to use.
CLEAN = "quired_pytest"


@pytest.fixture(scope="session")
def quired() -> Iterator[Quired]:
    """The session's server."""
    with Quired() as server:
        yield server


@pytest.fixture(scope="session")
def quired_client(quired: Quired) -> Iterator[Any]:
    """A `MongoClient` for the whole session. Tests should use `mongo_client`."""
    pymongo = pytest.importorskip("pymongo")
    with pymongo.MongoClient(quired.uri) as client:
        yield client


@pytest.fixture(scope="session")
def quired_data(quired_client: Any) -> None:
    """Override this fixture to load the data that every test starts with."""


@pytest.fixture(scope="session")
def _quired_clean(quired_client: Any, quired_data: object) -> Control:
    control = Control(quired_client)
    control.snapshot(CLEAN)
    return control


@pytest.fixture
def quired_control(_quired_clean: Control) -> Control:
    """Controls the server's snapshots, clock and random seed."""
    return _quired_clean


@pytest.fixture
def mongo_client(quired_client: Any, _quired_clean: Control) -> Any:
    """A `MongoClient`, after resetting the databases and the clock. A test's data stays available for inspection
    until the next test starts."""
    _quired_clean.reset_time()
    _quired_clean.restore(CLEAN)
    return quired_client
