"""Requests that refer many times to one long string, which nothing has validated when they are authorised or audited.

The server's teardown fails after a stall.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random

import pytest
from attacker import PASSWORD, USER, Connection
from observers import LIMIT, TOLERATED_MIB, memory_mib
from operands import Document

from harness.server import Client, Server

# Characters of unpredictable length are slow to validate.
LONG = "".join(Random(1).choices("aé€", k=600_000))
COUNT = 50_000
NAMES = [f"{number:x}" for number in range(COUNT)]
BYPASS = {"bypassDocumentValidation": LONG}
NO_OPERATIONS = [{"insert": 0}] * COUNT


def bulk_write(namespace: str) -> Document:
    return {"bulkWrite": 1, "nsInfo": [{"ns": namespace}], "ops": NO_OPERATIONS, "$db": "admin"}


def aggregate(collection: str, stage: Document) -> Document:
    return {"aggregate": collection, "pipeline": [stage] * COUNT, "cursor": {}}


def applied(database: str, command: Document) -> Document:
    return {"applyOps": [{"op": "c", "ns": f"{database}.$cmd", "o": command}]}


REQUESTS = {
    "roles in a database": applied(LONG, {"grantRolesToRole": "role", "roles": NAMES}),
    "users in a database": applied(LONG, {"usersInfo": NAMES}),
    "stages in a database": applied(LONG, aggregate("items", {"$unionWith": "items"})),
    "stages on a collection": aggregate(LONG, {"$collStats": None}),
    "stages with a flag": aggregate("items", {"$out": None}) | BYPASS,
    "explained stages": {"explain": aggregate("items", {"$out": None}) | BYPASS},
    "operations on a collection": bulk_write(f"hostile.{LONG}"),
    "operations without a collection": bulk_write(LONG),
    "operations with a flag": bulk_write("hostile.items") | BYPASS,
    "audited index drops": {"dropIndexes": LONG, "index": NAMES},
    "audited index builds": {"createIndexes": LONG, "indexes": [{"key": {"a": 1}, "name": name} for name in NAMES]},
}


@pytest.fixture(scope="module")
def audit_log(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("audit") / "events"


@pytest.fixture(scope="module")
def server(audit_log: Path) -> Iterator[Server]:
    audit = ["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath", str(audit_log)]
    with Server(*LIMIT, "--auth", *audit, "--setParameter", "quireCpuStallMillis=500") as server:
        with server.client() as client:
            client.admin.command("createUser", "root", pwd="secret", roles=["root"])
        with server.client(username="root", password="secret") as root:
            root.hostile.command("createUser", USER, pwd=PASSWORD, roles=["dbOwner"])
        yield server


@pytest.fixture
def owner(server: Server) -> Iterator[Client]:
    with server.client(username=USER, password=PASSWORD, authSource="hostile") as client:
        yield client


@pytest.mark.parametrize("request_name", REQUESTS)
def test_request_costs_little(server: Server, audit_log: Path, request_name: str) -> None:
    logged = audit_log.stat().st_size
    with closing(Connection(server)) as connection:
        # A command that has timed out is audited, although it may be invalid.
        for limit in [1, 200]:
            assert not connection.run(REQUESTS[request_name] | {"maxTimeMS": limit})["ok"]

    assert memory_mib(server) <= TOLERATED_MIB
    assert audit_log.stat().st_size - logged < 1 << 20


@pytest.mark.tier2
def test_long_key_pattern_is_not_compared_with_each_index(owner: Client) -> None:
    indexes = [{"key": {"a": 1, name: 1}, "name": name} for name in NAMES[20:83]]
    owner.hostile.command("createIndexes", "indexed", indexes=indexes)

    reply = owner.hostile.command("dropIndexes", "indexed", index={"a": LONG * 12, "b": 1}, check=False)
    assert not reply["ok"]


@pytest.mark.tier2
def test_dependencies_of_a_view_are_limited() -> None:
    large = [{"$match": {"text": "x" * 6_000_000}}]
    with Server("--memoryLimitGB=4") as server, server.client() as client:
        for name in "abc":
            client.hostile.create_collection(name, viewOn="items", pipeline=large)
        client.hostile.create_collection("root", viewOn="a", pipeline=[{"$unionWith": name} for name in "abb"])

        reply = client.hostile.command("collMod", "root", viewOn="a", pipeline=[{"$unionWith": name} for name in "bc"], check=False)
        assert reply["codeName"] == "ViewPipelineMaxSizeExceeded"
