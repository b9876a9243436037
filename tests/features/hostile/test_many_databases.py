"""Many databases together exhaust a limit that each of them obeys."""

import select
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import cycle

import pytest
from attacker import encode, error_of, read_reply
from bson import Int64
from observers import LIMIT, MIB, TOLERATED_MIB, Bystander, memory_mib
from operands import Document
from test_combined_memory import leak_up_to
from test_listings import new_session
from test_mechanisms import Client, isolation, spare_connections
from test_retained_memory import evictions

from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually

pytestmark = pytest.mark.tier2


@pytest.fixture
def server() -> Iterator[Server]:
    with Server(*LIMIT, *TEST_COMMANDS, "--setParameter", "transactionLifetimeLimitSeconds=3600") as server:
        yield server
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.fixture
def client(server: Server) -> Iterator[Client]:
    with server.client(retryReads=False, retryWrites=False, maxPoolSize=None) as client:
        yield client


def create_databases(client: Client, count: int) -> list[str]:
    databases = [f"hostile{number}" for number in range(count)]
    for database in databases:
        client[database].items.insert_many([{"_id": 0}, {"_id": 1}])
    return databases


def connect(server: Server, held: ExitStack) -> socket.socket:
    """The kernel buffers little for the connection, so the server must keep its unread replies."""
    connection = held.enter_context(socket.socket())
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
    connection.connect(("127.0.0.1", server.port))
    return connection


def repeat_until_refused(server: Server, database: str, command: Callable[[], Document]) -> None:
    with socket.create_connection(("127.0.0.1", server.port)) as connection, connection.makefile("rb") as replies, suppress(ConnectionError):
        while True:
            connection.sendall(encode(command() | {"$db": database}))
            if error_of(read_reply(replies)):
                return


def cursor_of(size: int) -> Callable[[], Document]:
    return lambda: {"aggregate": "items", "pipeline": [{"$addFields": {"text": "x" * size}}], "cursor": {"batchSize": 0}}


def new_transaction() -> Document:
    return {"find": "items", "limit": 1, "lsid": new_session(), "txnNumber": Int64(1), "startTransaction": True, "autocommit": False}


def new_sessions(count: int) -> Callable[[], Document]:
    return lambda: {"refreshSessions": [new_session() for _ in range(count)]}


HOARDS = {
    "cursors": [cursor_of(500_000), cursor_of(10_000), cursor_of(1)],
    "transactions": [new_transaction],
    "sessions": [new_sessions(1000), new_sessions(1)],
}


@pytest.mark.parametrize("database_count", [10, 40])
@pytest.mark.parametrize("kind", HOARDS)
def test_greedy_databases_leave_a_share(server: Server, client: Client, kind: str, database_count: int) -> None:
    for database in create_databases(client, database_count):
        for command in HOARDS[kind]:
            repeat_until_refused(server, database, command)

    with server.client(retryReads=False, retryWrites=False) as new_client:
        Bystander(new_client.bystander).work()


@pytest.mark.parametrize("database_count", [4, 40])
def test_unread_results_of_writes_leave_memory_for_others(server: Server, client: Client, database_count: int) -> None:
    """The writes wait for a transaction, so they are admitted while no reply is unread."""
    connections = 3000
    databases = create_databases(client, database_count)
    write = {"findAndModify": "items", "query": {"_id": 1}, "update": {"$inc": {"n": 1}}, "fields": {"result": {"$range": ["$_id", 40_000]}}}
    bystander = Bystander(client.bystander)
    assert spare_connections(client) > connections

    def waiting_writes() -> int:
        return len(client.admin.aggregate([{"$currentOp": {}}, {"$match": {"command.findAndModify": "items"}}]).to_list())

    with ExitStack() as held:
        replies = select.poll()
        with client.start_session() as session, session.start_transaction():
            for database in databases:
                client[database].items.update_one({"_id": 1}, {"$inc": {"n": 1}}, session=session)
            for database in databases * (connections // database_count):
                connection = connect(server, held)
                connection.sendall(encode(write | {"$db": database}))
                replies.register(connection, select.POLLIN)
            eventually(lambda: waiting_writes() + len(replies.poll(0)) == connections, "the writes to wait")

        eventually(lambda: len(replies.poll(0)) == connections, "the replies")
        bystander.work()


def test_shortage_evicts_small_databases_but_not_a_recent_writer(server: Server, client: Client) -> None:
    """The cache of recent log entries holds more of the bystander's data than any other database retains."""
    for database in create_databases(client, 40):
        for _ in range(15):
            client[database].command(cursor_of(200_000)())
    bystander = Bystander(client.bystander)
    cursor = bystander.items.find(batch_size=2)
    next(cursor)
    for _ in range(150):
        client.bystander.large.insert_one({"text": "x" * 100_000})

    leak_up_to(client, 430)
    eventually(lambda: evictions(server) > 1, "the evictions")
    assert len(list(cursor)) == Bystander.DOCUMENTS - 1


@contextmanager
def waiting_updates(server: Server, client: Client, database_count: int, count: int, readers: int = 0) -> Iterator[None]:
    """Each update holds a document of 280 KB while it waits for a transaction. Then each reader leaves a reply of 66 KB unread."""
    databases = create_databases(client, database_count)
    update = {"update": "items", "updates": [{"q": {"_id": 1}, "u": {"$inc": {"n": 1}}}]}
    read = {"find": "items", "filter": {"_id": 0}}
    assert spare_connections(client) > count + readers

    with client.start_session() as session, session.start_transaction(), ExitStack() as held:
        for database in databases:
            client[database].items.update_one({"_id": 0}, {"$set": {"text": "x" * 66_000}})
            client[database].items.update_one({"_id": 1}, {"$set": {"text": "x" * 280_000}})
        for database in databases:
            client[database].items.update_one({"_id": 1}, {"$set": {"text": ""}}, session=session)

        connections = [connect(server, held) for _ in range(count + readers)]
        for connection, database in zip(connections[:count], cycle(databases)):
            connection.sendall(encode(update | {"$db": database}))
        for connection, database in zip(connections[count:], cycle(databases)):
            connection.sendall(encode(read | {"$db": database}) * 3)
        yield


def test_small_updates_in_many_databases_may_exceed_the_share_of_requests(server: Server, client: Client) -> None:
    """Each update holds two versions of its document. Together they stay well below the limit of the process."""
    with waiting_updates(server, client, database_count=50, count=450):
        eventually(lambda: isolation(client)["operationMemoryBytes"] > 190 * MIB or isolation(client)["operationsCancelled"], "the updates")
        assert isolation(client)["operationsCancelled"] == 0


@pytest.mark.parametrize("database_count", [20, 100])
def test_small_updates_in_many_databases_obey_the_limit(server: Server, client: Client, database_count: int) -> None:
    bystander = Bystander(client.bystander)
    with waiting_updates(server, client, database_count, count=4000):
        eventually(lambda: isolation(client)["operationsCancelled"] > 2000, "the cancellations")
        bystander.work()


def wait_until_updates_give_way(client: Client) -> None:
    def has_given_way() -> bool:
        status = isolation(client)
        return status["operationsCancelled"] > 300 and status["operationMemoryBytes"] < 200 * MIB

    eventually(has_given_way, "the cancellations")


def test_cancelled_updates_do_not_wait_behind_new_requests(server: Server, client: Client) -> None:
    """The updates fit when they start. They must then free their memory as fast as the replies take it."""
    bystander = Bystander(client.bystander)
    with waiting_updates(server, client, database_count=2, count=900, readers=3400):
        wait_until_updates_give_way(client)
        bystander.work()


def test_cancelled_updates_do_not_wait_behind_databases_that_use_little_cpu(server: Server, client: Client) -> None:
    with waiting_updates(server, client, database_count=900, count=900, readers=3400):
        wait_until_updates_give_way(client)
