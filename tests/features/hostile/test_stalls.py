"""Planted loops without a checkpoint are reported, and block neither the member nor other databases."""

import os
import selectors
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest
from attacker import encode
from observers import OVERLOADED, Bystander
from operands import Document
from pymongo.errors import OperationFailure

from harness.fail_points import fail_point
from harness.replica_set import ReplicaSet
from harness.server import CPU_STALL, TEST_COMMANDS, Client, Server
from harness.waiting import eventually

FLAGS = (*TEST_COMMANDS, "--setParameter", "quireCpuStallMillis=200")
SUSPENDED = 7148005

# Outlasts the test, which kills the server.
ENDLESS = {"quireDefect": "spin", "forMillis": 3_600_000}

# More than the server has workers and CPU permits, including the spare ones.
CONNECTIONS = 4 * os.cpu_count() + 20


@contextmanager
def expecting_stalls() -> Iterator[ExitStack]:
    """Holds servers, whose teardown must fail because of a stall."""
    servers = ExitStack()
    try:
        yield servers
    finally:
        with pytest.raises(AssertionError, match="stalled a CPU"):
            servers.close()


def send(server: Server, held: ExitStack, command: Document, connections: int) -> list[socket.socket]:
    sockets = [held.enter_context(socket.create_connection(("127.0.0.1", server.port))) for _ in range(connections)]
    for connection in sockets:
        connection.sendall(encode(command))
    return sockets


def is_suspended(client: Client) -> bool:
    try:
        client.hostile.command("find", "items")
    except OperationFailure as error:
        assert error.code == OVERLOADED
        return True
    return False


def spinning(client: Client) -> list[Document]:
    return client.admin.command({"currentOp": 1, "command.quireDefect": "spin"})["inprog"]


def compute_for_long(client: Client) -> None:
    client.bystander.command({"quireDefect": "spin", "afterMillis": 100})


def test_single_stall_is_reported_and_suspends_nothing() -> None:
    with expecting_stalls() as held:
        server = held.enter_context(Server(*FLAGS))
        client = held.enter_context(server.client(retryReads=False))
        send(server, held, ENDLESS, 1)

        reported = server.wait_for_log(CPU_STALL, timeout=120)["attr"]
        (operation,) = spinning(client)
        assert (reported["command"], reported["opId"]) == ("quireDefect", operation["opid"])
        assert client.admin.command("serverStatus")["isolation"]["cpuStalls"] == 1
        assert not is_suspended(client)


def test_apply_beyond_its_cost_is_reported() -> None:
    with expecting_stalls() as held:
        server = held.enter_context(Server(*FLAGS))
        client = held.enter_context(server.client(socketTimeoutMS=120_000))
        client.hostile.items.create_index("keys")

        # So many keys are applied on the replica thread, not on that of the connection.
        with fail_point(client, "quireSlowApply", "alwaysOn", cpuTimeMS=3000):
            client.hostile.items.insert_one({"keys": list(range(50_000))})

        reported = server.wait_for_log(CPU_STALL, timeout=120)["attr"]
        assert 300 < reported["allowedMillis"] < reported["cpuMillis"]
        assert reported["logIndex"] > 0


@pytest.mark.parametrize("after_millis", [0, 100], ids=["on a worker", "with a CPU permit"])
def test_other_database_is_served_during_stalls(after_millis: int) -> None:
    with expecting_stalls() as held:
        server = held.enter_context(Server(*FLAGS))
        send(server, held, ENDLESS | {"afterMillis": after_millis}, CONNECTIONS)
        assert server.wait_for_log(SUSPENDED, timeout=120)["attr"]["ns"] == "hostile.$cmd"

        client = held.enter_context(server.client(retryReads=False, socketTimeoutMS=120_000))
        Bystander(client.bystander).work()
        compute_for_long(client)
        assert is_suspended(client)

        # The operations that had not stalled yet were cancelled.
        eventually(lambda: len(spinning(client)) < 3 * max(os.cpu_count(), 2), "the other operations to end")


def test_suspended_admin_database_runs_only_commands_without_a_filter() -> None:
    with expecting_stalls() as held:
        server = held.enter_context(Server(*FLAGS))
        send(server, held, ENDLESS | {"$db": "admin"}, CONNECTIONS)
        server.wait_for_log(SUSPENDED, timeout=120)

        client = held.enter_context(server.client(retryReads=False, socketTimeoutMS=120_000))
        assert client.admin.command("getLog", "global")["log"]
        for command in ["listDatabases", "currentOp"]:
            assert client.admin.command(command, check=False).get("code") == OVERLOADED, command


def test_steps_below_the_stall_threshold_leave_a_worker_free() -> None:
    with ExitStack() as held:
        server = held.enter_context(Server(*TEST_COMMANDS))
        client = held.enter_context(server.client(socketTimeoutMS=120_000))
        client.bystander.items.insert_one({})

        workers = max(os.cpu_count(), 2)
        replies = held.enter_context(selectors.DefaultSelector())
        for connection in send(server, held, {"quireDefect": "spin", "forMillis": 300}, 40 * workers):
            replies.register(connection, selectors.EVENT_READ)

        def finished_steps() -> int:
            return len(replies.select(timeout=0))

        eventually(lambda: finished_steps() > 2 * workers, "the first steps to end")

        # Count the steps instead of measuring time. If they occupied all workers, each write would wait for several.
        writes = 20
        before = finished_steps()
        for _ in range(writes):
            client.bystander.items.insert_one({})
        assert finished_steps() - before < writes * workers // 2


def test_many_busy_databases_do_not_delay_another_by_their_connections() -> None:
    with ExitStack() as held:
        server = held.enter_context(Server(*TEST_COMMANDS))
        client = held.enter_context(server.client(socketTimeoutMS=120_000))
        client.bystander.items.insert_one({})

        # Each database gets only a tenth of a CPU.
        databases = 10 * min(os.cpu_count(), 4)
        connections = 40 * databases
        sockets = [held.enter_context(socket.create_connection(("127.0.0.1", server.port))) for _ in range(connections)]
        replies = held.enter_context(selectors.DefaultSelector())
        for number, connection in enumerate(sockets):
            connection.sendall(encode({"quireDefect": "spin", "forMillis": 10, "$db": f"hostile{number % databases}"}))
            replies.register(connection, selectors.EVENT_READ)

        # Count the steps instead of measuring time. In Tokio's queue, the write would wait for hundreds.
        before = len(replies.select(timeout=0))
        client.bystander.items.insert_one({})
        assert len(replies.select(timeout=0)) - before < connections // 5


def test_database_with_short_steps_gets_an_equal_share() -> None:
    with ExitStack() as held:
        server = held.enter_context(Server(*TEST_COMMANDS))
        replies = held.enter_context(selectors.DefaultSelector())
        for number in range(4):
            for connection in send(server, held, {"quireDefect": "spin", "forMillis": 40, "$db": f"hostile{number}"}, 150):
                replies.register(connection, selectors.EVENT_READ)
        eventually(lambda: len(replies.select(timeout=0)) > 20, "the first steps to end")

        # These need the CPU time of 10 long steps. With one step for each database in turn, 600 would end first.
        before = len(replies.select(timeout=0))
        for connection in send(server, held, {"quireDefect": "spin", "forMillis": 2, "$db": "bystander"}, 200):
            assert connection.recv(1)
        assert len(replies.select(timeout=0)) - before < 200 + 8 * os.cpu_count()


@pytest.mark.tier2
@pytest.mark.parametrize("databases", [1, 3])
def test_steps_below_the_stall_threshold_do_not_starve_a_long_computation(databases: int) -> None:
    with ExitStack() as held:
        server = held.enter_context(Server(*TEST_COMMANDS))
        client = held.enter_context(server.client(socketTimeoutMS=120_000))

        # Each request moves to the compute pool before its long step.
        replies = held.enter_context(selectors.DefaultSelector())
        for number in range(databases):
            request = {"quireDefect": "spin", "afterMillis": 20, "forMillis": 300, "$db": f"hostile{number}"}
            for connection in send(server, held, request, 150 // databases):
                replies.register(connection, selectors.EVENT_READ)
        eventually(lambda: len(replies.select(timeout=0)) > 4 * databases, "the first steps to end")

        # A long step of its own must not cost the other database its share.
        client.bystander.command({"quireDefect": "spin", "afterMillis": 20, "forMillis": 100})

        # With an equal share, this takes as long as three steps. Otherwise each of its 40 time slices waits for one.
        before = len(replies.select(timeout=0))
        client.bystander.command({"quireDefect": "spin", "afterMillis": 1000})
        assert len(replies.select(timeout=0)) - before < 8 * max(os.cpu_count(), 3)


@pytest.mark.tier2
def test_repeated_stalls_do_not_use_up_the_spare_workers() -> None:
    with expecting_stalls() as held:
        server = held.enter_context(Server(*FLAGS))
        client = held.enter_context(server.client(retryReads=False, socketTimeoutMS=120_000))

        def suspensions() -> int:
            return sum(f'"id":{SUSPENDED},' in line for line in server.lines)

        for _ in range(6):
            with ExitStack() as attack:
                send(server, attack, {"quireDefect": "spin", "forMillis": 3000}, CONNECTIONS)
                time.sleep(1)
            eventually(lambda: not spinning(client) and not is_suspended(client), "the suspension to end")

        before = suspensions()
        send(server, held, ENDLESS, CONNECTIONS)
        eventually(lambda: suspensions() > before, "another suspension")
        Bystander(client.bystander).work()


@pytest.mark.tier2
def test_stalls_on_all_members_cause_no_election() -> None:
    with expecting_stalls() as held:
        cluster = held.enter_context(ReplicaSet().start(3, *FLAGS))
        primary = cluster.primary()
        term = cluster.admin("replSetGetStatus")["term"]
        for member in cluster.members:
            send(member, held, ENDLESS, CONNECTIONS)
        for member in cluster.members:
            member.wait_for_log(SUSPENDED, timeout=120)

        # The watchdog would have reported the primary as stalled by then.
        bystander = Bystander(cluster.direct(primary).bystander)
        end = time.monotonic() + 15
        while time.monotonic() < end:
            bystander.work()
        assert cluster.admin("replSetGetStatus")["term"] == term
