"""Requests that read or copy one long string many times. The server's teardown fails after a stall."""

from collections.abc import Iterator
from contextlib import closing
from functools import reduce
from pathlib import Path
from random import Random

import pytest
from attacker import PASSWORD, USER, Connection
from bson import Code, Regex
from observers import LIMIT, TOLERATED_MIB, memory_mib
from operands import Document

from harness.fail_points import fail_point
from harness.server import TEST_COMMANDS, Client, Server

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
    "audited index name": {"dropIndexes": "items", "index": LONG},
    "audited new name": {"renameCollection": "hostile.items", "to": f"hostile.{LONG}", "$db": "admin"},
    "audited code": {"renameCollection": "hostile.items", "to": Code(LONG), "$db": "admin"},
    "audited role name": {"dropRole": LONG},
    "audited index builds": {"createIndexes": LONG, "indexes": [{"key": {"a": 1}, "name": name} for name in NAMES]},
}


@pytest.fixture(scope="module")
def audit_log(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("audit") / "events"


@pytest.fixture(scope="module")
def server(audit_log: Path) -> Iterator[Server]:
    audit = ["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath", str(audit_log)]
    with Server(*LIMIT, "--auth", *audit, *TEST_COMMANDS, "--setParameter", "quireCpuStallMillis=500") as server:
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
    with closing(Connection(server)) as connection, server.client(username="root", password="secret") as root:
        assert not connection.run(REQUESTS[request_name] | {"maxTimeMS": 200})["ok"]

        # A command that has timed out is audited, although it may be invalid.
        with fail_point(root, "maxTimeAlwaysTimeOut", "alwaysOn"):
            assert not connection.run(REQUESTS[request_name] | {"maxTimeMS": 200})["ok"]

    assert memory_mib(server) <= TOLERATED_MIB
    assert audit_log.stat().st_size - logged < 1 << 20


def test_long_role_is_not_repeated_in_every_audit_record(server: Server, audit_log: Path, owner: Client) -> None:
    role = "r" * 30_000
    owner.hostile.command("createRole", role, privileges=[], roles=["readWrite"])
    owner.hostile.command("createUser", "writer", pwd=PASSWORD, roles=[role])
    namespaces = [{"ns": f"hostile.{name}"} for name in NAMES[:600]]
    inserts = [{"insert": number, "document": {}} for number in range(600)]

    logged = audit_log.stat().st_size
    with closing(Connection(server, "writer")) as connection:
        assert connection.run({"bulkWrite": 1, "nsInfo": namespaces, "ops": inserts, "$db": "admin"})["nInserted"] == 600

    records = audit_log.read_bytes()[logged:]
    assert records.count(b'"createCollection"') == 600
    assert 0 < records.count(role.encode()) < 300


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


def update(change: Document, **options: object) -> Document:
    return {"update": "items", "updates": [{"q": {}, "u": {"$set": change}, **options}]}


HUGE = "x" * 7_000_000
DEEP = ".".join("x" * 190)
FILTERED = {"arrayFilters": [{"j": 1}]}
RANGES = {HUGE: {"$elemMatch": {name: {"$gt": 1} for name in "abcdefgh"}}, "$or": [{name: 1} for name in "abcdefgh"]}
COPIES = {
    "merged paths with a long end": update({f"a.$[].{DEEP}.{HUGE}": 1, f"a.$[j].{DEEP}.y": 1}, **FILTERED),
    "merged paths with a long start": update({f"a.$[].{HUGE}.{DEEP}.y": 1, f"a.$[j].{HUGE}.{DEEP}.z": 1}, **FILTERED),
    "nested value": update({HUGE: reduce(lambda inner, _: {"a": inner}, range(170), 1)}),
    "filter shape": {"planCacheClear": "items", "query": {HUGE * 2: {"$all": list(range(32))}}},
    "advice on a view": {"quireAdviseIndex": {"find": "view"}},
}


@pytest.mark.tier2
@pytest.mark.parametrize("request_name", COPIES)
def test_copies_of_a_long_path_obey_the_memory_limit(request_name: str) -> None:
    # Only versions before 5.0 check the names in an update's values.
    with Server(*LIMIT, "--emulateVersion=4.4") as server, server.client() as client:
        client.hostile.items.insert_one({"a": [1]})
        client.hostile.create_collection("view", viewOn="items", pipeline=[{"$match": RANGES}])

        client.hostile.command(COPIES[request_name], check=False)
        assert memory_mib(server) <= TOLERATED_MIB


def test_command_that_was_not_authorised_is_not_audited_as_a_change(server: Server, audit_log: Path, owner: Client) -> None:
    interruption = {"failCommands": ["dropDatabase"], "errorCode": 50}
    with server.client(username="root", password="secret") as root, fail_point(root, "failCommand", "alwaysOn", **interruption):
        assert not owner.other.command("dropDatabase", check=False)["ok"]
    assert b'"atype":"dropDatabase"' not in audit_log.read_bytes()


def test_meta_field_is_not_copied_for_each_field_of_a_long_key() -> None:
    key = {f"meta.{number:x}": True for number in range(700_000)}
    with Server(*LIMIT) as server, server.client() as client:
        client.hostile.create_collection("series", timeseries={"timeField": "t", "metaField": "m" * 1024})

        reply = client.hostile.command("createIndexes", "system.buckets.series", indexes=[{"key": key, "name": "i"}], check=False)
        assert not reply["ok"]
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.mark.parametrize(
    "join",
    [
        {"$lookup": {"from": "items", "localField": "a", "foreignField": "n" * 20_000, "as": "joined"}},
        {"$graphLookup": {"from": "items", "startWith": "$a", "connectFromField": "a", "connectToField": "n" * 20_000, "as": "joined"}},
    ],
    ids=["$lookup", "$graphLookup"],
)
def test_join_on_a_long_path_obeys_the_memory_limit(join: Document) -> None:
    with Server(*LIMIT) as server, server.client(retryReads=False) as client:
        client.hostile.items.insert_one({"a": [Regex(name) for name in NAMES]})

        client.hostile.command("aggregate", "items", pipeline=[join], cursor={}, check=False)
        assert memory_mib(server) <= TOLERATED_MIB


def test_merge_on_nested_fields_obeys_the_memory_limit() -> None:
    paths = [".".join("a" * depth) for depth in range(1, 33)]
    pipeline = [{"$project": {paths[-1]: {"$concat": ["$text"] * 4}}}, {"$merge": {"into": "target", "on": paths}}]
    with Server(*LIMIT) as server, server.client() as client:
        client.hostile.items.insert_one({"text": HUGE})
        client.hostile.target.create_index(paths, name="nested", unique=True)

        assert not client.hostile.command("aggregate", "items", pipeline=pipeline, cursor={}, check=False)["ok"]
        assert memory_mib(server) <= TOLERATED_MIB
