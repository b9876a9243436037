"""The memory limit, the fair shares and the stall detector, each with a planted defect or a known attack."""

import itertools
import os
import resource
import selectors
import socket
import statistics
import struct
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from datetime import datetime
from pathlib import Path

import pytest
from attacker import encode, read_reply
from bson import UUID_SUBTYPE, Binary, Decimal128, Int64
from observers import LIMIT, MIB, OVERLOADED, TOLERATED_MIB, Bystander, memory_mib, repeating
from operands import Document
from pymongo import IndexModel, UpdateOne
from pymongo.errors import DuplicateKeyError, ExecutionTimeout, OperationFailure

from harness.fail_points import fail_point
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Client, Server
from harness.waiting import eventually
from harness.wire import MORE_TO_COME, op_compressed

WRITE_CONCERN_FAILED = 64
RESUMED_BUILD_FAILED = 7100020
OLD_READERS_ENDED = 7148003


@pytest.fixture
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    """A server with the usual memory limit, or with the options in an indirect parameter."""
    with Server(*getattr(request, "param", LIMIT), *TEST_COMMANDS) as started:
        yield started
        assert memory_mib(started) <= TOLERATED_MIB


@pytest.fixture
def client(server: Server) -> Iterator[Client]:
    with server.client(maxPoolSize=400, retryReads=False, retryWrites=False) as connected:
        yield connected


def isolation(client: Client) -> Document:
    return client.admin.command("serverStatus")["isolation"]


def hostile_operations(client: Client) -> list[Document]:
    return client.admin.command({"currentOp": 1, "command.comment": "hostile"})["inprog"]


@contextmanager
def running(client: Client, command: Document, connections: int, database: str = "hostile") -> Iterator[list[int]]:
    """Sends a command on many connections, and kills it after the block. Yields the error codes so far."""
    codes = []

    def run() -> None:
        try:
            client[database].command(command, comment="hostile")
        except OperationFailure as error:
            codes.append(error.code)

    def kill_all() -> bool:
        for operation in hostile_operations(client):
            client.admin.command("killOp", op=operation["opid"])
        return all(request.done() for request in requests)

    with ThreadPoolExecutor(connections) as threads:
        requests = [threads.submit(run) for _ in range(connections)]
        try:
            yield codes
        finally:
            eventually(kill_all, "the hostile operations to end")


def computing(expression: Document, n: int = 0) -> Document:
    return {"aggregate": 1, "pipeline": [{"$documents": [{"n": n}]}, {"$project": {"x": expression}}], "cursor": {}}


def endless_loop(elements: object) -> Document:
    """Holds an array of this length, and computes for hours."""
    step: Document = {"$add": ["$$value", 1]}
    for length in [1000, 1000, elements]:
        step = {"$reduce": {"input": {"$range": [0, length]}, "initialValue": elements, "in": step}}
    return step


def endless(elements: int) -> Document:
    return computing(endless_loop("$n"), elements)


def comb(vertices: int) -> Document:
    """Returns a polygon whose edges lie close together, so that validating it takes quadratic time."""
    teeth = [[number / 1e5, 1 + number % 2 * 10] for number in range(vertices + 1)]
    return {"type": "Polygon", "coordinates": [[[0, 0], *teeth, [vertices / 1e5, 0], [0, 0]]]}


def script(body: str) -> Document:
    return computing({"$function": {"body": f"function () {{ {body} }}", "args": [], "lang": "js"}})


@pytest.mark.parametrize("defect", ["allocate", "copy"])
def test_planted_allocation_is_cancelled(client: Client, defect: str) -> None:
    with running(client, {"quireDefect": defect}, 10, "admin") as codes:
        eventually(lambda: len(codes) == 10, "all requests to fail")
    assert set(codes) == {OVERLOADED}
    assert isolation(client)["operationsCancelled"] == 10


@pytest.mark.tier2
def test_planted_allocation_before_a_wait_is_cancelled(server: Server, client: Client) -> None:
    message = encode({"quireDefect": "hold"})
    with ExitStack() as held:
        sockets = [send_without_reading(server, held, {"ping": 1}) for _ in range(spare_connections(client))]
        assert all(connection.recv(1) for connection in sockets)
        for connection in sockets:
            connection.sendall(message)

        eventually(lambda: isolation(client)["operationsCancelled"] > len(sockets) - 500, "most requests to be cancelled")
        Bystander(client.bystander).work()

    # Running operations may use 160 MiB.
    assert memory_mib(server) < 350


def test_validate_obeys_the_memory_limit(client: Client) -> None:
    client.hostile.items.insert_one({"n": 1_000_000})
    client.hostile.command("collMod", "items", validator={"$expr": endless_loop("$n")})
    with running(client, {"validate": "items"}, 20) as codes:
        eventually(lambda: len(codes) >= 15, "most requests to be cancelled")
        assert set(codes) == {OVERLOADED}


def test_interrupted_validate_stops_computing(server: Server, client: Client) -> None:
    client.hostile.items.insert_one({"n": 1000})
    client.hostile.command("collMod", "items", validator={"$expr": endless_loop("$n")})
    with pytest.raises(ExecutionTimeout):
        client.hostile.command("validate", "items", maxTimeMS=100)

    before = server.cpu_seconds()
    time.sleep(1)
    assert server.cpu_seconds() - before < 0.3


@pytest.mark.parametrize("operator", ["$pullAll", "$push", "uniqueItems"])
def test_sort_with_one_large_value_can_be_interrupted(client: Client, operator: str) -> None:
    values = [{"k": "é" * 3_000_000}] + [{"k": f"{number:05}"} for number in range(20_000)]
    statement = {
        "$pullAll": {"q": {}, "u": {"$pullAll": {"values": values}}},
        "$push": {"q": {}, "u": {"$push": {"values": {"$each": [], "$sort": 1}}}},
        "uniqueItems": {"q": {"$jsonSchema": {"properties": {"values": {"uniqueItems": True}}}}, "u": {}},
    }[operator]

    # The server's teardown fails after a stall.
    client.hostile.items.insert_one({"values": values})
    with suppress(ExecutionTimeout):
        client.hostile.command("update", "items", updates=[statement], maxTimeMS=300)


def test_listing_of_many_sessions_can_be_interrupted(server: Server, client: Client) -> None:
    for _ in range(20):
        client.admin.command("refreshSessions", [{"id": Binary(os.urandom(16), UUID_SUBTYPE)} for _ in range(3000)])
    listing = {"aggregate": 1, "pipeline": [{"$listLocalSessions": {}}, {"$count": "sessions"}], "cursor": {}}

    def cpu_seconds_of(command: Document) -> float:
        before = server.cpu_seconds()
        for _ in range(20):
            with suppress(ExecutionTimeout):
                assert client.hostile.command(command)["cursor"]["firstBatch"][0]["sessions"] >= 60_000
        return server.cpu_seconds() - before

    assert cpu_seconds_of(listing | {"maxTimeMS": 2}) < cpu_seconds_of(listing) / 2


def test_small_cursors_count_for_their_share(client: Client) -> None:
    client.hostile.items.insert_many([{}, {}])
    pipeline = [{"$project": {"x": {"$in": ["$a", {"$range": [0, 500]}]}}}]
    with pytest.raises(OperationFailure, match="memory.requestsGB"):
        for _ in range(4000):
            client.hostile.command("aggregate", "items", pipeline=pipeline, cursor={"batchSize": 1})
    client.bystander.items.insert_one({"text": "x" * 4_000_000})


def test_writes_proceed_between_catalog_changes() -> None:
    writes = 50
    with ReplicaSet().start(3, *LIMIT) as cluster, ExitStack() as held:
        primary = cluster.primary()
        client = cluster.direct(primary)
        client.hostile.create_collection("items")
        client.bystander.create_collection("items")
        for _ in range(200):
            connection = held.enter_context(socket.create_connection(("127.0.0.1", primary.port)))
            connection.sendall(encode({"collMod": "items"}) * 200)

        # The requests are pipelined, so that changes during this client's own delays do not count.
        status = encode({"serverStatus": 1, "$db": "admin"})
        insert = encode({"insert": "items", "documents": [{}], "$db": "bystander"})
        writer = held.enter_context(socket.create_connection(("127.0.0.1", primary.port)))
        replies = held.enter_context(writer.makefile("rb"))

        def changes() -> int:
            return read_reply(replies)["metrics"]["commands"]["collMod"]["total"]

        overtaken_by = []
        for _ in range(writes):
            writer.sendall(status + insert + status)
            before = changes()
            assert read_reply(replies)["n"] == 1
            overtaken_by.append(changes() - before)
        assert statistics.median(overtaken_by) < 15, overtaken_by


def test_concurrent_expressions_share_one_limit(client: Client) -> None:
    bystander = Bystander(client.bystander)
    with running(client, endless(1_000_000), 40) as codes:
        eventually(lambda: len(codes) >= 35, "most requests to be cancelled")
        assert set(codes) == {OVERLOADED}
        bystander.work()


@pytest.mark.parametrize(
    "unit, count, expression",
    [
        pytest.param("\u0f71\u0301\u0316", 150_000, "$text", id="combining marks"),
        pytest.param("\ufdfa", 2_000_000, ["$text"] * 10, id="expanding keys"),
        pytest.param("\ufdfa", 2_000_000, {"$cmp": [{"$concat": [first, "$text"]} for first in "aA"]}, id="expanding comparison"),
        pytest.param("a", 400_000, {"$regexFind": {"input": "$text", "regex": "(?:(?=(a*))a)*"}}, id="repeated lookahead"),
        pytest.param("a", 9_000_000, {"$regexFind": {"input": "$text", "regex": "(?=(a*))" * 300}}, id="many lookaheads"),
        pytest.param("a", 1000, {"$regexFind": {"input": "$text", "regex": "(a?)" * 3000}}, id="many groups"),
        pytest.param("a", 2, {"$regexFind": {"input": "$text", "regex": "(?:(?>)|(?>)){20}(?:(?>)){1000}(?!)"}}, id="empty steps"),
        pytest.param("a", 21_000, {"$regexFind": {"input": "$text", "regex": "^.*(?:(?>)|(?>)){5}(?<=a{22000})"}}, id="long lookbehind"),
        pytest.param("a", 9_000_000, {"$regexFind": {"input": "$text", "regex": "^(?:(?!x)(.))*$"}}, id="deep backtracking"),
        pytest.param("a", 100, {"$regexFind": {"input": "$text", "regex": "(?:(a)(?1)?|(?R))+b"}}, id="recursion"),
    ],
)
def test_text_libraries_obey_the_limits(client: Client, unit: str, count: int, expression: object) -> None:
    pipeline = [{"$documents": [{"text": unit * count}]}, {"$group": {"_id": expression}}, {"$count": "n"}]
    # The fixture fails after a stall, or above the memory limit.
    with suppress(OperationFailure):
        client.hostile.aggregate(pipeline, maxTimeMS=1000, collation={"locale": "fr"})


@pytest.mark.parametrize(
    "values",
    [
        pytest.param(["\u0301" * 60_000 + last for last in "abcdefghij"], id="common prefix"),
        pytest.param(["z" * 1_500_000] + ["a"] * 100_000, id="one long string"),
        pytest.param(["a" + "\u0344" * 7_900_000, "A"], id="ignorable characters"),
        pytest.param([("a" + "\u0344" * 60_000) * 130, "A"], id="sparse letters"),
        pytest.param(["0" * 15_000_000, "1"], id="one long number"),
        pytest.param([{"z": [1] * 100_000}] + [{"a": 1}] * 100_000, id="one large document"),
    ],
)
def test_collated_comparisons_are_interrupted(client: Client, values: list[object]) -> None:
    pipeline = [{"$documents": [{"values": values}]}, {"$project": {"size": {"$type": {"$max": "$values"}}}}]
    # The fixture fails after a stall.
    with suppress(ExecutionTimeout):
        client.hostile.aggregate(pipeline, maxTimeMS=2000, collation={"locale": "en", "numericOrdering": True})


@pytest.mark.parametrize("server", [pytest.param(("--memoryLimitGB", "0.25"), id="256 MiB")], indirect=True)
@pytest.mark.parametrize("disconnects", [False, True])
def test_index_build_beyond_the_limit_is_cancelled(server: Server, client: Client, disconnects: bool) -> None:
    items = client.hostile.items
    # The build first collects tens of megabytes of keys. For the last document, its filter then needs two collation keys of 50 MB.
    words = [f"{number:x>1000}" for number in range(100)]
    items.insert_many({"text": "\uffff", "key": words} for _ in range(150))
    text = "\ufdfa" * 262_000
    items.insert_one({"text": text + "b"})
    collation = {"locale": "en", "strength": 5, "caseLevel": True}
    options = {"collation": collation, "partialFilterExpression": {"text": {"$gt": text}}}
    command = {"createIndexes": "items", "indexes": [{"key": {"key": 1}, "name": "key", **options}]}

    if disconnects:
        # The background task takes over the build.
        with ExitStack() as held, fail_point(client, "quireDisk", "alwaysOn", target="log", action="delay", delayMS=1000):
            send_without_reading(server, held, command)
            client.admin.command("waitForFailPoint", "quireDisk", timesEntered=1, maxTimeMS=60_000)
            held.close()
        assert "memory limit" in server.wait_for_log(RESUMED_BUILD_FAILED)["attr"]["error"]
        items.drop_index("key")
    else:
        assert client.hostile.command(command, check=False)["code"] == OVERLOADED

    eventually(lambda: len(items.index_information()) == 1, "the index to be dropped")


def mapped_range(element: object) -> Document:
    return {"$map": {"input": {"$range": [0, "$n"]}, "in": element}}


@pytest.mark.parametrize(
    ("array", "length", "documents", "connections"),
    [
        pytest.param({"$range": [0, "$n"]}, 200_000, 1, 100, id="large array"),
        pytest.param(mapped_range({"$toInt": {"$toString": "$$this"}}), 200_000, 1, 40, id="several time slices"),
        pytest.param(mapped_range("$$this"), 200_000, 5, 40, id="several documents"),
        pytest.param({"$maxN": {"input": "$stored", "n": 1}}, 1, 1, 350, id="more connections than threads"),
        pytest.param({"$function": {"body": "function () { sleep(300); return [0] }", "args": [], "lang": "js"}}, 1, 1, 100, id="scripts"),
    ],
)
def test_concurrent_computations_queue_instead_of_failing(server: Server, client: Client, array: Document, length: int, documents: int, connections: int) -> None:
    client.hostile.items.insert_many({"n": length, "stored": [0] * 40_000} for _ in range(documents))
    request = encode({"aggregate": "items", "pipeline": [{"$project": {"sum": {"$sum": array}}}], "cursor": {}})

    with ExitStack() as held:
        sockets = [held.enter_context(socket.create_connection(("127.0.0.1", server.port))) for _ in range(connections)]
        for connection in sockets:
            connection.sendall(request)
        replies = [read_reply(held.enter_context(connection.makefile("rb"))) for connection in sockets]

    assert [reply["errmsg"] for reply in replies if not reply["ok"]] == []
    for reply in replies:
        assert [document["sum"] for document in reply["cursor"]["firstBatch"]] == [sum(range(length))] * documents


def test_short_requests_do_not_wait_for_deferred_queries(server: Server, client: Client) -> None:
    client.hostile.items.insert_one({"_id": 1, "n": 0})
    with running(client, endless(1000), 300):
        eventually(lambda: len(hostile_operations(client)) >= 190, "the computations to start")

        # A turn of each waiting computation would take 4 s of CPU time.
        before = server.cpu_seconds()
        for _ in range(5):
            client.hostile.items.update_one({"_id": 1}, {"$inc": {"n": 1}})
            assert client.hostile.items.find_one({"_id": 1})
        assert server.cpu_seconds() - before < 20


def test_scan_overtakes_deferred_queries(client: Client) -> None:
    client.hostile.items.insert_many({"n": n} for _ in range(20) for n in range(1000))
    loop = {"$reduce": {"input": {"$range": [0, 10]}, "initialValue": 0, "in": {"$add": ["$$value", "$$this"]}}}
    slow_sum = computing({"$sum": mapped_range(loop)}, 150_000)

    with running(client, slow_sum, 100):
        eventually(lambda: len(hostile_operations(client)) >= 70, "the queries to be deferred")
        assert client.hostile.items.count_documents({"$expr": {"$gte": [{"$toString": "$n"}, ""]}}) == 20_000
        assert len(hostile_operations(client)) >= 20


def test_current_op_shows_measured_memory(client: Client) -> None:
    def holds_array() -> bool:
        return any(16 * MIB < operation["inUseTrackedMemBytes"] < 64 * MIB for operation in hostile_operations(client))

    with running(client, endless(1_000_000), 1):
        eventually(holds_array, "the array to be measured")


def test_one_database_cannot_take_all_threads(client: Client) -> None:
    with running(client, endless(1000), 280) as codes:
        eventually(lambda: codes, "the hostile database to run out of threads")
        total = {"$sum": {"$map": {"input": {"$range": [0, "$n"]}, "in": {"$size": {"$range": [0, "$$this"]}}}}}
        assert client.other.command(computing(total, 3000))["cursor"]["firstBatch"] == [{"x": sum(range(3000))}]


def test_databases_take_turns_in_the_log() -> None:
    writers = 100
    insert = {"insert": "items", "documents": [{"text": "x" * 1_000_000}]}
    with Server(*TEST_COMMANDS, "--memoryLimitGB", "4", "--oplogSize", "500") as server, server.client(maxPoolSize=2 * writers) as client:
        for database in [client.hostile, client.other]:
            database.create_collection("items")
        client.admin.command("configureFailPoint", "quireDisk", mode="alwaysOn", data={"target": "log", "action": "delay", "delayMS": 3000})

        with ThreadPoolExecutor(writers + 1) as threads:
            for _ in range(writers):
                threads.submit(client.hostile.command, insert, comment="hostile")
            eventually(lambda: len(hostile_operations(client)) > writers * 0.7, "the writers to queue")
            threads.submit(client.other.command, insert)
            eventually(lambda: client.admin.command({"currentOp": 1, "ns": "other.items"})["inprog"], "the last writer to queue")
            client.admin.command("configureFailPoint", "quireDisk", mode="off")

        order = [entry["ns"] for entry in client.local.oplog.rs.find({"op": "i"}, {"ns": 1})]
        assert order[order.index("other.items") :].count("hostile.items") > writers * 0.4


@pytest.mark.tier2
def test_writes_with_an_expired_wtimeout_obey_the_limit() -> None:
    insert = {"insert": "items", "documents": [{"text": "x" * 15_000_000}], "writeConcern": {"w": "majority", "wtimeout": 1}}
    with ReplicaSet().start(3, *LIMIT, *TEST_COMMANDS) as cluster, cluster.client() as client:
        client.hostile.create_collection("items")
        queued = 0
        with ExitStack() as stopped, pytest.raises(ExecutionTimeout):
            for secondary in cluster.secondaries():
                stopped.enter_context(fail_point(cluster.direct(secondary), "stopReplProducer", "alwaysOn"))
            for _ in range(20):
                assert client.hostile.command(insert, maxTimeMS=10_000)["writeConcernError"]["code"] == WRITE_CONCERN_FAILED
                queued += 1

        # Two writes fit into the log's window, and the others have passed its queue.
        assert 2 < queued <= 5
        eventually(lambda: client.hostile.items.estimated_document_count() == queued, "the queued writes to commit")
        assert memory_mib(cluster.primary()) <= TOLERATED_MIB


def test_sleeping_scripts_leave_memory_and_threads_for_others(client: Client) -> None:
    client.other.items.insert_many({"text": "x" * 8000} for _ in range(1000))
    with running(client, script("sleep(50000)"), 70):
        eventually(lambda: len(hostile_operations(client)) >= 40, "the scripts to start")
        (group,) = client.other.items.aggregate([{"$group": {"_id": None, "all": {"$push": "$text"}}}])
        assert len(group["all"]) == 1000
        assert client.other.command(script("return 7"))["cursor"]["firstBatch"] == [{"x": 7}]


def test_scripts_of_a_joined_view_leave_workers_for_others() -> None:
    with Server("--memoryLimitGB", "4") as server, server.client() as client:
        client.hostile.items.insert_one({})
        client.hostile.create_collection("view", viewOn="items", pipeline=script("sleep(50000)")["pipeline"][1:])
        with running(client, {"aggregate": "items", "pipeline": [{"$unionWith": "view"}], "cursor": {}}, 90) as codes:
            eventually(lambda: codes or len(hostile_operations(client)) == 90, "the scripts to start")
            assert not codes
            for _ in range(30):
                assert client.other.command(script("return 7"), maxTimeMS=20_000)["cursor"]["firstBatch"] == [{"x": 7}]


def test_scripts_count_towards_the_limit(server: Server, client: Client) -> None:
    peaks = []
    hoarding = script("const held = new Uint8Array(50e6).fill(1); sleep(50000)")
    with repeating(lambda: peaks.append(memory_mib(server))), running(client, hoarding, 20) as codes:
        eventually(lambda: codes.count(OVERLOADED) >= 16, "most scripts to be cancelled")
    assert max(peaks) <= TOLERATED_MIB


@pytest.mark.tier2
def test_scripts_count_while_their_operations_wait_for_a_cpu(server: Server, client: Client) -> None:
    peaks = []
    hoarding = script("const held = new Uint8Array(55e6).fill(1); sleep(50000)")
    with running(client, endless(1000), 60), repeating(lambda: peaks.append(memory_mib(server))):
        with running(client, hoarding, 24) as codes:
            eventually(lambda: codes.count(OVERLOADED) >= 20, "most scripts to be cancelled")
    assert max(peaks) <= TOLERATED_MIB


def test_idle_script_worker_counts_with_its_last_allocation(server: Server, client: Client) -> None:
    body = "function (bytes) { (globalThis.kept ??= []).push(new Uint8Array(bytes).fill(1)); return false }"
    keep = {"$function": {"body": body, "args": ["$fullDocument.bytes"], "lang": "js"}}
    client.hostile.create_collection("items")

    def reported_mib() -> float:
        return isolation(client)["scriptMemoryBytes"] / MIB

    with ExitStack() as held:
        session = held.enter_context(client.start_session())
        pipeline = [{"$changeStream": {}}, {"$match": {"$expr": keep}}]
        cursor = client.hostile.command("aggregate", "items", pipeline=pipeline, cursor={}, session=session)["cursor"]
        send_without_reading(server, held, {"getMore": cursor["id"], "collection": "items", "maxTimeMS": 600_000, "lsid": session.session_id})

        # After the first, each call takes about a millisecond.
        for calls in range(1, 11):
            client.hostile.items.insert_one({"bytes": 4 * MIB})
            eventually(lambda: reported_mib() > 4 * calls, "the allocation to be measured")


def send_without_reading(server: Server, sockets: ExitStack, command: Document) -> socket.socket:
    connection = sockets.enter_context(socket.create_connection(("127.0.0.1", server.port)))
    connection.sendall(encode(command))
    return connection


def hoard_cursors(server: Server, client: Client, held: ExitStack) -> None:
    for length in [100_000, 5000, 1]:
        with pytest.raises(OperationFailure, match="memory.requestsGB"):
            for _ in range(5000):
                client.hostile.command("find", "items", projection={"x": {"$range": [0, length]}}, batchSize=0)


def hoard_replies(server: Server, client: Client, held: ExitStack) -> None:
    client.hostile.items.update_one({}, {"$set": {"text": "x" * 15_000_000}})
    for _ in range(50):
        send_without_reading(server, held, {"findAndModify": "items", "update": {"$set": {"n": 1}}}).recv(1)


def hoard_errors(server: Server, client: Client, held: ExitStack) -> None:
    client.hostile.items.update_one({}, {"$set": {"text": "x" * 15_000_000}})
    for _ in range(50):
        send_without_reading(server, held, {"find": "items", "projection": {"n": {"$toInt": "$text"}}}).recv(1)


def hoard_messages(server: Server, client: Client, held: ExitStack) -> None:
    session = held.enter_context(client.start_session())
    session.start_transaction()
    client.hostile.items.update_one({}, {"$set": {"n": 1}}, session=session)
    for size in [2_000_000] * 22 + [200_000] * 25 + [70_000] * 30:
        send_without_reading(server, held, {"update": "items", "updates": [{"q": {}, "u": {"n": 2}}], "comment": "x" * size})


def hoard_transactions(server: Server, client: Client, held: ExitStack) -> None:
    client.admin.command("setParameter", transactionLifetimeLimitSeconds=3600)
    with pytest.raises(OperationFailure, match="too many open transactions"):
        for _ in range(10_001):
            session = held.enter_context(client.start_session())
            session.start_transaction()
            client.hostile.items.find_one(session=session)


@pytest.mark.parametrize("hoard", [hoard_cursors, hoard_replies, hoard_errors, hoard_messages, hoard_transactions])
def test_idle_database_leaves_a_share_for_others(server: Server, client: Client, hoard: Callable[..., None]) -> None:
    other = client.other
    other.items.insert_many({"n": -n, "text": "x" * 1000} for n in range(30_000))
    other.large.insert_one({"text": "x" * 9_000_000})
    client.hostile.items.insert_one({})

    with ExitStack() as held:
        hoard(server, client, held)
        assert len(list(other.items.find())) == len(list(other.items.find().sort("n"))) == 30_000
        assert len(other.large.find_one()["text"]) == 9_000_000
        with client.start_session() as session, session.start_transaction():
            other.items.insert_one({"text": "x" * 1_000_000}, session=session)


def test_largest_message_leaves_room_for_cursors_and_other_databases(client: Client) -> None:
    items = client.hostile.items
    items.insert_many({"_id": number, "text": "x" * 1000} for number in range(5000))
    large = {"text": "x" * 100_000}

    with ThreadPoolExecutor(1) as thread, client.start_session() as session, session.start_transaction():
        items.delete_one({"_id": 0}, session=session)
        waiting = thread.submit(items.bulk_write, [UpdateOne({"_id": 0}, {"$set": large})] * 470)
        eventually(lambda: client.admin.command("serverStatus")["requestMemory"]["bytes"] > 128 * MIB, "the message to exceed the share")

        assert len(list(items.find())) == 5000
        client.other.items.insert_many(dict(large) for _ in range(450))
    waiting.result()


def test_compressed_messages_count_with_their_full_size(server: Server) -> None:
    message = op_compressed(encode({"find": "items", "comment": "x" * 15_000_000}))
    with ExitStack() as sockets:
        connections = [sockets.enter_context(socket.create_connection(("127.0.0.1", server.port))) for _ in range(80)]
        for connection in connections:
            connection.sendall(message)

        # A compressed message that gets no memory closes its connection.
        answered = [connection for connection in connections if connection.recv(1)]
        assert answered


def test_parsed_validators_do_not_accumulate(client: Client) -> None:
    for number in range(60):
        collection = client.hostile.create_collection(f"c{number}", validator={"$expr": {"$in": ["$n", {"$range": [0, 100_000]}]}})
        collection.insert_one({"n": 1})
    with pytest.raises(OperationFailure, match="failed validation"):
        client.hostile.c0.insert_one({"n": -1})


@pytest.mark.tier3
def test_plan_caches_do_not_accumulate(client: Client) -> None:
    for number in range(800):
        collection = client.hostile[f"c{number}"]
        collection.create_indexes([IndexModel("a"), IndexModel("b")])
        for shape in range(100):
            with suppress(OperationFailure):
                collection.find_one({"a": 1, "b": 1, f"f{shape}": "x" * 3500})
    Bystander(client.bystander).work()


def test_index_filters_of_one_database_are_limited(client: Client) -> None:
    def set_filter(database: str, collection: str) -> None:
        client[database][collection].insert_one({})
        client[database].command("planCacheSetFilter", collection, query={"a": "x" * 600_000}, indexes=["_id_"])

    set_filter("hostile", "first")
    with pytest.raises(OperationFailure, match="index filters"):
        set_filter("hostile", "second")
    set_filter("hostile", "first")
    set_filter("other", "second")


def test_definitions_of_one_database_are_limited(client: Client) -> None:
    view = {"viewOn": "items", "pipeline": [{"$match": {"text": "x" * 3_000_000}}]}
    with pytest.raises(OperationFailure, match="definitions .* of database hostile"):
        for number in range(10):
            client.hostile.command("create", f"v{number}", **view)

    client.other.command("create", "v0", **view)
    client.hostile.v0.drop()
    client.hostile.command("create", "v0", **view)


@pytest.mark.tier2
def test_capped_eviction_with_an_expensive_partial_filter_does_not_stall(client: Client) -> None:
    log = client.hostile.create_collection("log", capped=True, size=1_000_000)
    log.create_index("key", partialFilterExpression={"$or": [{"numbers": {"$lt": -n}} for n in range(4000)]})
    log.insert_many({"numbers": [1] * 1000} for _ in range(15))
    log.insert_one({"text": "x" * 999_900})
    eventually(lambda: log.count_documents({}) == 1, "the old documents to be evicted")


@pytest.mark.tier2
def test_capped_eviction_of_complex_polygons_does_not_stall(client: Client) -> None:
    log = client.hostile.create_collection("log", capped=True, size=4_000_000)
    log.create_index("key", unique=True, partialFilterExpression={"shape": {"$geoWithin": {"$centerSphere": [[50, 50], 0.1]}}})
    log.insert_many({"shape": comb(2000)} for _ in range(15))
    log.insert_one({"text": "x" * 3_990_000})
    assert log.count_documents({}) == 1


@pytest.mark.tier2
def test_capped_eviction_of_expensive_keys_does_not_stall(client: Client) -> None:
    log = client.hostile.create_collection("log", capped=True, size=10**9, max=1)
    log.create_indexes([IndexModel([("places.point", "2dsphere"), (f"f{n}", 1)]) for n in range(60)] + [IndexModel("words")])
    coordinate = Decimal128("2.225073858507201136057409796709131E-308")
    log.insert_one({"places": [{"point": [coordinate, coordinate]}] * 3300})

    log.insert_one({"words": [f"{n:x>3900}" for n in range(1000)]})
    log.insert_one({"_id": "last"})
    assert list(log.find()) == [{"_id": "last"}]


@pytest.mark.tier2
def test_capped_eviction_skips_the_keys_of_an_excluding_partial_index() -> None:
    with Server("--memoryLimitGB", "2", *TEST_COMMANDS) as server, server.client() as client:
        log = client.hostile.create_collection("log", capped=True, size=10**9, max=1)
        log.create_index("keys", unique=True, partialFilterExpression={"indexed": True})
        log.insert_one({"keys": list(range(1_250_000))})

        log.insert_one({"_id": "last"})
        assert list(log.find()) == [{"_id": "last"}]


def test_unique_keys_of_all_indexes_are_limited_together(client: Client) -> None:
    items = client.hostile.items
    items.create_index("a", unique=True)
    items.insert_one({"a": list(range(60_000)), "b": list(range(60_000))})

    with pytest.raises(OperationFailure, match="120000 unique index keys"):
        items.create_index("b", unique=True)
    eventually(lambda: len(items.index_information()) == 2, "the index to be dropped")

    items.delete_many({})
    items.create_index("b", unique=True)
    with pytest.raises(OperationFailure, match="120000 unique index keys"):
        items.insert_one({"a": list(range(60_000)), "b": list(range(60_000))})


@pytest.mark.parametrize("in_transaction", [False, True])
def test_one_of_several_documents_gets_a_contested_key(client: Client, in_transaction: bool) -> None:
    writers, keys_each = 4, 9000
    items = client.hostile.items
    items.create_index("keys", unique=True)

    def insert(keys: list[int]) -> bool:
        try:
            with client.start_session() as session:
                if in_transaction:
                    session.with_transaction(lambda _: items.insert_one({"keys": keys}, session=session))
                else:
                    items.insert_one({"keys": keys})
        except DuplicateKeyError:
            return False
        return True

    for contested in (-1, 10**9):
        documents = [[contested, *range(n * keys_each, (n + 1) * keys_each)] for n in range(writers)]
        with ThreadPoolExecutor(writers + 1) as pool:
            assert sum(pool.map(insert, [*documents, [contested]])) == 1
        assert items.delete_many({}).deleted_count == 1


@pytest.mark.tier2
def test_wtimeout_does_not_fail_documents_with_many_unique_keys(client: Client) -> None:
    items = client.hostile.items
    items.create_index("keys", unique=True)
    documents = [{"keys": list(range(n * 60_000, (n + 1) * 60_000))} for n in range(5)]

    reply = client.hostile.command("insert", "items", documents=documents, writeConcern={"w": "majority", "wtimeout": 1})
    assert reply["n"] == len(documents)


@pytest.mark.tier3
def test_many_writers_with_many_unique_keys_do_not_stall() -> None:
    writers, keys_each = 48, 90_000
    with Server("--memoryLimitGB", "8", *TEST_COMMANDS) as server, server.client() as client:
        items = client.hostile.items
        items.create_index("keys", unique=True)
        items.insert_one({"keys": [-1, -2]})
        with ThreadPoolExecutor(writers) as pool:
            list(pool.map(lambda n: items.insert_one({"keys": list(range(n * keys_each, (n + 1) * keys_each))}), range(writers)))


@pytest.mark.tier3
def test_requests_hold_no_threads_during_a_large_commit() -> None:
    connections = 300
    with Server("--memoryLimitGB", "4", *TEST_COMMANDS) as server, server.client(maxPoolSize=connections + 10) as client:
        # The commit itself is a known stall.
        client.admin.command("setParameter", quireCpuStallMillis=60_000, transactionLifetimeLimitSeconds=600)
        items = client.hostile.items
        items.create_index("keys", unique=True)
        threads = []

        def count_threads() -> None:
            threads.append(len(os.listdir(f"/proc/{server.pid}/task")))

        def use_sequencer() -> None:
            client.admin.command("serverStatus")
            client.other.items.update_one({"_id": 1}, {"$inc": {"n": 1}}, upsert=True)

        with client.start_session() as session, ExitStack() as running:
            session.start_transaction()
            for n in range(10):
                items.insert_one({"keys": list(range(n * 99_000, (n + 1) * 99_000))}, session=session)
            for step in [count_threads, *[use_sequencer] * connections]:
                running.enter_context(repeating(step))
            session.commit_transaction()
        assert max(threads) < connections / 2


@pytest.mark.tier2
def test_transaction_yields_while_it_buffers_many_keys() -> None:
    with Server("--memoryLimitGB", "4", *TEST_COMMANDS) as server, server.client() as client:
        client.hostile.items.create_index("keys")
        with client.start_session() as session:
            session.start_transaction()
            client.hostile.items.insert_one({"keys": list(range(1_000_000))}, session=session)


@pytest.mark.tier2
def test_many_unique_keys_and_small_expensive_deletes_stall_no_member() -> None:
    databases = 12
    with ReplicaSet().start(3, "--memoryLimitGB", "2", *TEST_COMMANDS) as cluster, cluster.client(w=3) as client:
        collections = [client[f"hostile{n}"].items for n in range(databases)]
        for items in collections:
            items.create_index("keys", unique=True)
            items.insert_one({"keys": [-1, -2]})
        with ThreadPoolExecutor(databases) as pool:
            list(pool.map(lambda items: items.insert_one({"keys": list(range(99_000))}), collections))

        large = client.hostile.large
        large.create_index("keys")
        large.insert_one({"keys": list(range(1_000_000))})
        # Fast commits let the members return to applying entries on the threads that receive them.
        for _ in range(200):
            client.hostile.small.insert_one({})
        assert large.delete_one({}).deleted_count == 1


@pytest.mark.tier2
def test_scan_over_invisible_keys_is_interrupted(client: Client) -> None:
    items = client.hostile.items
    items.create_index("keys")
    with client.start_session(snapshot=True) as session:
        assert items.find_one(session=session) is None
        for start in range(0, 2_000_000, 20_000):
            items.insert_one({"keys": list(range(start, start + 20_000))})

        for direction in [1, -1]:
            with pytest.raises(ExecutionTimeout):
                items.find_one({"keys": {"$gte": 0}}, sort=[("keys", direction)], max_time_ms=20, session=session)
        assert items.find_one({"keys": {"$gte": 0}}, session=session) is None


@pytest.mark.tier3
def test_sessions_with_large_results_obey_the_limit(server: Server, client: Client) -> None:
    client.hostile.items.insert_one({"text": "x" * 15_000_000})
    sessions = [{"id": Binary(os.urandom(16), UUID_SUBTYPE)} for _ in range(120)]
    modify = {"findAndModify": "items", "update": {"$inc": {"n": 1}}, "txnNumber": Int64(1)}
    for session in sessions:
        with ExitStack() as held:
            send_without_reading(server, held, modify | {"lsid": session}).recv(1)
    server.stop()
    server.start()

    for command in [modify, {"insert": "other", "documents": [{}], "txnNumber": Int64(2)}]:
        with ExitStack() as held:
            connections = [send_without_reading(server, held, command | {"lsid": session}) for session in sessions]
            assert all(connection.recv(1) for connection in connections)
    with server.client() as restarted:
        assert restarted.hostile.items.find_one({}, {"n": 1})["n"] == len(sessions)


@pytest.mark.parametrize("setting", ["--wiredTigerCacheSizeGB", "--requestMemoryGB"])
@pytest.mark.parametrize("gigabytes", [0.25, 2])
def test_share_beyond_the_limit_causes_a_warning(setting: str, gigabytes: float) -> None:
    with Server(*LIMIT, setting, str(gigabytes)) as server, server.client() as client:
        warnings = "".join(client.admin.command("getLog", "startupWarnings")["log"])
        assert (setting in warnings) == (gigabytes > 0.5)


def spare_connections(client: Client) -> int:
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
    return min(client.admin.command("serverStatus")["connections"]["available"] - 50, 10_000)


@pytest.mark.tier2
def test_pipelined_data_hides_no_disconnect(server: Server, client: Client) -> None:
    wait = {"hello": 1, "topologyVersion": client.admin.command("hello")["topologyVersion"], "maxAwaitTimeMS": 3_600_000}
    message = encode({"ping": 1, "comment": "x" * 200_000})
    with ExitStack() as held:
        sockets = [send_without_reading(server, held, wait) for _ in range(100)]
        for part, connection in itertools.product([message[:64_000], message[64_000:128_000]], sockets):
            # Close with a reset, which does not queue behind the data.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            with suppress(BlockingIOError):
                connection.send(part, socket.MSG_DONTWAIT)
        Bystander(client.bystander).work()
    eventually(lambda: client.admin.command("serverStatus")["connections"]["current"] < 50, "the connections to close")


@pytest.mark.tier2
def test_idle_change_streams_leave_room_for_their_database(server: Server, client: Client) -> None:
    client.hostile.create_collection("events")
    with ExitStack() as held, client.start_session() as session:
        for _ in range(spare_connections(client)):
            opened = client.hostile.command("aggregate", "events", pipeline=[{"$changeStream": {}}], cursor={}, session=session)
            wait = {"getMore": opened["cursor"]["id"], "collection": "events", "maxTimeMS": 600_000, "lsid": session.session_id}
            send_without_reading(server, held, wait)
        Bystander(client.hostile).work()


@pytest.mark.tier2
@pytest.mark.parametrize("length", [1, 15_000])
def test_thousands_of_short_requests_obey_the_limit(server: Server, client: Client, length: int) -> None:
    connections = spare_connections(client)
    bystander = Bystander(client.bystander)
    client.hostile.items.insert_one({"_id": 1, "text": "x" * 60_000})

    update = {"update": "items", "updates": [{"q": {"_id": 1}, "u": {"$set": {"more": "x" * length}}}]}
    with ExitStack() as held, client.start_session() as session, session.start_transaction():
        client.hostile.items.update_one({}, {"$set": {"n": 1}}, session=session)
        sockets = [send_without_reading(server, held, {"ping": 1}) for _ in range(connections)]
        assert all(connection.recv(1) for connection in sockets)
        message = encode(update)
        for connection in sockets:
            connection.sendall(message)
        for _ in range(20):
            bystander.work()


@pytest.mark.parametrize("server", [(*LIMIT, "--maxConns", "1000")], indirect=True)
def test_unacknowledged_writes_of_closed_connections_are_limited(server: Server, client: Client) -> None:
    message = encode({"update": "items", "updates": [{"q": {}, "u": {"n": 2}}], "writeConcern": {"w": 0}}, MORE_TO_COME)

    client.hostile.items.insert_one({})
    with client.start_session() as session, session.start_transaction():
        client.hostile.items.update_one({}, {"$set": {"n": 1}}, session=session)
        for _ in range(800):
            with socket.create_connection(("127.0.0.1", server.port)) as connection:
                connection.sendall(message)

        def has_settled() -> bool:
            connections = client.admin.command("serverStatus")["connections"]
            return connections["totalCreated"] > 800 and 500 < connections["current"] < 520

        eventually(has_settled, "the excess connections to close")


def test_stored_long_key_does_not_prevent_updates() -> None:
    with Server("--memoryLimitGB", "4") as server:
        with server.client() as client:
            client.db.items.create_index("text")
            client.db.items.insert_one({"text": "x" * 100_000})
        server.stop()
        server.flags = list(LIMIT)

        with server.start().client() as client:
            assert client.db.items.update_one({}, {"$set": {"n": 1}}).modified_count == 1
            with pytest.raises(OperationFailure, match="index text_1"):
                client.db.items.update_one({}, {"$set": {"text": "x" * 200_000}})


@pytest.mark.tier3
def test_unique_checks_among_the_longest_keys_do_not_stall(client: Client) -> None:
    items = client.hostile.items
    items.create_index("key", unique=True)
    items.insert_one({"key": "taken"})
    for prefix in (os.urandom(8).hex() + "x" * 65_000 for _ in range(3000)):
        items.insert_one({"key": [prefix + last for last in "abc"]})

    def insert_duplicate() -> None:
        # After a duplicate, the lookups are repeated under the sequencer's lock.
        with pytest.raises(OperationFailure) as failure:
            items.insert_one({"key": [*(os.urandom(4).hex() for _ in range(2000)), "taken"]})
        assert isinstance(failure.value, DuplicateKeyError) or failure.value.code == OVERLOADED

    client.admin.command("setParameter", quireCpuStallMillis=500)
    insert_duplicate()
    # On a slow disk, the keys are prefetched first.
    with fail_point(client, "quireDisk", "alwaysOn", target="reads", action="delay", delayMS=1):
        insert_duplicate()


@pytest.mark.tier2
def test_index_scan_fetches_few_large_documents_together(server: Server, client: Client) -> None:
    items = client.hostile.items
    items.create_index("key")
    items.insert_many({"_id": number, "key": -number} for number in range(1000))
    for number in range(500, 580):
        items.update_one({"_id": number}, {"$set": {"text": "x" * 8_000_000}})
    server.stop()
    server.start()

    with server.client() as restarted:
        for condition in [{"key": {"$lte": 0}}, {"_id": {"$in": list(range(1000))}}]:
            assert len(list(restarted.hostile.items.find(condition, {"text": 0}))) == 1000


@pytest.mark.parametrize("hint", [{"_id": 1}, {"$natural": 1}])
def test_borrowed_document_counts_for_its_reader(client: Client, hint: Document) -> None:
    client.hostile.items.insert_one({"_id": 1, "n": 10_000, "text": "x" * 15_000_000})
    with running(client, {"find": "items", "filter": {"$expr": endless_loop("$n")}, "hint": hint}, connections=1):
        eventually(lambda: any(operation.get("inUseTrackedMemBytes", 0) > 15_000_000 for operation in hostile_operations(client)), "the document to be charged")


@pytest.mark.tier2
def test_sizes_of_many_collections_are_computed_without_a_stall() -> None:
    with Server(*LIMIT) as server, server.client() as client:
        client.hostile.items.insert_one({"numbers": list(range(300_000))})
        for number in range(300):
            client.hostile.items.aggregate([{"$out": f"copy{number}"}])

        for database, command in [("admin", "listDatabases"), ("hostile", "dbStats")]:
            client[database].command(command)
            with pytest.raises(ExecutionTimeout):
                client[database].command(command, maxTimeMS=20)


def test_length_of_a_key_follows_the_limit(client: Client) -> None:
    database, text = client.hostile, "x" * 3_000_000
    database.indexed.create_index("text")
    database.filled.insert_one({"text": text})
    database.create_collection("clustered", clusteredIndex={"key": {"_id": 1}, "unique": True})
    for write in [
        lambda: database.indexed.insert_one({"text": text}),
        lambda: database.indexed.insert_one({"_id": text}),
        lambda: database.clustered.insert_one({"_id": text}),
        lambda: database.filled.create_index("text"),
    ]:
        with pytest.raises(OperationFailure, match="index key must not exceed 65536 bytes"):
            write()


@pytest.mark.tier3
def test_lookups_among_the_longest_keys_obey_the_limit(client: Client) -> None:
    items = client.hostile.items
    items.create_index("key")
    # Neighbours share a long prefix, so that a table's index cannot shorten the keys.
    prefixes = (os.urandom(8).hex() + "x" * 65_000 for _ in range(5000))
    for prefix in prefixes:
        items.insert_one({"key": [prefix + last for last in "abc"]})

    with ThreadPoolExecutor(300) as threads:
        assert not any(threads.map(lambda _: items.find_one({"key": os.urandom(4).hex()}), range(3000)))


@pytest.mark.parametrize("gaps", [pytest.param(0, marks=pytest.mark.tier3), pytest.param(20, marks=pytest.mark.tier2)])
def test_slow_scans_of_the_longest_keys_obey_the_limit(server: Server, client: Client, gaps: int) -> None:
    bystander = Bystander(client.bystander)
    items = client.hostile.items
    indexes = items.create_indexes([IndexModel(["key", f"field{n}"]) for n in range(20)])
    for _ in range(400):
        key = os.urandom(4).hex() + "x" * 60_000
        items.insert_many({"key": key} for _ in range(2))

    # The filter is evaluated on the index entries, in the middle of the scan.
    steps = {"$range": [0, {"$divide": [{"$strLenBytes": "$key"}, 104]}]}
    slow = {"$reduce": {"input": steps, "initialValue": 0, "in": {"$size": {"$range": [0, "$$this"]}}}}
    with repeating(bystander.work), ExitStack() as held:
        scans = []
        for index in indexes * 9:
            ranges = {"$gt": os.urandom(1).hex(), "$nin": [os.urandom(2).hex() for _ in range(gaps)]}
            query = {"key": ranges, "$expr": {"$lt": [slow, 0]}}
            scans.append(send_without_reading(server, held, {"find": "items", "filter": query, "hint": index, "maxTimeMS": 8000}))
        assert all(connection.recv(1) for connection in scans)


@pytest.mark.tier2
def test_bucket_of_a_wide_measurement_is_built_without_a_stall(server: Server, client: Client) -> None:
    series = client.hostile.create_collection("series", timeseries={"timeField": "time"})
    series.insert_one({"time": datetime(2026, 1, 1)} | {f"{number:x}": None for number in range(550_000)})
    client.admin.command("setParameter", quireCpuStallMillis=200)
    with ExitStack() as held:
        count = {"count": "system.buckets.series", "query": {"absent": None}}
        for connection in [send_without_reading(server, held, count) for _ in range(8)]:
            connection.recv(1)


def test_complex_polygons_leave_the_serving_threads() -> None:
    point = {"type": "Point", "coordinates": [1, 1]}
    find = {"find": "items", "filter": {"shape": {"$geoIntersects": {"$geometry": point}}}}
    connections = min(20 * os.cpu_count(), 180)

    with Server(*LIMIT) as server, server.client(maxPoolSize=200) as client:
        client.hostile.items.insert_one({"shape": comb(4000)})
        # On the serving threads, one request would have to end before the next could start.
        with running(client, find, connections):
            eventually(lambda: len(hostile_operations(client)) > connections / 2, "most requests to wait for a CPU")


def test_profiler_filter_is_interrupted_and_blocks_nobody(client: Client) -> None:
    loop = endless_loop({"$add": ["$millis", 10_000]})
    client.hostile.command("profile", 1, filter={"$expr": {"$cond": [{"$eq": ["$op", "query"]}, loop, False]}})
    with running(client, {"find": "items"}, connections=8):
        eventually(lambda: len(hostile_operations(client)) == 8, "all filters to run")
        Bystander(client.other).work()


@pytest.mark.parametrize("ending", ["commitTransaction", "abortTransaction"])
def test_profiler_filter_obeys_the_memory_limit_after_a_transaction(client: Client, ending: str) -> None:
    large_array = {"$range": [0, {"$add": ["$millis", 1_000_000]}]}
    client.admin.command("profile", 1, filter={"$expr": {"$cond": [f"$command.{ending}", large_array, False]}})

    with client.start_session() as session, fail_point(client, "quireRefuseAllocation", "alwaysOn"):
        session.start_transaction()
        client.hostile.items.insert_one({}, session=session)
        client.admin.command(ending, session=session)
    assert isolation(client)["operationsCancelled"] == 1
    assert client.hostile.items.count_documents({}) == (ending == "commitTransaction")


def test_queries_that_time_out_are_profiled(client: Client) -> None:
    clauses = [{f"field{number}": number} for number in range(500)]
    query = {"$or": [*clauses, {"$expr": endless_loop("$length")}]}
    client.hostile.items.insert_one({"length": 100_000})
    client.hostile.create_collection("system.profile", capped=True, size=50 * MIB)
    client.hostile.command("profile", 2)

    for _ in range(20):
        with pytest.raises(ExecutionTimeout):
            client.hostile.command("find", "items", filter=query, maxTimeMS=120)

    profile = client.hostile.system.profile
    eventually(lambda: profile.count_documents({"ns": "hostile.items"}) == 20, "all queries to be profiled")


def read_snapshot(client: Client, held: ExitStack) -> None:
    client.hostile.command("find", "items", readConcern={"level": "snapshot"})


def open_transaction(client: Client, held: ExitStack) -> None:
    session = held.enter_context(client.start_session())
    session.start_transaction()
    client.hostile.items.find_one(session=session)


@pytest.mark.tier2
@pytest.mark.parametrize("read", [read_snapshot, open_transaction])
def test_readers_do_not_accumulate_old_catalogs(client: Client, read: Callable[[Client, ExitStack], None]) -> None:
    client.hostile.items.insert_one({})
    with ExitStack() as held:
        for number in range(4000):
            client.hostile.command("create", f"view{number}", viewOn="items")
            read(client, held)
        Bystander(client.other).work()


@pytest.mark.tier3
def test_operations_on_a_secondary_do_not_accumulate_old_catalogs() -> None:
    with ReplicaSet().start(2, *LIMIT) as cluster, cluster.client() as client, ExitStack() as held:
        (secondary,) = cluster.secondaries()
        client.hostile.items.insert_one({"n": 1000})
        client.hostile.command("create", "view", viewOn="items")
        for number in range(180):
            send_without_reading(secondary, held, {"find": "items", "filter": {"$expr": endless_loop("$n")}})
            redefine_view(client, number)
        secondary.wait_for_log(OLD_READERS_ENDED)
        assert memory_mib(secondary) <= TOLERATED_MIB


def redefine_view(client: Client, number: int) -> None:
    client.hostile.command("collMod", "view", viewOn="items", pipeline=[{"$match": {"a": f"{number:03500000}"}}])


def test_replaced_definitions_count_for_their_database(client: Client) -> None:
    client.other.items.insert_one({})
    client.hostile.command("create", "view", viewOn="items")
    sessions = []
    with pytest.raises(OperationFailure, match="memory.requestsGB"):
        for number in range(60):
            sessions.append(client.start_session())
            sessions[-1].start_transaction()
            client.other.items.insert_one({}, session=sessions[-1])
            redefine_view(client, number)

    for session in sessions:
        session.commit_transaction()
    redefine_view(client, 0)


def test_failed_changes_reserve_nothing(client: Client) -> None:
    items = client.hostile.create_collection("items", validator={"text": {"$ne": "x" * 3_500_000}})
    with client.start_session() as session, session.start_transaction():
        items.insert_one({}, session=session)
        with pytest.raises(ExecutionTimeout):
            client.hostile.command("collMod", "items", validationLevel="off", maxTimeMS=500)
    eventually(lambda: client.admin.command("serverStatus")["requestMemory"]["bytes"] < MIB, "the reservation to be released")


def test_cursors_on_dropped_indexes_are_limited(client: Client) -> None:
    items = client.hostile.items
    items.insert_many({"key": number} for number in range(10))
    with pytest.raises(OperationFailure, match="request memory limit"):
        for _ in range(60):
            items.create_index("key", storageEngine={"wiredTiger": {"configString": " " * 3_500_000}})
            client.hostile.command("find", "items", hint="key_1", batchSize=1)
            items.drop_indexes()


@pytest.mark.tier2
def test_cold_reads_of_large_documents_take_turns(server: Server, client: Client) -> None:
    for number in range(70):
        client.hostile.items.insert_one({"_id": number, "text": "x" * 15_000_000})
    client.admin.command("configureFailPoint", "quireDisk", mode="alwaysOn", data={"target": "reads", "action": "delay", "delayMS": 200})
    with ExitStack() as held:
        reads = [{"find": "items", "filter": {"_id": number}, "projection": {"text": 0}} for number in range(70)]
        for connection in [send_without_reading(server, held, read) for read in reads]:
            connection.recv(1)


@pytest.mark.tier2
@pytest.mark.parametrize("delay_millis", [0, 10])
@pytest.mark.parametrize(
    "options",
    [{}, {"clusteredIndex": {"key": {"_id": 1}, "unique": True}}, {"timeseries": {"timeField": "time", "metaField": "series"}}],
    ids=["ordinary", "clustered", "time_series"],
)
def test_every_access_path_limits_reads_of_large_documents(server: Server, client: Client, options: Document, delay_millis: int) -> None:
    text = os.urandom(7_000_000).hex()
    items = client.hostile.create_collection("items", **options)
    items.create_index("series")
    for number in range(20):
        items.insert_one({"_id": number, "series": number, "time": datetime(2020, 1, 1), "text": text})
    client.admin.command("fsync")
    if delay_millis:
        client.admin.command("configureFailPoint", "quireDisk", mode="alwaysOn", data={"target": "reads", "action": "delay", "delayMS": delay_millis})

    def pipelines(number: int) -> list[list[Document]]:
        return [
            [{"$match": {"time": {"$gte": datetime(2019, 1, 1)}}}, {"$limit": 3}, {"$group": {"_id": "$series"}}],
            [{"$match": {"series": number}}, {"$project": {"time": 1}}],
            [{"$match": {"_id": {"$gte": number, "$lt": number + 2}}}, {"$count": "n"}],
            [{"$sort": {"time": -1}}, {"$limit": 1}, {"$project": {"time": 1}}],
            [{"$sample": {"size": 1}}, {"$project": {"time": 1}}],
        ]

    for same_path in zip(*(pipelines(number % 20) for number in range(300)), strict=True):
        with ExitStack() as held:
            requests = [{"aggregate": "items", "pipeline": pipeline, "cursor": {}, "maxTimeMS": 3000} for pipeline in same_path]
            for connection in [send_without_reading(server, held, request) for request in requests]:
                assert connection.recv(1)
        assert memory_mib(server) <= TOLERATED_MIB, same_path[0]


def insert_more_than_fits(client: Client, document_bytes: int) -> int:
    """Inserts numbered documents that together exceed the memory limit, and returns their number."""
    count = 600_000_000 // document_bytes
    text = os.urandom(document_bytes // 2).hex()
    client.hostile.items.create_index("number")
    for number in range(count):
        client.hostile.items.insert_one({"number": number, "text": text})
    client.admin.command("fsync")
    return count


def read_on_many_connections(server: Server, client: Client, count: int, hint: Document) -> None:
    """Repeats queries that start at different documents of `insert_more_than_fits`, and match none."""

    def request(connection: int) -> Document:
        return {"find": "items", "filter": {"number": {"$gte": connection * 37 % count}, "missing": 1}, "hint": hint}

    with ExitStack() as held, selectors.DefaultSelector() as replies:
        for number in range(min(2000, spare_connections(client))):
            replies.register(send_without_reading(server, held, request(number)), selectors.EVENT_READ, number)

        end = time.monotonic() + 12
        while time.monotonic() < end:
            for ready, _ in replies.select(timeout=1):
                assert ready.fileobj.recv(MIB)
                ready.fileobj.sendall(encode(request(ready.data)))


@pytest.mark.tier3
@pytest.mark.parametrize("document_bytes", [120_000, 3_000_000, 14_000_000])
@pytest.mark.parametrize("hint", [{"$natural": 1}, {"number": 1}], ids=["scan", "fetch"])
def test_sustained_reads_of_uncached_documents_stay_within_the_limit(server: Server, client: Client, document_bytes: int, hint: Document) -> None:
    count = insert_more_than_fits(client, document_bytes)
    read_on_many_connections(server, client, count, hint)


@pytest.mark.tier3
@pytest.mark.parametrize("document_bytes", [50_000, 14_000_000])
def test_reads_of_a_queryable_backup_stay_within_the_limit(tmp_path: Path, document_bytes: int) -> None:
    backup = ("--backupUrl", str(tmp_path))
    with Server(*backup) as source, source.client() as client:
        count = insert_more_than_fits(client, document_bytes)
        client.other.items.insert_one({})
        eventually(lambda: client.admin.command("quireBackup"), "a base backup")

    with Server("--queryableBackupMode", *backup, *LIMIT) as server, server.client(retryReads=False) as client:
        with repeating(client.other.items.find_one):
            read_on_many_connections(server, client, count, {"number": 1})
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.mark.tier2
def test_queued_cold_read_obeys_its_time_limit(server: Server, client: Client) -> None:
    client.hostile.items.insert_many({"_id": number, "text": "x" * 15_000_000} for number in range(6))
    server.stop()
    server.start()
    reads = [{"find": "items", "filter": {"_id": number}, "projection": {"text": 0}} for number in range(6)]

    # Cache the index, whose reads are small, and let the server observe a slow disk.
    eventually(lambda: list(client.hostile.items.find({"_id": {"$gte": 0}}, ["_id"], hint="_id_")), "the client to reconnect")
    with fail_point(client, "quireDisk", "alwaysOn", target="reads", action="delay", delayMS=20):
        client.hostile.command(reads[0])

    # Three reads of this size fit into the limit.
    with ExitStack() as held:
        before = client.admin.command("configureFailPoint", "quireDisk", mode="alwaysOn", data={"target": "reads", "action": "hang"})["count"]
        held.callback(client.admin.command, "configureFailPoint", "quireDisk", mode="off")
        for read in reads[1:4]:
            send_without_reading(server, held, read)
        client.admin.command("waitForFailPoint", "quireDisk", timesEntered=before + 3, maxTimeMS=60_000)

        with server.client(socketTimeoutMS=60_000, retryReads=False) as other, pytest.raises(ExecutionTimeout):
            other.hostile.command(reads[5], maxTimeMS=1000)


@pytest.mark.tier2
def test_scans_under_many_named_snapshots_obey_the_limit(server: Server, client: Client) -> None:
    for number in range(14):
        client.hostile.items.insert_one({"_id": number, "text": "x" * 15_000_000})
        client.admin.command("quireSnapshot", f"snapshot{number}")
    with ExitStack() as held:
        scan = {"find": "items", "projection": {"text": 0}}
        for connection in [send_without_reading(server, held, scan) for _ in range(20)]:
            connection.recv(1)


@pytest.mark.tier2
def test_concurrent_transactions_on_large_documents_obey_the_limit(client: Client) -> None:
    items = client.hostile.items
    for number in range(80):
        items.insert_one({"_id": number, "text": "x" * 12_000_000})

    def increment(number: int) -> None:
        with suppress(OperationFailure), client.start_session() as session, session.start_transaction():
            items.update_one({"_id": number % 80}, {"$inc": {"count": 1}}, session=session)

    with ThreadPoolExecutor(80) as threads:
        list(threads.map(increment, range(320)))


def test_change_stream_resumes_after_a_shortage_of_memory(server: Server, client: Client) -> None:
    client.hostile.items.insert_one({})
    client.hostile.create_collection("events")
    cursor = client.hostile.command("aggregate", "events", pipeline=[{"$changeStream": {}}], cursor={})["cursor"]
    client.hostile.events.insert_one({"text": "x" * 15_000_000})
    with ExitStack() as held, pytest.raises(OperationFailure) as refusal:
        hoard_errors(server, client, held)
        client.hostile.command("getMore", cursor["id"], collection="events")
    assert refusal.value.has_error_label("ResumableChangeStreamError")


def test_full_catalog_leaves_room_for_small_databases(client: Client) -> None:
    names = (f"v{number}" for number in itertools.count())
    for size, database in itertools.product([3_000_000, 100_000, 3000, 1], "abcde"):
        with pytest.raises(OperationFailure, match="definitions"):
            for name in names:
                client[database].command("create", name, viewOn="items", pipeline=[{"$match": {"text": "x" * size}}])
    Bystander(client.bystander).work()


def test_cancellation_invites_a_retry_only_without_effects(client: Client) -> None:
    items = client.db.items
    items.insert_many({"_id": n, "count": 0, "size": 1_500_000 if n == 4999 else 1} for n in range(5000))
    large = {"$size": {"$map": {"input": {"$range": [0, "$size"]}, "in": {"a": "$$this", "b": ["$$this"]}}}}
    change = {"$set": {"count": {"$add": ["$count", 1]}, "x": large}}

    def invites_retry(request: Callable[[], object]) -> bool:
        with pytest.raises(OperationFailure) as failure:
            request()
        assert failure.value.code == OVERLOADED
        return failure.value.has_error_label("RetryableError")

    assert invites_retry(lambda: items.aggregate([change], batchSize=5000))
    assert not invites_retry(lambda: list(items.aggregate([change], batchSize=100)))
    assert not invites_retry(lambda: items.update_many({}, [change]))
    assert not invites_retry(lambda: items.aggregate([change, {"$merge": "items"}]))


def test_small_operations_are_limited_in_total(client: Client) -> None:
    bystander = Bystander(client.bystander)
    client.hostile.items.insert_one({"n": 1})
    update = {"update": "items", "updates": [{"q": {"$expr": {"$in": ["$n", {"$range": [0, 7000]}]}}, "u": {"$set": {"x": 2}}}]}
    with client.start_session() as session, session.start_transaction():
        client.hostile.items.update_one({}, {"$set": {"x": 1}}, session=session)
        with running(client, update, 380) as codes:
            eventually(lambda: codes.count(OVERLOADED) >= 100, "waiting updates to be cancelled")
            bystander.work()


@pytest.mark.tier2
def test_concurrent_scans_and_groups_adapt_to_the_limit(client: Client) -> None:
    items = client.db.items
    items.insert_many({"key": n + 0.5, "text": "x" * 400} for n in range(100_000))
    group = [{"$group": {"_id": "$key", "ids": {"$push": "$_id"}}}, {"$count": "n"}]

    with ThreadPoolExecutor(20) as threads:
        assert set(threads.map(lambda _: sum(1 for _ in items.find()), range(20))) == {100_000}
        assert set(threads.map(lambda _: items.aggregate(group).next()["n"], range(20))) == {100_000}


@pytest.mark.tier2
def test_large_join_is_not_cancelled(client: Client) -> None:
    items = client.db.items
    items.insert_many({"key": n + 0.5, "text": "x" * 150} for n in range(1_000_000))
    join = {"$lookup": {"from": "items", "localField": "key", "foreignField": "key", "as": "same"}}
    assert [len(item["same"]) for item in items.aggregate([{"$limit": 30}, join])] == [1] * 30


@pytest.mark.tier2
def test_cache_shrinks_below_its_configured_size() -> None:
    with Server(*LIMIT, "--wiredTigerCacheSizeGB", "2") as server, server.client() as client:
        for _ in range(170):
            client.db.items.insert_many({"data": os.urandom(2000)} for _ in range(2000))
        assert client.db.items.count_documents({"data": {"$ne": 1}}) == 340_000
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.mark.tier3
def test_large_ordinary_work_fits_the_limit(client: Client) -> None:
    items = client.db.items
    items.insert_many({"key": n * 7919 % 200_000, "text": f"{n:0800}"} for n in range(200_000))
    items.create_index("text")
    assert items.update_many({}, [{"$set": {"text": {"$concat": ["x", "$text"]}}}]).modified_count == 200_000

    assert [item["key"] for item in items.find().sort("key")] == list(range(200_000))
    assert list(items.aggregate([{"$group": {"_id": "$text", "keys": {"$push": "$key"}}}, {"$count": "n"}])) == [{"n": 200_000}]
    assert items.delete_many({}).deleted_count == 200_000
