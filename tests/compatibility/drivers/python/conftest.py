"""Shared fixtures: a server, a replica set, a client and a per-test database."""

import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from pymongo import MongoClient
from pymongo.collection import Collection
from pymongo.database import Database

from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Server

Document = dict[str, Any]

# The driver's default, which the specifications assume.
DRIVER_HEARTBEAT_MILLIS = 10_000


@pytest.fixture(scope="session")
def server() -> Iterator[Server]:
    """A shared server. Tests that stop or reconfigure a server start their own."""
    with Server("--setParameter", "enableTestCommands=1") as server:
        yield server


@pytest.fixture(scope="session")
def client(server: Server) -> Iterator[MongoClient[Document]]:
    with server.client() as client:
        yield client


@pytest.fixture(scope="session")
def members() -> Iterator[ReplicaSet]:
    """A shared replica set. Tests must leave it with a primary and no enabled fail points."""
    with ReplicaSet(heartbeat_millis=DRIVER_HEARTBEAT_MILLIS).start(3, *TEST_COMMANDS) as members:
        yield members


@pytest.fixture
def database(client: MongoClient[Document]) -> Iterator[Database[Document]]:
    name = f"test_{uuid.uuid4().hex[:12]}"
    yield client[name]
    client.drop_database(name)


@pytest.fixture
def collection(database: Database[Document]) -> Collection[Document]:
    return database["things"]
