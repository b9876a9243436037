"""Several kinds of memory are in use at once. Each is within its own limit, but their sum is not."""

import os
import select
import socket
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import reduce

import bson
import pytest
from attacker import DATABASE, encode, read_reply
from observers import LIMIT, MIB, OVERLOADED, TOLERATED_MIB, Bystander, memory_mib, repeating, status_mib
from pymongo.database import Database
from pymongo.errors import OperationFailure
from test_connection_buffers import INCOMPLETE_REQUEST, connect
from test_mechanisms import Client, spare_connections
from test_retained_memory import evictions

from harness.fail_points import configure
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually
from harness.wire import op_compressed

pytestmark = pytest.mark.tier3

RESERVATIONS_CUT_MIB = 512 * 0.85
OVERDRAFT_GRACE_SECONDS = 5


@pytest.fixture
def server() -> Iterator[Server]:
    exempt = ("--setParameter", 'maxIncomingConnectionsOverride={"ranges": ["127.0.0.1"]}')
    with Server(*LIMIT, *TEST_COMMANDS, *exempt) as server:
        yield server
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.fixture
def client(server: Server) -> Iterator[Client]:
    with server.client(retryReads=False, retryWrites=False) as client:
        yield client


def connect_to_database(server: Server, held: ExitStack) -> socket.socket:
    connection = connect(server, held)
    connection.sendall(encode({"count": "items"}))
    assert connection.recv(4096)
    return connection


def open_cursor_of_500_kb(database: Database) -> None:
    database.command("aggregate", "items", pipeline=[{"$addFields": {"text": "x" * 500_000}}], cursor={"batchSize": 0})


def waiting_message_of_48_mb(client: Client, database: str = DATABASE) -> bytes:
    version = client.admin.command("hello")["topologyVersion"]
    hello = encode({"hello": 1, "topologyVersion": version, "maxAwaitTimeMS": 3_600_000, "$db": database})
    sequence = b"padding\0" + bson.encode({"text": "x" * 15_900_000}) * 3
    message = hello[4:] + struct.pack("<Bi", 1, 4 + len(sequence)) + sequence
    return struct.pack("<i", 4 + len(message)) + message


def leak_up_to(client: Client, target_mib: int) -> None:
    """Fills the process with memory that belongs to no database."""

    def is_reached() -> bool:
        # The measurement lags, so each step leaks only a part of the remainder.
        step_mib = (target_mib - client.admin.command("serverStatus")["isolation"]["memoryBytes"] // MIB) // 4
        if step_mib > 0:
            configure(client, "quireTask", {"times": 1}, {"task": "ttl", "leakBytes": min(step_mib, 32) * MIB})
        return step_mib <= 0

    eventually(is_reached, "the leak")


def endless_computation_of_2_mb(database: str = DATABASE) -> bytes:
    loops = reduce(lambda body, _: {"$reduce": {"input": "$$steps", "initialValue": 0, "in": body}}, range(4), {"$add": ["$$value", 1]})
    variables = {"large": {"$range": [0, {"$multiply": ["$n", 100]}]}, "steps": {"$range": [0, "$n"]}}
    projection = {"result": {"$let": {"vars": variables, "in": [loops, {"$size": "$$large"}]}}}
    return encode({"aggregate": "items", "pipeline": [{"$project": projection}], "cursor": {}, "$db": database})


def test_computations_below_the_threshold_for_cancellation_block_no_large_write(server: Server, client: Client) -> None:
    hostile = client[DATABASE]
    hostile.items.insert_many({"n": 1000} for _ in range(9))
    client.bystander.items.insert_many({"text": "x" * 1000} for _ in range(20_000))
    computation = endless_computation_of_2_mb()

    with ExitStack() as held:
        assert spare_connections(client) > 4700
        for _ in range(4600):
            connect_to_database(server, held).sendall(INCOMPLETE_REQUEST)
        for _ in range(200):
            open_cursor_of_500_kb(hostile)
        connect_to_database(server, held).sendall(waiting_message_of_48_mb(client))

        computing: list[socket.socket] = []

        def keep_memory_high() -> None:
            for connection in computing:
                poll = select.poll()
                poll.register(connection, select.POLLIN)
                if poll.poll(0):
                    read_reply(connection.makefile("rb"))
                    connection.sendall(computation)

            if len(computing) < 70:
                computing.extend(connect(server, held) for _ in range(2))
                for connection in computing[-2:]:
                    connection.sendall(computation)

        with repeating(keep_memory_high):
            eventually(lambda: len(computing) == 70 and status_mib(server.pid, "VmRSS") > RESERVATIONS_CUT_MIB, "memory pressure")
            for _ in range(5):
                client.bystander.large.insert_one({"text": "x" * 3_000_000})
                client.bystander.items.insert_many({"text": "x" * 10_000} for _ in range(500))


def test_small_computations_in_many_databases_block_no_large_write(server: Server, client: Client) -> None:
    databases = [f"hostile{number}" for number in range(16)]
    for database in databases:
        client[database].items.insert_one({"n": 1000})

    with ExitStack() as held:
        for database in databases * 2:
            connect(server, held).sendall(endless_computation_of_2_mb(database))
        eventually(lambda: client.admin.command("serverStatus")["isolation"]["operationMemoryBytes"] > 100 * MIB, "the computations")

        leak_up_to(client, 446)
        client.bystander.large.insert_one({"text": "x" * 3_000_000})


def test_small_waiting_operations_in_many_databases_are_limited(server: Server, client: Client) -> None:
    """Each update holds about 240 KB while it waits for the transaction, so at most 2,000 fit below 90 % of the limit."""
    databases = [f"hostile{number}" for number in range(100)]
    condition = {"$expr": {"$size": {"$concatArrays": [{"$range": [0, 2000]}, ["$_id"]]}}}
    update = {"update": "items", "updates": [{"q": condition, "u": {"$inc": {"n": 1}}}]}
    client.admin.command("setParameter", transactionLifetimeLimitSeconds=3600)
    for database in databases:
        client[database].items.insert_one({})
    assert spare_connections(client) > 3000

    with client.start_session() as session, session.start_transaction(), ExitStack() as held:
        for database in databases:
            client[database].items.update_one({}, {"$inc": {"n": 1}}, session=session)
        for database in databases * 30:
            connect(server, held).sendall(encode(update | {"$db": database}))

        eventually(lambda: client.admin.command("serverStatus")["isolation"]["operationsCancelled"] > 1000, "the cancellations")
        Bystander(client.bystander).work()


@pytest.mark.parametrize(
    "request_bytes",
    [encode({"ping": 1, "comment": "x" * 4_000_000})[:1_350_000], encode({"find": "large", "batchSize": 400, "singleBatch": True})],
    ids=["incomplete messages", "unread batches"],
)
def test_large_buffers_count_as_retained_memory(server: Server, client: Client, request_bytes: bytes) -> None:
    """The other memory alone causes no eviction."""
    hostile = client[DATABASE]
    hostile.items.insert_many({} for _ in range(9))
    hostile.large.insert_many({"text": "x" * 15_000} for _ in range(400))

    def is_evicted_under_pressure() -> bool:
        with suppress(OperationFailure):
            client.bystander.large.replace_one({}, {"text": os.urandom(15_000_000)}, upsert=True)
        return evictions(server) > 0

    with ExitStack() as held:
        for _ in range(spare_connections(client) + 3000):
            connect_to_database(server, held).sendall(INCOMPLETE_REQUEST)
        connect_to_database(server, held).sendall(waiting_message_of_48_mb(client))

        with suppress(ConnectionError, OperationFailure):
            for connection in [connect_to_database(server, held) for _ in range(24)]:
                connection.sendall(request_bytes)
            for _ in range(130):
                open_cursor_of_500_kb(hostile)

        eventually(is_evicted_under_pressure, "an eviction")


def test_shortage_evicts_only_old_messages_with_an_overdraft(server: Server, client: Client) -> None:
    """The two messages are the only memory that an eviction can free."""
    leak_up_to(client, 330)
    started = time.monotonic()

    with ExitStack() as held:
        for database in ["first", "second"]:
            connect(server, held).sendall(waiting_message_of_48_mb(client, database))
            eventually(lambda: client.admin.command("currentOp", ns=f"{database}.$cmd")["inprog"], "the message")

        leak_up_to(client, 425)
        eventually(lambda: evictions(server) > 0, "an eviction")
    assert time.monotonic() - started > OVERDRAFT_GRACE_SECONDS


def test_burst_of_compressed_messages_stays_within_the_limit(server: Server, client: Client) -> None:
    """All of them can reserve their memory before the first one is decompressed."""
    message = op_compressed(waiting_message_of_48_mb(client))
    leak_up_to(client, 430)

    with ExitStack() as held:
        connections = [connect(server, held) for _ in range(8)]
        for connection in connections:
            connection.sendall(message)
        assert select.select(connections, [], [], 60)[0]
    assert memory_mib(server) <= 512 * 1.05


def read_large_documents(server: Server, client: Client, leak_mib: int) -> None:
    """Reads an incompressible document of 15 MB in each of four databases, on many connections with compression."""
    for number in range(4):
        client[f"reader{number}"].items.insert_one({"_id": 1, "data": os.urandom(15_000_000)})
    client.admin.command("fsync")
    leak_up_to(client, leak_mib)

    def read(number: int) -> None:
        try:
            assert len(reader[f"reader{number % 4}"].items.find_one({"_id": 1})["data"]) == 15_000_000
        except OperationFailure as error:
            assert error.code == OVERLOADED

    with server.client(retryReads=False, compressors="zlib") as reader, ThreadPoolExecutor(100) as threads:
        list(threads.map(read, range(400)))


def test_compression_of_large_replies_causes_no_eviction(server: Server, client: Client) -> None:
    read_large_documents(server, client, leak_mib=0)
    assert evictions(server) == 0


def test_compression_of_large_replies_stays_within_the_limit(server: Server, client: Client) -> None:
    read_large_documents(server, client, leak_mib=380)
