"""Commands that visit the state of all clients must neither stall a CPU nor hold a shared lock for long.

The `Server` fixture fails after a stall.
"""

from collections.abc import Iterator
from contextlib import ExitStack
from uuid import uuid4

import pytest
from bson import Binary, Int64
from bson.binary import SENSITIVE_SUBTYPE
from operands import Document
from pymongo.errors import OperationFailure
from test_mechanisms import endless, isolation, send_without_reading

from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Client, Server
from harness.waiting import eventually

CURSORS = 3000
WAITING = 600
TRANSACTIONS = 2000
SHAPES = 200
WIDE = {f"{number:x}": None for number in range(1500)}


def counted(stage: Document) -> Document:
    return {"aggregate": 1, "pipeline": [stage, {"$count": "n"}], "cursor": {}}


def hashed_with(key_bytes: int) -> Document:
    key = Binary(b"k" * key_bytes, SENSITIVE_SUBTYPE)
    return counted({"$queryStats": {"transformIdentifiers": {"algorithm": "hmac-sha-256", "hmacKey": key}}})


def new_session() -> Document:
    return {"id": Binary.from_uuid(uuid4())}


ABSENT_USERS = [{"user": str(number), "db": "absent"} for number in range(100_000)]
LISTINGS = {
    "operations": counted({"$currentOp": {}}),
    "cursors": counted({"$currentOp": {"idleCursors": True, "idleConnections": True}}),
    "sessions": counted({"$listLocalSessions": {}}),
    "query statistics": counted({"$queryStats": {}}),
    "hashed query statistics": hashed_with(32),
    "query statistics under a long key": hashed_with(1 << 20),
    "endSessions": {"endSessions": [new_session()]},
    "killAllSessions": {"killAllSessions": ABSENT_USERS},
    "killAllSessionsByPattern": {"killAllSessionsByPattern": [{"users": ABSENT_USERS}]},
    "serverStatus": {"serverStatus": 1},
    "top": {"top": 1},
}


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    """A client of a server with many query shapes, cursors, transactions and waiting operations."""
    with ReplicaSet() as members, ExitStack() as held:
        server = members.server("--memoryLimitGB=2", "--setParameter", "transactionLifetimeLimitSeconds=3600")
        members.initiate([server])
        client = held.enter_context(server.client())
        client.hostile.items.insert_one({})
        client.hostile.create_collection("capped", capped=True, size=4096).insert_one({})

        # The server records a sample of the queries.
        def has_shapes() -> bool:
            for _ in range(20):
                client.hostile.items.find_one({f"{uuid4().hex}{'.a' * 170}": 1 for _ in range(30)})
            return client.admin.command(LISTINGS["query statistics"])["cursor"]["firstBatch"][0]["n"] >= SHAPES

        eventually(has_shapes, "the query shapes to be recorded")

        for _ in range(CURSORS):
            client.hostile.command("find", "items", batchSize=0, comment=WIDE)

        for _ in range(TRANSACTIONS):
            session = held.enter_context(client.start_session())
            session.start_transaction()
            client.hostile.items.find_one(session=session)

        for _ in range(WAITING):
            session = held.enter_context(client.start_session())
            cursor = client.hostile.command("find", "capped", tailable=True, awaitData=True, comment=WIDE, session=session)["cursor"]
            get_more = {"getMore": Int64(cursor["id"]), "collection": "capped", "maxTimeMS": 3_600_000}
            send_without_reading(server, held, get_more | {"lsid": session.session_id, "comment": WIDE})

        client.admin.command("setParameter", quireCpuStallMillis=250)
        yield client


@pytest.mark.tier2
@pytest.mark.parametrize("listing", LISTINGS)
def test_listing_does_not_stall(client: Client, listing: str) -> None:
    before = isolation(client)["cpuStalls"]
    client.admin.command(LISTINGS[listing])
    assert isolation(client)["cpuStalls"] == before


@pytest.mark.tier2
def test_every_idle_cursor_is_listed_once(client: Client) -> None:
    pipeline = [{"$currentOp": {"idleCursors": True}}, {"$match": {"type": "idleCursor"}}, {"$project": {"id": "$cursor.cursorId"}}]
    ids = [cursor["id"] for cursor in client.admin.aggregate(pipeline)]
    assert len(ids) == len(set(ids)) == CURSORS


@pytest.mark.tier2
def test_databases_are_listed_without_a_stall_under_large_roles() -> None:
    privileges = [{"resource": {"db": "hostile", "collection": str(number)}, "actions": ["find"]} for number in range(150_000)]
    with Server("--memoryLimitGB=2", "--auth") as server:
        with server.client() as anonymous:
            anonymous.admin.command("createUser", "root", pwd="secret", roles=["root"])

        with server.client(username="root", password="secret") as root:
            for number in range(3000):
                root[f"other{number}"].command("create", "view", viewOn="items")
            roles = [f"role{number}" for number in range(15)]
            for number, role in enumerate(roles):
                root.hostile.command("createRole", role, privileges=privileges[number :: len(roles)], roles=[])
            root.hostile.command("createUser", "reader", pwd="secret", roles=roles)

            with server.client(username="reader", password="secret", authSource="hostile") as reader:
                reader.admin.command("ping")
                root.admin.command("setParameter", quireCpuStallMillis=500)
                assert reader.list_database_names() == []


@pytest.mark.tier2
def test_large_role_is_changed_without_a_stall() -> None:
    privileges = [{"resource": {"db": "hostile", "collection": str(number)}, "actions": ["find"]} for number in range(150_000)]
    with Server("--memoryLimitGB=2") as server, server.client() as client:
        client.hostile.command("createRole", "large", privileges=privileges, roles=[])
        client.hostile.command("revokePrivilegesFromRole", "large", privileges=privileges[::2])
        client.hostile.command("grantPrivilegesToRole", "large", privileges=privileges[::4])
        (role,) = client.hostile.command("rolesInfo", "large", showPrivileges="asUserFragment")["userFragment"]["roles"]
        assert role == {"role": "large", "db": "hostile"}


def test_write_concern_has_a_limited_number_of_tags() -> None:
    tags = {str(number): 1 for number in range(1001)}
    with Server() as server, server.client() as client, pytest.raises(OperationFailure, match="at most 1000 tags"):
        client.hostile.command("insert", "items", documents=[{}], writeConcern={"w": tags})


@pytest.mark.tier2
def test_commit_quorum_of_many_indexes_is_searched_without_a_stall() -> None:
    indexes = [{"key": {f"f{number}": 1}, "name": f"{number:06}"} for number in range(20_000)]
    with ReplicaSet().start(1) as cluster, ExitStack() as held:
        client = cluster.direct(cluster.primary())

        def set_quorum(names: list[str]) -> Document:
            return client.hostile.command("setIndexCommitQuorum", "items", indexNames=names, commitQuorum=1, check=False)

        # The lock keeps the request waiting before its indexes are counted.
        client.admin.command("fsync", lock=True)
        send_without_reading(cluster.primary(), held, {"createIndexes": "items", "indexes": indexes})
        eventually(lambda: set_quorum([indexes[0]["name"]])["ok"], "the build to be registered")
        assert set_quorum([indexes[-1]["name"]] * 300_000)["codeName"] == "IndexNotFound"


def test_session_of_a_running_command_is_not_evicted() -> None:
    """Its cursor would be closed, because it has no session."""
    session = new_session()
    with Server(*TEST_COMMANDS, "--setParameter", "maxSessions=1000") as server, server.client() as client, ExitStack() as held:

        def is_cached() -> bool:
            return bool(client.admin.aggregate([{"$listLocalSessions": {}}, {"$match": {"_id.id": session["id"]}}]).to_list())

        send_without_reading(server, held, endless(10) | {"lsid": session})
        eventually(is_cached, "the command to start")

        client.admin.command("refreshSessions", [new_session() for _ in range(700)])
        client.admin.command("refreshLogicalSessionCacheNow")
        assert client.admin.command("serverStatus")["logicalSessionRecordCache"]["activeSessionsCount"] < 10
        assert is_cached()
