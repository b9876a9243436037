"""Fixtures of the scaling suite: a server with authentication and a small memory limit."""

from collections.abc import Iterator

import pytest
from monitored_server import ObservedServer


@pytest.fixture(scope="module")
def shared_server() -> Iterator[ObservedServer]:
    with ObservedServer() as server:
        yield server


@pytest.fixture
def server(shared_server: ObservedServer) -> ObservedServer:
    """The module's server, started again if an earlier test crashed it."""
    shared_server.ensure_running()
    return shared_server
