"""Work that never reaches the compute pool: short requests, however a connection delivers them, and wire compression.

Each attack queues many seconds of work. A delay is measured in the server's CPU time, which a busy machine does not inflate.
"""

import os
import random
import signal
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from tempfile import TemporaryDirectory

import pytest
from attacker import encode
from observers import LIMIT, TOLERATED_MIB, memory_mib
from operands import Document
from test_mechanisms import send_without_reading, spare_connections

from harness.programs import reserve_port
from harness.replica_set import ReplicaSet
from harness.server import Client, Server
from harness.waiting import eventually
from harness.wire import EXHAUST_ALLOWED, MORE_TO_COME, op_compressed, op_msg

DELAY_MAX_CPU_SECONDS = 1.5

SUM = {"$reduce": {"input": {"$range": [0, "$n"]}, "initialValue": 0, "in": {"$add": ["$$value", 1]}}}
TERMS = 20_000
# Takes a few milliseconds.
QUERY = {"find": "items", "filter": {"_id": 0}, "projection": {"sum": SUM}}
# Unlike a query, this command never yields by itself.
SYNCHRONOUS = {"listCommands": 1}

# Each frame has an opcode, a length of zero and a mask.
EMPTY_FRAMES = {
    "messages": bytes.fromhex("82 80 00000000") * 200_000,
    "continuations": bytes.fromhex("02 80 00000000") + bytes.fromhex("00 80 00000000") * 200_000,
}


def connect(server: Server, held: ExitStack, count: int, database: str = "hostile") -> list[socket.socket]:
    """Returns connections whose last request went to `database`."""
    connections = [send_without_reading(server, held, {"ping": 1, "$db": database}) for _ in range(count)]
    assert all(connection.recv(1) for connection in connections)
    return connections


def restrict_cpus(server: Server, count: int) -> None:
    """Keeps a large machine from finishing the queued work before the test looks at it."""
    for thread in os.listdir(f"/proc/{server.pid}/task"):
        with suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread), sorted(os.sched_getaffinity(0))[:count])


def send_to_all(connections: list[socket.socket], messages: bytes) -> None:
    for connection in connections:
        connection.sendall(messages)


@contextmanager
def suspended(server: Server) -> Iterator[None]:
    os.kill(server.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(server.pid, signal.SIGCONT)


def send_and_close(server: Server, count: int, messages: bytes) -> None:
    """Closes the connections before the server has read any of the messages, however slow this client is."""
    with ExitStack() as held:
        connections = connect(server, held, count)
        with suspended(server):
            send_to_all(connections, messages)
            held.close()


def wait_until_half_are_closed(client: Client) -> None:
    def has_room() -> bool:
        connections = client.admin.command("serverStatus")["connections"]
        return connections["current"] < connections["available"] + 40

    eventually(has_room, "the excess connections to close")


def open_tunnel(port: int, held: ExitStack) -> socket.socket:
    tunnel = held.enter_context(socket.create_connection(("127.0.0.1", port)))
    tunnel.sendall(
        b"GET /wire HTTP/1.1\r\nHost: localhost\r\nOrigin: http://localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
        b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    )
    assert tunnel.recv(4096).startswith(b"HTTP/1.1 101")
    return tunnel


def many_connections(server: Server, client: Client, held: ExitStack) -> None:
    send_to_all(connect(server, held, spare_connections(client)), encode(QUERY))


def change_of_database(server: Server, client: Client, held: ExitStack) -> None:
    send_to_all(connect(server, held, spare_connections(client), "idle"), encode(QUERY))


def pipeline_without_replies(server: Server, client: Client, held: ExitStack) -> None:
    messages = encode(SYNCHRONOUS, MORE_TO_COME) * 50_000
    for connection in connect(server, held, 64):
        connection.send(messages, socket.MSG_DONTWAIT)


def pipeline_that_ends_in_another_database(server: Server, client: Client, held: ExitStack) -> None:
    send_to_all(connect(server, held, 800), encode(SYNCHRONOUS, MORE_TO_COME) * 100 + encode({"ping": 1, "$db": "idle"}))


def exhaust_cursors(server: Server, client: Client, held: ExitStack) -> None:
    session = held.enter_context(client.start_session())
    connections = connect(server, held, 200)
    replies = [client.hostile.command("find", "items", projection={"sum": SUM}, batchSize=0, session=session) for _ in connections]
    for connection, reply in zip(connections, replies, strict=True):
        get_more = {"getMore": reply["cursor"]["id"], "collection": "items", "batchSize": 1, "lsid": session.session_id}
        connection.sendall(encode(get_more, EXHAUST_ALLOWED))


def burst_of_long_computations(server: Server, client: Client, held: ExitStack) -> None:
    """The server finds all requests at once, before it has measured any of them."""
    client.hostile.items.update_one({"_id": 0}, {"$mul": {"n": 3}})
    connections = connect(server, held, 250)
    with suspended(server):
        send_to_all(connections, encode(QUERY))


@pytest.mark.parametrize(
    "attack",
    [many_connections, change_of_database, pipeline_without_replies, pipeline_that_ends_in_another_database, exhaust_cursors, burst_of_long_computations],
)
def test_reads_overtake_short_requests(attack: Callable[[Server, Client, ExitStack], None]) -> None:
    # The bystander has its own connection, because the attacker's waits in the queue of the database that it used last.
    with Server(*LIMIT) as server, server.client() as client, server.client(retryReads=False) as other, ExitStack() as held:
        client.hostile.items.insert_many({"_id": number, "n": TERMS} for number in range(1000))
        other.bystander.items.insert_one({})
        attack(server, client, held)

        end = server.cpu_seconds() + 1
        while (before := server.cpu_seconds()) < end:
            assert other.bystander.items.find_one()
            assert server.cpu_seconds() - before < DELAY_MAX_CPU_SECONDS


@pytest.mark.parametrize("database", [{"$db": "hostile"}, {}], ids=["executed", "rejected"])
def test_closed_connections_with_pipelined_messages_are_limited(database: Document) -> None:
    message = op_compressed(op_msg({"ping": 1, "comment": [[None] * 10] * 1000} | database, MORE_TO_COME))
    # All messages must fit into memory: a connection that waits for it notices the disconnect only afterwards.
    with Server("--memoryLimitGB", "4", "--maxConns", "1550") as server, server.client() as client:
        restrict_cpus(server, 1)
        send_and_close(server, spare_connections(client), message * 20)

        wait_until_half_are_closed(client)
        assert client.admin.command("serverStatus")["network"]["numRequests"] < 1000 * 20


def test_closed_connections_leave_the_queue() -> None:
    with Server(*LIMIT) as server, server.client() as client:
        client.hostile.items.insert_one({"_id": 0, "n": TERMS})
        restrict_cpus(server, 1)
        send_and_close(server, spare_connections(client), encode(QUERY))

        wait_until_half_are_closed(client)
        assert client.admin.command("serverStatus")["opcounters"]["query"] < 2500


def test_silent_connections_leave_room_for_a_member() -> None:
    """A connection beyond the limit is closed at once, unless it gets a second to identify itself as a member."""
    with ReplicaSet().start(2, "--maxConns", "20") as cluster, ExitStack() as held:
        server = cluster.primary()
        with suspended(server):
            for _ in range(300):
                held.enter_context(socket.create_connection(("127.0.0.1", server.port), 60, ("127.0.0.2", 0)))
            from_member_address = held.enter_context(socket.create_connection(("127.0.0.1", server.port), 60))
            resumed = time.monotonic()

        assert not from_member_address.recv(1)
        assert time.monotonic() - resumed >= 1


def test_rejected_connections_leave_room_for_an_operator() -> None:
    with TemporaryDirectory(dir="/tmp") as sockets, ExitStack() as held:
        listen = ("--bind_ip", "127.0.0.1", "--unixSocketPrefix", sockets)
        server = held.enter_context(Server("--replSet", "rs0", "--maxConns", "20", listen=listen))
        with suspended(server):
            silent = [held.enter_context(socket.create_connection(("127.0.0.1", server.port), 60)) for _ in range(300)]
        assert not silent[-1].recv(1)

        operator = held.enter_context(socket.socket(socket.AF_UNIX))
        operator.connect(f"{sockets}/mongodb-{server.port}.sock")
        operator.sendall(encode({"ping": 1}))
        assert operator.recv(1)


def test_queued_unacknowledged_writes_survive_a_disconnect() -> None:
    insert = encode({"insert": "events", "documents": [{}], "writeConcern": {"w": 0}}, MORE_TO_COME)
    # Queries could use up the database's compute threads, and then some of the inserts would fail with error 462.
    # This message is only decoded, because it names no database.
    slow_to_decode = op_compressed(op_msg({"ping": 1, "comment": [[None] * 10] * 10_000}, MORE_TO_COME))
    with Server(*LIMIT) as server, server.client() as client, ExitStack() as held:
        count = spare_connections(client) // 4
        readers = connect(server, held, count)
        writers = connect(server, held, count)
        restrict_cpus(server, 1)

        send_to_all(readers, slow_to_decode * 2)
        for writer in writers:
            writer.sendall(insert)
            writer.shutdown(socket.SHUT_WR)
        eventually(lambda: client.hostile.events.count_documents({}) == count, "all writes")


@pytest.mark.parametrize("frames", EMPTY_FRAMES)
def test_new_connections_overtake_empty_websocket_frames(frames: str) -> None:
    port = reserve_port()
    with Server(*LIMIT, "--httpPort", str(port)) as server, ExitStack() as held:
        tunnels = [open_tunnel(port, held) for _ in range(300)]
        for tunnel in tunnels:
            tunnel.send(EMPTY_FRAMES[frames], socket.MSG_DONTWAIT)

        for _ in range(5):
            before = server.cpu_seconds()
            connect(server, held, 1, "bystander")
            assert server.cpu_seconds() - before < DELAY_MAX_CPU_SECONDS


def test_password_derivation_uses_few_threads() -> None:
    with Server(*LIMIT) as server, ExitStack() as held:
        connections = [held.enter_context(socket.create_connection(("127.0.0.1", server.port))) for _ in range(400)]
        with suspended(server):
            send_to_all(connections, encode({"updateUser": "missing", "pwd": "secret"}))

        assert all(connection.recv(1) for connection in connections)
        assert len(os.listdir(f"/proc/{server.pid}/task")) < 50 + 4 * os.cpu_count()


def test_message_of_empty_blocks_is_rejected() -> None:
    four_empty_blocks = bytes.fromhex("0208208000")
    with Server(*LIMIT) as server, socket.create_connection(("127.0.0.1", server.port)) as connection:
        connection.sendall(op_compressed(encode({"ping": 1}), four_empty_blocks * 1_000_000))
        assert not connection.recv(1)


@pytest.mark.parametrize("size", [600_000, 15_000_000])
def test_compressed_replies_use_few_threads_and_do_not_stall(size: int) -> None:
    # Deflate is slowest on random text with a small alphabet.
    text = random.Random(1).randbytes(size).translate(b"acgt" * 64)
    with Server(*LIMIT) as server, server.client() as client, ExitStack() as held:
        client.hostile.items.insert_one({"text": text})
        connections = [held.enter_context(socket.create_connection(("127.0.0.1", server.port))) for _ in range(200)]
        send_to_all(connections, op_compressed(encode({"find": "items"})))

        assert all(connection.recv(1) for connection in connections)
        assert len(os.listdir(f"/proc/{server.pid}/task")) < 50 + 4 * os.cpu_count()
        assert memory_mib(server) <= TOLERATED_MIB
