"""Transactions, cursors, connections and statistics keep memory between requests, when no operation can be cancelled to free it."""

import random
import socket
import struct
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import reduce
from pathlib import Path
from uuid import uuid4

import bson
import pytest
from attacker import error_of, read_reply
from bson import Binary, Int64, Regex
from bson.raw_bson import RawBSONDocument
from observers import LIMIT, TOLERATED_MIB, Bystander, memory_mib, status_mib
from operands import Document
from pymongo.database import Database
from pymongo.errors import PyMongoError

from harness.scaling_requests import fields
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually
from harness.wire import op_msg

pytestmark = pytest.mark.tier2

STATE_EVICTED = 7148004

# Returns the commands of the round with this number.
Round = Callable[[int], list[Document]]

WILDCARD_INDEX = {"key": {"$**": 1}, "name": "wildcard", "wildcardProjection": {"a": 1, "p" * 1000: fields(400)}}


@pytest.fixture
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    """Afterwards, checks that the memory stayed within the limit, and that another database is served."""
    options = getattr(request, "param", ())
    with Server(*LIMIT, *TEST_COMMANDS, *options) as server, server.client(retryReads=False, retryWrites=False) as client:
        client.hostile.unique.create_index("a", unique=True, collation={"locale": "en", "strength": 5})
        client.hostile.items.insert_many({"a": 1} for _ in range(9))
        client.hostile.large.insert_one({"a": [1, 2, 3, "x" * 4_000_000]})
        bystander = Bystander(client.bystander)
        cursor = bystander.items.find(batch_size=2)
        next(cursor)

        yield server

        bystander.work()
        assert len(list(cursor)) == Bystander.DOCUMENTS - 1
        assert memory_mib(server) <= TOLERATED_MIB


def evictions(server: Server) -> int:
    return sum(f'"id":{STATE_EVICTED}' in line for line in server.lines)


def first_error(server: Server, held: ExitStack, rounds: int, commands: Round) -> str | None:
    """Sends the rounds on a new connection, until a command fails."""
    connection = held.enter_context(socket.create_connection(("127.0.0.1", server.port)))
    replies = held.enter_context(connection.makefile("rb"))
    for number in range(rounds):
        for command in commands(number):
            connection.sendall(op_msg({**command, "$db": command.get("$db", "hostile")}))
            if error := error_of(read_reply(replies)):
                return error["errmsg"]
        assert status_mib(server.pid, "VmRSS") <= TOLERATED_MIB
    return None


def transaction(first: Document, *others: Document) -> list[Document]:
    options = {"lsid": {"id": Binary.from_uuid(uuid4())}, "txnNumber": Int64(1), "autocommit": False}
    return [statement | options for statement in [first | {"startTransaction": True}, *others]]


def insert(collection: str, value: object) -> Document:
    return {"insert": collection, "documents": [{"a": value}]}


RESERVED: dict[str, Round] = {
    "uncommitted options": lambda _: transaction({"create": "new", "validator": {"$comment": "x" * 500_000}}),
    "uncommitted wildcard paths": lambda _: transaction({"createIndexes": "new", "indexes": [WILDCARD_INDEX]}),
    "many locked keys": lambda number: transaction(insert("unique", list(range(1000 * number, 1000 * (number + 1))))),
    "long locked keys": lambda number: transaction(insert("unique", str(number) + "\ufdfa" * 400)),
    "unwound document": lambda _: [{"aggregate": "large", "pipeline": [{"$unwind": "$a"}], "cursor": {"batchSize": 1}}],
    "dropped index": lambda _: [
        {"createIndexes": "items", "indexes": [WILDCARD_INDEX]},
        {"find": "items", "filter": {"a": 1}, "batchSize": 1},
        {"dropIndexes": "items", "index": "wildcard"},
    ],
}


@pytest.mark.parametrize("kind", RESERVED)
def test_state_counts_for_its_share(server: Server, kind: str) -> None:
    with ExitStack() as held:
        assert "memory.requestsGB" in first_error(server, held, 5000, RESERVED[kind])

    # The share is 128 MiB.
    assert status_mib(server.pid, "RssAnon") < 300
    assert not evictions(server)


def test_caches_of_uncommitted_collections_are_cleared(server: Server) -> None:
    create = {"create": "new", "validator": {"$expr": {"$in": ["$a", {"$range": [0, 600]}]}}}
    with ExitStack() as held:
        assert not first_error(server, held, 7000, lambda _: transaction(create, insert("new", 1)))
    assert not evictions(server)


def growing_branches(count: int) -> list[Document]:
    """Returns conditions for a profiler filter. The lazy DFA of each gains a state for nearly every character."""
    pattern = "[ab]*a[ab]{20}[^abdfhjlnprtvxzACEGIKMOQSUWY02468]"
    return [{"ns": f"hostile.c{number}", "command.comment": Regex(f"{pattern}|{number}")} for number in range(count)]


def fill_caches(database: Database, branches: int) -> None:
    """Makes each branch keep over 2 MiB."""
    letters = random.Random(1)
    for number in range(branches):
        for _ in range(4):
            # An eviction can refuse the request, or close its connection.
            with suppress(PyMongoError):
                database[f"c{number}"].find_one(comment="".join(letters.choices("ab", k=900)))


def test_caches_of_a_profiler_filter_are_cleared(server: Server) -> None:
    with server.client() as client:
        client.hostile.command("profile", 1, filter={"$or": [*growing_branches(300), {"command.comment": "last"}]})
        fill_caches(client.hostile, 300)

        def is_profiled() -> bool:
            with suppress(PyMongoError):
                client.hostile.items.find_one(comment="last")
                return bool(client.hostile.system.profile.find_one({"command.comment": "last"}))
            return False

        eventually(is_profiled, "the filter still matches")


def test_transactions_keep_no_repeated_fields_of_their_read_concern(server: Server) -> None:
    def with_repeated_level(level: str | None) -> Round:
        levels = bson.encode({"level": level})[4:-1] * 70_000
        concern = RawBSONDocument(struct.pack("<i", len(levels) + 5) + levels + b"\0")
        return lambda _: transaction({"find": "items", "readConcern": concern})

    # Like MongoDB, the server ignores null fields.
    with ExitStack() as held:
        assert first_error(server, held, 1, with_repeated_level("local")) == "BSON field 'readConcern.level' is a duplicate field"
        assert not first_error(server, held, 400, with_repeated_level(None))
    assert status_mib(server.pid, "RssAnon") < 200


def provoke_eviction(server: Server, databases: int = 1) -> None:
    def leak(number: int) -> list[Document]:
        # The server measures periodically, and never frees what is leaked in between.
        time.sleep(0.005)
        return [{"quireDefect": "leak", "$db": f"hostile{number % databases or ''}"}]

    # The eviction may include the connection.
    with ExitStack() as held, suppress(ConnectionError):
        first_error(server, held, 1100, leak)
    eventually(lambda: evictions(server), "the eviction is logged")


def test_leaking_database_is_suspended_and_loses_its_transactions(server: Server) -> None:
    with server.client() as client, ExitStack() as held:
        assert not first_error(server, held, 3, lambda _: transaction({"find": "items"}))
        assert not first_error(server, held, 1, lambda _: transaction({"find": "items", "$db": "other"}))

        # A database that keeps trying must not leak any further.
        for _ in range(5):
            provoke_eviction(server)
        assert client.admin.command("serverStatus")["transactions"]["currentOpen"] == 1


def test_drop_outlasts_the_evictions_of_a_suspended_database(server: Server) -> None:
    with server.client() as client, ExitStack() as held:
        delay = {"failCommands": ["drop"], "blockConnection": True, "blockTimeMS": 1000}
        client.admin.command("configureFailPoint", "failCommand", mode="alwaysOn", data=delay)
        for _ in range(5):
            provoke_eviction(server)

        def is_dropped() -> bool:
            # An eviction can close the connection just before or after the command.
            with suppress(ConnectionError):
                return not first_error(server, held, 1, lambda _: [{"drop": "items"}])
            return False

        assert any(is_dropped() for _ in range(5))


def test_small_leaks_of_several_databases_add_up(server: Server) -> None:
    provoke_eviction(server, databases=8)


def excluding(values: list[str]) -> Document:
    """Returns a query whose cursor keeps the distinct values."""
    return {"find": "items", "filter": {"a": {"$nin": values}}, "batchSize": 1}


@pytest.mark.parametrize("server", [("--requestMemoryGB", "0.5")], indirect=True)
def test_lasting_shortage_evicts_a_database_within_its_share(server: Server) -> None:
    def until_evicted(command: Document) -> Round:
        return lambda _: [] if evictions(server) else [command]

    # A shortage begins below the threshold for refusals, so a slow client is evicted before it is refused.
    with ExitStack() as held, suppress(ConnectionError):
        first_error(server, held, 5000, until_evicted(excluding(["x" * 200_000])))
        first_error(server, held, 60, until_evicted({"quireDefect": "leak"}))
    eventually(lambda: evictions(server) and status_mib(server.pid, "RssAnon") < 250, "the cursors are evicted")


def test_refusal_within_the_share_names_the_process_limit() -> None:
    with Server(*LIMIT, *TEST_COMMANDS, "--requestMemoryGB", "0.5") as server, server.client() as client:
        client.other.items.insert_many({"a": 1} for _ in range(9))

        def leak_then_open_cursor(_: int) -> list[Document]:
            # No eviction frees a leak, but one can close its connection.
            with ExitStack() as leaking, suppress(ConnectionError):
                first_error(server, leaking, 4, lambda _: [{"quireDefect": "leak"}])
            return [excluding(["x" * 200_000]) | {"$db": "other"}]

        with ExitStack() as held:
            error = first_error(server, held, 500, leak_then_open_cursor)
        assert error.startswith("the server is near its memory limit")
        assert "memory.limitGB" in error


def test_eviction_includes_a_waiting_cursor(server: Server) -> None:
    with server.client() as client, client.start_session() as session, ThreadPoolExecutor() as pool:
        client.hostile.create_collection("log", capped=True, size=4096).insert_one({})
        cursor = client.hostile.command("find", "log", tailable=True, awaitData=True, session=session)["cursor"]
        waiting = pool.submit(client.hostile.command, "getMore", cursor["id"], collection="log", maxTimeMS=120_000, session=session)
        eventually(lambda: client.admin.command("currentOp", op="getmore")["inprog"], "the cursor waits")

        provoke_eviction(server)
        assert isinstance(waiting.exception(), PyMongoError)


@pytest.mark.parametrize(
    "options",
    [
        {"compression": ["zlib"] * 250_000},
        {"speculativeAuthenticate": {"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": b"n,,n=user,r=nonce", "db": "d" * 4_000_000}},
    ],
)
def test_connections_keep_little_of_their_handshake(server: Server, options: Document) -> None:
    with ExitStack() as held:
        for _ in range(60):
            first_error(server, held, 1, lambda _: [{"hello": 1} | options])
        assert status_mib(server.pid, "RssAnon") < 200


def test_statistics_keep_nested_shapes_encoded(server: Server) -> None:
    chain = reduce(lambda inner, _: {"a": inner}, range(90), 1)
    with server.client() as client, ExitStack() as held:
        client.admin.command("setParameter", internalQueryStatsRateLimit=-1)
        assert not first_error(server, held, 400, lambda number: [{"find": f"c{number}", "projection": dict.fromkeys("abcdefghijklmnop", chain)}])
        assert len(list(client.admin.aggregate([{"$queryStats": {}}, {"$project": {"keyHash": 1}}]))) >= 400
    assert status_mib(server.pid, "RssAnon") < 200


def test_mapped_files_of_search_cursors_count_for_their_index() -> None:
    """All indexes may use a quarter of the limit. That must run out before the kernel's 65,530 mappings do."""
    limit_gb, versions = 256, 20
    mapping_bytes_min = (limit_gb << 30) // 4 // 65_530
    vector = [0.5] * 4096
    field = {"type": "vector", "path": "vector", "numDimensions": len(vector), "similarity": "euclidean"}
    search = {"index": "default", "path": "vector", "queryVector": vector, "exact": True, "limit": 9}

    with Server("--memoryLimitGB", str(limit_gb)) as server, server.client() as client, ExitStack() as cursors:
        items = client.hostile.items
        items.insert_many({"vector": vector} for _ in range(64))
        items.create_search_index({"type": "vectorSearch", "definition": {"fields": [field]}})

        def index_bytes() -> int:
            return next(items.list_search_indexes())["statusDetail"][0]["memoryBytes"]

        def mapped_files() -> int:
            return Path(f"/proc/{server.pid}/maps").read_text().count(".segment")

        for _ in range(2 * versions):
            items.update_many({}, {"$inc": {"vector.0": 1}})
            cursors.enter_context(items.aggregate([{"$vectorSearch": search}], batchSize=1))
        assert mapped_files() >= versions
        assert index_bytes() > mapped_files() * mapping_bytes_min

        cursors.close()
        eventually(lambda: index_bytes() < versions * mapping_bytes_min, "the files no longer count")
