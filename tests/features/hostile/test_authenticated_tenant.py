"""The owner of one database, on a server with authentication and auditing."""

import base64
import json
import os
import socket
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from pathlib import Path
from threading import Barrier, Event
from urllib.error import HTTPError

import pytest
from attacker import PASSWORD, REPLY_TIMEOUT_SECONDS, USER, Connection, encode, read_reply
from bson import Binary, Code
from bson.raw_bson import RawBSONDocument
from observers import LIMIT, TOLERATED_MIB, Bystander, memory_mib
from operands import Document
from pymongo import IndexModel, MongoClient
from pymongo.database import Database
from pymongo.errors import OperationFailure, PyMongoError
from test_admission import SUM, restrict_cpus, send_to_all
from test_mechanisms import endless, endless_loop, running, spare_connections
from test_retained_memory import evictions, fill_caches, growing_branches

from harness.fail_points import fail_point
from harness.programs import http, reserve_port
from harness.replica_set import ReplicaSet
from harness.server import Server
from harness.waiting import eventually

MERGE = {"aggregate": "items", "pipeline": [{"$merge": "copies"}], "cursor": {}}
INDEX_NAMES = [f"field{number}" for number in range(63)]
DROP_INDEXES = {"dropIndexes": "items", "index": INDEX_NAMES}


class Tenant:
    def __init__(self, server: Server, clients: ExitStack) -> None:
        self.server = server
        self._clients = clients
        clients.enter_context(server.client()).admin.command("createUser", "root", pwd="secret", roles=["root"])
        self.root = clients.enter_context(server.client(username="root", password="secret"))

    def new_user(self, name: str, roles: list[str | Document]) -> Database:
        self.root.hostile.command("createUser", name, pwd="secret", roles=roles)
        client = self.server.client(username=name, password="secret", authSource="hostile", retryReads=False, retryWrites=False)
        return self._clients.enter_context(client).hostile


@pytest.fixture
def tenant(tmp_path: Path) -> Iterator[Tenant]:
    """Afterwards, checks that the memory stayed within the limit, and that another database has its share."""
    audit = ["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath", str(tmp_path / "audit")]
    with Server(*LIMIT, "--auth", *audit) as server, ExitStack() as clients:
        tenant = Tenant(server, clients)
        other = tenant.root.other
        other.large.insert_one({"text": "x" * 12_000_000})
        yield tenant

        Bystander(other).work()
        assert other.large.find_one()
        assert memory_mib(server) <= TOLERATED_MIB


def fill_share(database: Database) -> None:
    pipeline = [{"$documents": [{}]}, {"$set": {"x": {"$range": [0, 20_000]}}}]
    with pytest.raises(OperationFailure, match="memory.requestsGB"):
        for _ in range(1000):
            database.command("aggregate", 1, pipeline=pipeline, cursor={"batchSize": 0})


def create_replicated_owner(cluster: ReplicaSet, roles: list[Document]) -> Server:
    """Returns the secondary, once it has the user."""
    (secondary,) = cluster.secondaries()
    cluster.direct(cluster.primary()).hostile.command("createUser", USER, pwd=PASSWORD, roles=[*roles, "dbOwner"])
    eventually(lambda: cluster.direct(secondary).hostile.command("usersInfo", USER)["users"], "the user is replicated")
    return secondary


def test_more_users_give_no_more_shares(tenant: Tenant) -> None:
    for number in range(5):
        fill_share(tenant.new_user(f"user{number}", []).client[f"invented{number}"])


@pytest.mark.parametrize("role", ["clusterMonitor", "readAnyDatabase"])
def test_role_for_all_databases_gives_no_share_in_invented_ones(tenant: Tenant, role: str) -> None:
    monitor = tenant.new_user("monitor", [{"role": role, "db": "admin"}])
    for number in range(5):
        fill_share(monitor.client[f"invented{number}"])


def test_full_share_does_not_prevent_dropping_a_search_index(tenant: Tenant) -> None:
    items = tenant.root.hostile.create_collection("items", validator={"$comment": "x" * 8_000_000})
    name = items.create_search_index({"definition": {"mappings": {"dynamic": True}}})
    fill_share(tenant.root.hostile)
    items.drop_search_index(name)


def long_privileges(count: int, first: int = 0) -> list[Document]:
    """Each takes about 600 bytes in a user's resolved privileges."""
    return [{"resource": {"db": "hostile", "collection": f"{number:0200}"}, "actions": ["find"]} for number in range(first, first + count)]


def create_large_roles(database: Database, count: int) -> list[Document]:
    """Each takes about 12 MB in a user's resolved privileges."""
    for number in range(count):
        database.command("createRole", f"large{number}", roles=[], privileges=long_privileges(20_000, 20_000 * number))
    return [{"role": f"large{number}", "db": database.name} for number in range(count)]


@pytest.mark.tier2
def test_copies_of_a_large_role_are_limited(tenant: Tenant) -> None:
    create_large_roles(tenant.root.hostile, 1)
    for database in [tenant.new_user(f"user{number}", ["large0"]) for number in range(40)]:
        with suppress(OperationFailure):
            database.command("ping")


@pytest.mark.tier2
def test_changes_in_another_database_cost_connections_no_memory(tenant: Tenant) -> None:
    tenant.root.hostile.command("createUser", USER, pwd=PASSWORD, roles=create_large_roles(tenant.root.hostile, 1))

    # A copy of the privileges for each connection would exceed the share, even a temporary one.
    with ExitStack() as held, ThreadPoolExecutor(30) as threads:
        connections = [held.enter_context(closing(Connection(tenant.server))) for _ in range(30)]
        while connections:
            name = f"new{len(connections)}"
            tenant.root.other.create_collection(name)
            tenant.root.other.command("createRole", name, roles=[], privileges=[])

            for reply in threads.map(lambda connection: connection.run({"find": f"{0:0200}"}), connections):
                assert reply["ok"], reply["errmsg"]
            connections.pop()


@pytest.mark.tier2
def test_idle_connections_keep_no_outdated_privileges(tenant: Tenant) -> None:
    database = tenant.root.hostile
    database.command("createRole", "changed", roles=[], privileges=[])
    database.command("createRole", "parent", roles=["changed", *create_large_roles(database, 1)], privileges=[])
    database.command("createUser", USER, pwd=PASSWORD, roles=["parent"])

    with ExitStack() as held:
        connections = [held.enter_context(closing(Connection(tenant.server))) for _ in range(20)]
        for number, connection in enumerate(connections):
            privilege = {"resource": {"db": "hostile", "collection": f"c{number}"}, "actions": ["find"]}
            database.command("updateRole", "changed", privileges=[privilege])

            assert connection.run({"find": f"c{number}"})["ok"]
            assert not connection.run({"find": f"c{number - 1}"})["ok"]


def test_privileges_follow_a_role_that_is_deleted_and_restored(tenant: Tenant) -> None:
    tenant.root.hostile.command("createRole", "reader", roles=["read"], privileges=[])
    items = tenant.new_user("user", ["reader"]).items
    items.find_one()

    # Unlike `dropRole`, this leaves the user's document unchanged.
    tenant.root.admin.command("grantRolesToUser", "root", roles=["__system"])
    roles = tenant.root.admin.system.roles
    deleted = roles.find_one_and_delete({})
    with pytest.raises(OperationFailure, match="not authorized"):
        items.find_one()

    roles.insert_one(deleted)
    items.find_one()


@pytest.mark.parametrize("is_recreated", [False, True])
def test_shared_privileges_do_not_keep_a_connection_logged_in(tenant: Tenant, is_recreated: bool) -> None:
    database = tenant.root.hostile
    database.command("createUser", USER, pwd=PASSWORD, roles=["read"])

    with closing(Connection(tenant.server)) as first, closing(Connection(tenant.server)) as second:
        if is_recreated:
            database.command("dropUser", USER)
            database.command("createUser", USER, pwd=PASSWORD, roles=["read"])
            Connection(tenant.server).close()
        else:
            database.command("updateUser", USER, authenticationRestrictions=[{"clientSource": ["192.0.2.1"]}])

        for connection in [first, second]:
            assert "requires authentication" in connection.run({"find": "items"})["errmsg"]


@pytest.mark.tier2
def test_metrics_login_resolves_roles_within_the_limit() -> None:
    port = reserve_port()
    with Server(*LIMIT, "--auth", "--httpPort", str(port)) as server, ExitStack() as clients:
        root = Tenant(server, clients).root
        root.admin.command("createUser", "large", pwd="secret", roles=["clusterMonitor"])
        for role in create_large_roles(root.hostile, 20):
            root.admin.command("grantRolesToUser", "large", roles=[role])

        def read_metrics(user: bytes) -> bytes:
            return http(f"http://127.0.0.1:{port}/metrics", Authorization="Basic " + base64.b64encode(user + b":secret").decode())

        with pytest.raises(HTTPError, match="503"):
            read_metrics(b"large")
        eventually(lambda: any("Failed to authenticate" in line for line in server.lines), "the failure is logged")
        assert read_metrics(b"root")
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.mark.tier2
def test_forwarded_requests_share_one_reservation_for_their_privileges() -> None:
    with ReplicaSet(auth=True).start(2, *LIMIT) as cluster:
        database = cluster.direct(cluster.primary()).hostile
        secondary = create_replicated_owner(cluster, create_large_roles(database, 1))
        database.items.insert_one({"_id": 1})
        database.copies.insert_one({"_id": 1})

        def merges() -> int:
            return len(database.client.admin.command({"currentOp": 1, "command.aggregate": "items"})["inprog"])

        # The merges wait for the transaction.
        with ExitStack() as held, database.client.start_session() as session, session.start_transaction():
            database.copies.delete_one({}, session=session)
            for count in range(1, 7):
                held.enter_context(closing(Connection(secondary))).send(MERGE | {"pipeline": [{"$set": {"n": 1}}, *MERGE["pipeline"]]})
                eventually(lambda count=count: merges() == count, "the merge waits")
            assert database.client.admin.command("serverStatus")["requestMemory"]["bytes"] < 30_000_000
        eventually(lambda: not merges(), "the merges end")

        with closing(Connection(secondary)) as connection:
            assert connection.run(MERGE)["ok"]
            fill_share(database)
            assert "memory.requestsGB" in connection.run(MERGE)["errmsg"]


@pytest.mark.tier2
@pytest.mark.parametrize("has_user_id", [True, False])
def test_forwarded_requests_are_small_and_limited_in_number(has_user_id: bool) -> None:
    with ReplicaSet(auth=True).start(2, *LIMIT) as cluster, ThreadPoolExecutor(100) as threads, ExitStack() as held:
        root = cluster.direct(cluster.primary())
        roles = [{"role": f"{number:020000}", "db": "hostile"} for number in range(20)]
        for role in roles:
            root.hostile.command("createRole", role["role"], roles=[], privileges=[])
        secondary = create_replicated_owner(cluster, [])

        # Only imported users can be this large. Those from old MongoDB versions have no id.
        change = {"$push": {"roles": {"$each": roles}}} | ({} if has_user_id else {"$unset": {"userId": 1}})
        root.admin.system.users.update_one({"user": USER}, change)
        eventually(lambda: cluster.direct(secondary).admin.system.users.find_one({"roles": roles[0]}), "the user is updated")

        connections = [held.enter_context(closing(Connection(secondary))) for _ in range(100)]
        before = root.admin.command("serverStatus")
        replies = [threads.submit(connection.run, MERGE) for connection in connections]
        while not all(reply.done() for reply in replies):
            assert root.admin.command("serverStatus")["connections"]["current"] < before["connections"]["current"] + 70

        assert all(reply.result()["ok"] for reply in replies)
        assert root.admin.command("serverStatus")["network"]["bytesIn"] < before["network"]["bytesIn"] + 20_000_000


def test_privileges_of_a_disconnected_user_reserve_nothing(tenant: Tenant) -> None:
    tenant.root.hostile.command("createUser", USER, pwd=PASSWORD, roles=create_large_roles(tenant.root.hostile, 1))

    def has_reservation() -> bool:
        return tenant.root.admin.command("serverStatus")["requestMemory"]["bytes"] > 4_000_000

    with closing(Connection(tenant.server)):
        assert has_reservation()
    eventually(lambda: not has_reservation(), "the reservation ends")


def test_full_share_does_not_lock_out_the_owner_of_many_databases(tenant: Tenant) -> None:
    roles = [*create_large_roles(tenant.root.hostile, 1), {"role": "dbOwner", "db": "other"}]
    tenant.root.admin.command("createUser", "operator", pwd="secret", roles=roles)
    fill_share(tenant.root.hostile)
    with tenant.server.client(username="operator", password="secret") as client:
        client.other.command("ping")


def test_user_and_roles_are_read_from_one_snapshot(tenant: Tenant) -> None:
    database, admin = tenant.root.hostile, tenant.root.admin
    # Resolving these roles separates the reads of the user and of `staff`.
    padding = create_large_roles(database, 1)
    staff = {"role": "staff", "db": "admin"}
    admin.command("createRole", "staff", roles=[], privileges=[])
    database.command("createUser", USER, pwd=PASSWORD, roles=[])
    is_done = Event()

    def read_secrets() -> None:
        with closing(Connection(tenant.server)) as connection:
            while not is_done.is_set():
                assert not connection.run({"find": "secrets", "$db": "other"})["ok"]

    with ThreadPoolExecutor() as threads, ExitStack() as cleanup:
        cleanup.callback(is_done.set)
        reader = threads.submit(read_secrets)
        # The user never has the role while it permits the read.
        for _ in range(20):
            admin.command("updateRole", "staff", roles=[])
            database.command("updateUser", USER, roles=[*padding, staff])
            database.command("updateUser", USER, roles=[])
            admin.command("updateRole", "staff", roles=["readAnyDatabase"])
            time.sleep(0.1)
    reader.result()


def create_slow_roles(tenant: Tenant) -> list[str]:
    privileges = [{"resource": {"db": "hostile", "collection": str(number)}, "actions": ["find"]} for number in range(10_000)]
    roles = [f"role{number}" for number in range(10)]
    for role in roles:
        tenant.root.hostile.command("createRole", role, roles=[], privileges=privileges)
    return roles


def enlarge_user(tenant: Tenant, name: str, fields: Document) -> None:
    """Exceeds the size limit of the user management commands, as an imported user can."""
    assert tenant.root.admin["system.users"].update_one({"user": name}, {"$set": fields}).modified_count == 1


@contextmanager
def simultaneous_logins(server: Server, users: list[str]) -> Iterator[list[Future[Connection]]]:
    """Sends the proofs of all logins together, just before the block."""
    ready = Barrier(len(users) + 1, timeout=REPLY_TIMEOUT_SECONDS)

    class SimultaneousConnection(Connection):
        def exchange(self, message: bytes) -> RawBSONDocument:
            if b"saslContinue" in message:
                ready.wait()
            return super().exchange(message)

    with ThreadPoolExecutor(len(users)) as threads:
        logins = [threads.submit(SimultaneousConnection, server, user) for user in users]
        ready.wait()
        yield logins

    for login in logins:
        # The reply has no `done` field if the login is refused for lack of memory.
        with suppress(KeyError):
            login.result().close()


def logins_before_victim(server: Server, attackers: list[str], database: str) -> int:
    """Returns how many of the attackers' logins end before that of the database's user `victim`, which starts later."""
    with (
        simultaneous_logins(server, attackers) as logins,
        server.client(username="victim", password="secret", authSource=database) as client,
    ):
        client[database].command("ping")
        return sum(login.done() for login in logins)


@pytest.mark.tier2
def test_logins_overtake_those_with_large_roles(tenant: Tenant) -> None:
    roles = create_slow_roles(tenant)
    # Each attacker has its own user. A login with cached privileges costs nothing, and may finish at any time.
    attackers = [f"{USER}{number}" for number in range(45)]
    for user in attackers:
        tenant.root.hostile.command("createUser", user, pwd=PASSWORD, roles=roles)
    # This user's login needs the compute pool too.
    tenant.root.other.command("createUser", "victim", pwd="secret", roles=[{"role": role, "db": "hostile"} for role in roles])

    assert logins_before_victim(tenant.server, attackers, "other") < len(attackers) / 4


@pytest.mark.tier2
def test_cheap_login_overtakes_those_of_its_own_database(tenant: Tenant) -> None:
    roles = create_slow_roles(tenant)
    attackers = [f"{USER}{number}" for number in range(20)]
    for user in attackers:
        tenant.root.hostile.command("createUser", user, pwd=PASSWORD, roles=roles)
    tenant.root.hostile.command("createUser", "victim", pwd="secret", roles=["read"])

    assert logins_before_victim(tenant.server, attackers, "hostile") < len(attackers) / 2


@pytest.mark.tier2
def test_handshakes_overtake_the_logins_of_a_large_user(tenant: Tenant) -> None:
    restrictions = [{"clientSource": ["127.0.0.0/8"] * 256}] * 1000
    tenant.root.hostile.command("createUser", USER, pwd=PASSWORD, roles=[])
    enlarge_user(tenant, USER, {"authenticationRestrictions": restrictions})
    tenant.root.other.command("createUser", "victim", pwd="secret", roles=[])

    attackers = [USER] * 200
    assert logins_before_victim(tenant.server, attackers, "other") < len(attackers) / 2


@pytest.mark.tier2
def test_killed_logins_are_audited(tenant: Tenant, tmp_path: Path) -> None:
    roles = create_slow_roles(tenant)
    users = [f"{USER}{number}" for number in range(20)]
    for user in users:
        tenant.root.hostile.command("createUser", user, pwd=PASSWORD, roles=roles)

    def kill_logins() -> bool:
        for operation in tenant.root.admin.command("currentOp", **{"command.saslContinue": {"$exists": True}})["inprog"]:
            tenant.root.admin.command("killOp", op=operation["opid"])
        return all(login.done() for login in logins)

    with simultaneous_logins(tenant.server, users) as logins:
        # The other proofs have been verified by then.
        wait(logins, return_when=FIRST_COMPLETED)
        eventually(kill_logins, "the logins to end")
    assert any(login.exception() for login in logins)

    records = map(json.loads, (tmp_path / "audit").read_text().splitlines())
    audited = [record["param"]["user"] for record in records if record["atype"] == "authenticate" and record["param"]["db"] == "hostile"]
    assert sorted(audited) == sorted(users)


@pytest.mark.tier2
def test_handshakes_keep_their_share_beside_many_busy_databases(tenant: Tenant) -> None:
    databases = [f"busy{number}" for number in range(128)]
    tenant.root.hostile.command("createUser", USER, pwd=PASSWORD, roles=[{"role": "readWrite", "db": name} for name in databases])
    query = {"aggregate": 1, "cursor": {}, "pipeline": [{"$documents": [{"n": 5000}]}, {"$project": {"sum": SUM}}]}

    def cpu_seconds_for_handshakes() -> float:
        before = tenant.server.cpu_seconds()
        for _ in range(20):
            send_to_all(monitors, encode({"hello": 1, "comment": "x" * 7000}))
            assert all(read_reply(replies)["ok"] for replies in streams)
        return tenant.server.cpu_seconds() - before

    restrict_cpus(tenant.server, 2)
    with ExitStack() as held:
        monitors = [held.enter_context(socket.create_connection(("127.0.0.1", tenant.server.port))) for _ in range(500)]
        streams = [held.enter_context(monitor.makefile("rb")) for monitor in monitors]
        alone = cpu_seconds_for_handshakes()

        # An equal share would be 1/129.
        busy = [held.enter_context(closing(Connection(tenant.server))) for _ in databases]
        for connection, name in zip(busy, databases, strict=True):
            for _ in range(200):
                connection.send(query | {"$db": name})
        assert cpu_seconds_for_handshakes() < 25 * alone


@pytest.mark.tier2
def test_connection_pool_logs_in_with_large_roles(tenant: Tenant) -> None:
    tenant.root.hostile.command("createUser", USER, pwd=PASSWORD, roles=create_slow_roles(tenant))

    with simultaneous_logins(tenant.server, [USER] * 300) as logins:
        assert [login.exception() for login in logins] == [None] * 300


@pytest.mark.tier2
def test_login_with_a_large_role_succeeds_while_its_database_is_overloaded(tenant: Tenant) -> None:
    privileges = [{"resource": {"db": "hostile", "collection": str(number)}, "actions": ["find"]} for number in range(1000)]
    tenant.root.hostile.command("createRole", "large", roles=[], privileges=privileges)
    database = tenant.new_user("reader", ["large"])

    with tenant.server.client(username="root", password="secret", maxPoolSize=400) as client, running(client, endless(10), 210) as codes:
        eventually(lambda: codes, "the database to use up its threads")
        database.command("ping")


@pytest.mark.parametrize("ending", ["disconnect", "shutdown", "new login", "wrong conversation", "second user"])
def test_login_that_only_confirms_the_password_is_audited(tenant: Tenant, tmp_path: Path, ending: str) -> None:
    for user in [USER, "first"]:
        tenant.root.hostile.command("createUser", user, pwd=PASSWORD, roles=[])

    def results() -> list[int]:
        records = map(json.loads, (tmp_path / "audit").read_text().splitlines())
        return [record["result"] for record in records if record["atype"] == "authenticate" and record["param"]["user"] == USER]

    with closing(Connection(tenant.server, "first")) as connection:
        connection.log_in(USER, completes=False)
        match ending:
            case "disconnect":
                connection.close()
            case "shutdown":
                tenant.server.stop()
                tenant.server.start()
                eventually(lambda: tenant.root.admin.command("ping"), "the client to reconnect")
            case "new login":
                connection.run({"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": b"n,,n=other,r=nonce"})
            case "wrong conversation":
                connection.run({"saslContinue": 1, "conversationId": 2, "payload": b""})
            case "second user":
                connection.run({"saslContinue": 1, "conversationId": 1, "payload": b""})
        eventually(results, "the audit event")

    assert results() == [5626701 if ending == "second user" else 337]


def test_audit_events_do_not_expand_their_command(tenant: Tenant, tmp_path: Path) -> None:
    database = tenant.new_user("owner", ["dbOwner"])
    database.client.admin.command("bulkWrite", ops=[{"insert": 0, "document": {}}], nsInfo=[{"ns": "hostile.new"}] * 1000)
    assert (tmp_path / "audit").read_text().count("hostile.new") == 1

    nulls = [[None] * 10] * 350_000
    for command in [
        {"create": "view", "viewOn": "items", "pipeline": [{"$project": {"a": {"$literal": nulls}}}]},
        {"createIndexes": "items", "indexes": [{"key": {"a": 1}, "name": "a", "partialFilterExpression": {"a": nulls}}]},
        {"createUser": "new", "pwd": "secret", "roles": [], "customData": {"a": nulls}},
    ]:
        with suppress(OperationFailure):
            database.command(command)


def deep_document() -> Document:
    """Returns less than 1 kB that is 60 times larger when it is decoded."""
    document: Document = {}
    for _ in range(140):
        document = {"": document}
    return document


def test_denied_commands_do_not_expand_the_scopes_of_scripts(tenant: Tenant) -> None:
    tenant.root.hostile.command("createUser", USER, pwd=PASSWORD, roles=["read"])
    message = encode({"planCacheClear": "items", "query": [Code("", deep_document())] * 2000})

    with ExitStack() as held, ThreadPoolExecutor(20) as threads:
        connections = [held.enter_context(closing(Connection(tenant.server))) for _ in range(20)]
        for _ in range(3):
            assert not any(reply["ok"] for reply in threads.map(lambda connection: connection.exchange(message), connections))


class PausedLines(list[str]):
    """Blocks the reader of a server's output."""

    def __init__(self) -> None:
        self.resumed = Event()

    def append(self, line: str) -> None:
        self.resumed.wait()
        super().append(line)


def is_idle(server: Server) -> bool:
    before = server.cpu_seconds()
    time.sleep(2)
    return server.cpu_seconds() - before < 0.1


@pytest.mark.tier2
def test_audit_events_that_wait_for_the_console_stay_small() -> None:
    with Server(*LIMIT, "--auth", "--auditDestination", "console") as server, ExitStack() as held, ThreadPoolExecutor(60) as threads:
        Tenant(server, held).root.hostile.command("createUser", USER, pwd=PASSWORD, roles=["dbOwner"])
        connections = [held.enter_context(closing(Connection(server))) for _ in range(60)]
        message = encode({"createUser": "new", "pwd": "secret", "roles": [], "customData": {"a": [deep_document()] * 250}, "maxTimeMS": 1})

        server.lines = PausedLines()
        replies = [threads.submit(connection.exchange, message) for connection in connections]
        try:
            eventually(lambda: is_idle(server), "the requests to wait")
            assert sum(not reply.done() for reply in replies) > 30
        finally:
            server.lines.resumed.set()

        wait(replies)
        assert memory_mib(server) <= TOLERATED_MIB


def test_requests_that_wait_for_the_audit_console_hold_no_thread() -> None:
    with Server(*LIMIT, "--auth", "--auditDestination", "console") as server, ExitStack() as held:
        root = Tenant(server, held).root
        root.bystander.items.insert_one({})
        monitor = held.enter_context(socket.create_connection(("127.0.0.1", server.port), REPLY_TIMEOUT_SECONDS))
        unauthenticated = [held.enter_context(socket.create_connection(("127.0.0.1", server.port), REPLY_TIMEOUT_SECONDS)) for _ in range(400)]

        # These events exceed both the pipe's buffer and the queue's limit.
        lines = server.lines = PausedLines()
        try:
            for connection in unauthenticated:
                connection.sendall(encode({"find": "items", "filter": {"text": "x" * 2000}}))
            eventually(lambda: is_idle(server), "the requests to wait")

            assert len(list(Path(f"/proc/{server.pid}/task").iterdir())) < 200 + 4 * os.cpu_count()
            assert root.bystander.items.find_one()
            monitor.sendall(encode({"hello": 1}))
            assert read_reply(monitor.makefile("rb"))["ok"]
        finally:
            lines.resumed.set()

        assert not any(read_reply(connection.makefile("rb"))["ok"] for connection in unauthenticated)
        eventually(lambda: sum('"atype":"authCheck"' in line for line in lines) == len(unauthenticated), "all events to arrive")


@contextmanager
def open_transaction(root: MongoClient) -> Iterator[None]:
    """Makes catalog changes to `items` wait."""
    with root.start_session() as session:
        session.start_transaction()
        root.hostile.items.insert_one({}, session=session)
        yield


@contextmanager
def blocked_commands(
    server: Server, root: MongoClient, command: Document, count: int, obstacle: AbstractContextManager[None]
) -> Iterator[list[Connection]]:
    """Sends a command that waits for `obstacle` on many connections. Their user has a role that takes 180 KB in an audit event."""
    root.hostile.command("createUser", USER, pwd=PASSWORD, roles=["dbOwner"])
    root.hostile.items.create_indexes([IndexModel(name, name=name) for name in INDEX_NAMES])
    assert spare_connections(root) >= count
    with ExitStack() as held:
        connections = [held.enter_context(closing(Connection(server))) for _ in range(count)]
        role = "\x01" * 30_000
        root.hostile.command("createRole", role, roles=[], privileges=[])
        root.hostile.command("grantRolesToUser", USER, roles=[role])

        held.enter_context(obstacle)
        for connection in connections:
            connection.send(command)
        waiting = [{"$currentOp": {"allUsers": True}}, {"$match": {f"command.{next(iter(command))}": {"$exists": True}}}, {"$project": {"opid": 1}}]
        eventually(lambda: len(list(root.admin.aggregate(waiting))) == count, "the commands to wait")
        yield connections


class CountedEvents(PausedLines):
    """Counts the events of one type instead of keeping them."""

    def __init__(self, action_type: str, seconds_per_byte: float = 0) -> None:
        super().__init__()
        self._seconds_per_byte = seconds_per_byte
        self._prefix = f'{{"atype":"{action_type}"'
        self.events = 0

    def append(self, line: str) -> None:
        self.resumed.wait()
        if line.startswith(self._prefix):
            self.events += 1
            time.sleep(self._seconds_per_byte * len(line))
        else:
            super().append(line)


@pytest.mark.tier2
def test_audit_events_of_running_commands_spill_while_the_console_waits() -> None:
    count = 3500
    with Server(*LIMIT, "--auth", "--auditDestination", "console") as server, ExitStack() as held:
        root = Tenant(server, held).root
        with blocked_commands(server, root, {"collMod": "items", "validator": {"a": 1}}, count, open_transaction(root)) as connections:
            lines = server.lines = CountedEvents("collMod")
            try:
                for connection in connections:
                    connection.close()
                eventually(lambda: is_idle(server), "the commands to end")
            finally:
                lines.resumed.set()

        eventually(lambda: lines.events == count, "all events to arrive")
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.mark.tier3
@pytest.mark.parametrize(("count", "seconds_per_byte"), [(3000, 0), (3, 3e-6)], ids=["many commands", "slow reader"])
def test_shutdown_writes_the_audit_events_of_all_interrupted_commands(count: int, seconds_per_byte: float) -> None:
    flags = ["--auth", "--auditDestination", "console", "--setParameter", "shutdownTimeoutMillisForSignaledShutdown=0"]
    with Server(*LIMIT, *flags) as server, ExitStack() as held:
        root = Tenant(server, held).root
        with blocked_commands(server, root, DROP_INDEXES, count, open_transaction(root)):
            lines = server.lines = CountedEvents("dropIndex", seconds_per_byte)
            lines.resumed.set()
            restrict_cpus(server, 1)
            assert server.stop(timeout=REPLY_TIMEOUT_SECONDS) == 0

        assert lines.events == count * len(INDEX_NAMES)


@pytest.mark.tier3
def test_shutdown_waits_for_commands_that_write_to_a_slow_file_together(tmp_path: Path) -> None:
    """Each command runs on a script thread, so none ends before most of the events have been written."""
    count = 6
    pipe = tmp_path / "audit"
    os.mkfifo(pipe)

    def read_slowly() -> int:
        events = 0
        with pipe.open() as lines:
            for line in lines:
                events += line.startswith('{"atype":"dropIndex"')
                time.sleep(2e-6 * len(line))
        return events

    audit = ["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath", str(pipe)]
    flags = ["--auth", *audit, "--setParameter", "shutdownTimeoutMillisForSignaledShutdown=0"]
    with ThreadPoolExecutor() as threads, ExitStack() as held:
        written = threads.submit(read_slowly)
        server = held.enter_context(Server(*LIMIT, *flags))
        root = Tenant(server, held).root
        with blocked_commands(server, root, DROP_INDEXES | {"comment": {"$where": "1"}}, count, open_transaction(root)):
            assert server.stop(timeout=REPLY_TIMEOUT_SECONDS) == 0

        assert written.result() == count * len(INDEX_NAMES)


@pytest.mark.parametrize(
    "is_queued",
    [pytest.param(False, id="behind a transaction", marks=pytest.mark.tier3), pytest.param(True, id="in a shared queue", marks=pytest.mark.tier2)],
)
def test_audit_events_of_closed_connections_delay_no_other_database(is_queued: bool) -> None:
    """The connections beyond half of `--maxConns` may not linger."""
    audit = ["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath", os.devnull]
    with ReplicaSet(auth=True).start(2, *LIMIT, "--maxConns", "2100", "--setParameter", "enableTestCommands=1", *audit) as cluster:
        server = cluster.primary()
        root = cluster.direct(server)
        root.bystander.items.insert_one({})

        # While one catalog change waits for its commit, the others wait in a queue that all tenants share.
        (secondary,) = cluster.secondaries()
        obstacle = fail_point(cluster.direct(secondary), "stopReplProducer", "alwaysOn") if is_queued else open_transaction(root)
        with blocked_commands(server, root, DROP_INDEXES, 2000, obstacle) as connections:
            restrict_cpus(server, 1)
            for connection in connections:
                connection.close()

            remaining = len(connections)
            while remaining > 10:
                before = server.cpu_seconds()
                remaining = root.bystander.command("serverStatus")["connections"]["current"]
                assert root.bystander.items.find_one()
                assert server.cpu_seconds() - before < 1


@pytest.mark.tier2
def test_reports_of_commands_that_fail_together_delay_no_other_database() -> None:
    """Auditing is off. The profiler's filter takes milliseconds, which is too short to move it to the compute pool."""
    numbers = {"$range": [0, {"$add": [{"$strLenCP": "$ns"}, 1000]}]}
    costly = {"$expr": {"$lt": [{"$sum": {"$map": {"input": {"$range": [0, 100]}, "in": {"$sum": numbers}}}}, 0]}}

    with ReplicaSet(auth=True).start(2, *LIMIT, "--setParameter", "enableTestCommands=1") as cluster:
        server = cluster.primary()
        root = cluster.direct(server)
        root.bystander.items.insert_one({})

        (secondary,) = cluster.secondaries()
        obstacle = fail_point(cluster.direct(secondary), "stopReplProducer", "alwaysOn")
        with blocked_commands(server, root, DROP_INDEXES, 1000, obstacle):
            root.hostile.command("profile", 0, filter=costly)
            restrict_cpus(server, 1)

            before = server.cpu_seconds()
            root.admin.command("replSetStepDown", 600, force=True, secondaryCatchUpPeriodSecs=0)
            while True:
                assert root.bystander.items.find_one()
                assert server.cpu_seconds() - before < 1
                before = server.cpu_seconds()
                if not root.admin.command("currentOp", ns="hostile.items")["inprog"]:
                    break


def test_audit_events_list_a_bounded_part_of_the_roles(tenant: Tenant, tmp_path: Path) -> None:
    roles = [f"{number:010000}" for number in range(12)]
    for role in roles:
        tenant.root.hostile.command("createRole", role, roles=[], privileges=[])
    with pytest.raises(OperationFailure, match="not authorized"):
        tenant.new_user("user", roles).items.find_one()

    records = map(json.loads, (tmp_path / "audit").read_text().splitlines())
    (denied,) = [record for record in records if record["atype"] == "authCheck"]
    assert (len(denied["roles"]), denied["omittedRoles"]) == (3, 9)


def test_long_password_is_not_normalised(tenant: Tenant) -> None:
    database = tenant.new_user("owner", ["dbOwner"])
    with pytest.raises(OperationFailure, match="password is longer"):
        database.command("createUser", "new", pwd="\ufdfa" * 5_000_000, roles=[])


def test_handshakes_do_not_read_a_large_user_again(tenant: Tenant) -> None:
    tenant.root.hostile.command("createUser", "a.b", pwd="secret", roles=[])
    enlarge_user(tenant, "a.b", {"customData": {"text": "x" * 15_000_000}})

    def cost(database: str, user: str) -> float:
        before = tenant.server.cpu_seconds()
        for _ in range(1000):
            tenant.root.admin.command("hello", saslSupportedMechs={"db": database, "user": user})
        return tenant.server.cpu_seconds() - before

    tolerated = cost("hostile", "unknown") + 1
    assert cost("hostile", "a.b") < tolerated
    assert cost("hostile.a", "b") < tolerated


def test_document_with_too_many_unique_keys_is_rejected(tenant: Tenant) -> None:
    items = tenant.new_user("owner", ["dbOwner"]).items
    items.create_index("numbers", unique=True)
    with pytest.raises(OperationFailure, match="unique index keys"):
        items.insert_one({"numbers": list(range(300_000))})
    items.insert_one({"numbers": list(range(100_000))})


def test_index_entries_of_a_document_follow_the_limit(tenant: Tenant) -> None:
    database = tenant.new_user("owner", ["dbOwner"])
    document = {"text": "x" * 3900, "numbers": list(range(10_000))}
    database.indexed.create_index(["text", "numbers"])
    with pytest.raises(OperationFailure, match="memory limit"):
        database.indexed.insert_one(document)

    database.filled.insert_one(document)
    with pytest.raises(OperationFailure, match="memory limit"):
        database.filled.create_index(["text", "numbers"])


def test_statistics_do_not_keep_long_names(tenant: Tenant) -> None:
    database = tenant.new_user("owner", ["dbOwner"])
    for number in range(500):
        with pytest.raises(OperationFailure):
            database.command("find", f"{number:01000000}")


def test_sessions_are_left_for_others(tenant: Tenant) -> None:
    database = tenant.new_user("user", [])
    with pytest.raises(OperationFailure, match="active sessions"):
        for _ in range(101):
            database.command("refreshSessions", [{"id": Binary.from_uuid(uuid.uuid4())} for _ in range(10_000)])
    tenant.root.other.command("startSession")


@pytest.mark.tier2
@pytest.mark.parametrize("resolved_by_login", [False, True])
def test_connections_of_many_users_with_medium_roles_are_evicted(tenant: Tenant, resolved_by_login: bool) -> None:
    tenant.root.hostile.command("createRole", "medium", roles=[], privileges=[])
    tenant.root.hostile.command("createUser", USER, pwd=PASSWORD, roles=["medium"])

    # Copy the user, because deriving thousands of credentials is slow.
    users = [f"user{number}" for number in range(spare_connections(tenant.root))]
    stored = tenant.root.admin.system.users
    original = stored.find_one({"user": USER})
    stored.insert_many(original | {"_id": f"hostile.{user}", "user": user} for user in users)

    with ExitStack() as held:
        connections = {user: held.enter_context(closing(Connection(tenant.server, user))) for user in users}
        # Each user's copy is too small to be reserved.
        tenant.root.hostile.command("updateRole", "medium", privileges=long_privileges(120))

        with pytest.raises(ConnectionError):
            for user in users * 2:
                if resolved_by_login:
                    # The connection that allocates the copy is not the one that keeps it. An eviction can end its login.
                    with suppress(ConnectionError):
                        Connection(tenant.server, user, completes_login=False).close()
                connections[user].run({"find": f"{0:0200}"})


@pytest.mark.tier2
@pytest.mark.parametrize("holder", ["hostile", "accomplice"])
def test_running_requests_do_not_accumulate_old_profiler_filters(tenant: Tenant, holder: str) -> None:
    """The eviction does not reach the requests of another database, so only the suspension limits what they hold."""
    tenant.root.hostile.command("createUser", USER, pwd=PASSWORD, roles=[{"role": "read", "db": holder}])
    database = tenant.new_user("owner", ["dbOwner"])
    slow_branch = {"$expr": {"$cond": [{"$eq": ["$command.comment", "hold"]}, endless_loop({"$add": ["$millis", 10_000]}), False]}}

    with ExitStack() as held:
        for _ in range(30):
            with suppress(PyMongoError, ConnectionError):
                database.command("profile", 1, filter={"$or": [*growing_branches(10), slow_branch]})
                held.enter_context(closing(Connection(tenant.server))).send({"ping": 1, "comment": "hold"})
                fill_caches(database, 10)
        assert evictions(tenant.server)
        Bystander(tenant.root.bystander).work()

    def is_served() -> bool:
        with suppress(PyMongoError):
            return database.items.find_one() is None
        return False

    eventually(is_served, "the suspension ends")


def test_unauthenticated_requests_do_not_run_a_profiler_filter(tenant: Tenant) -> None:
    database = tenant.new_user("owner", ["dbOwner"])
    database.command("profile", 1, filter={"command.ping": 1})
    with tenant.server.client() as anonymous:
        anonymous.hostile.command("ping", comment="from an anonymous client")
    database.command("ping", comment="from the owner")

    eventually(lambda: any("from the owner" in line for line in tenant.server.lines), "the owner's request is logged")
    assert not any("from an anonymous client" in line for line in tenant.server.lines)


def test_audit_filter_selects_events_with_omitted_roles(tmp_path: Path) -> None:
    log = tmp_path / "audit"
    audit = ["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath", str(log), "--auditFilter", '{"roles.role": "readWrite"}']
    with Server("--auth", *audit) as server, ExitStack() as clients:
        tenant = Tenant(server, clients)
        padding = "a" * 40_000
        tenant.root.hostile.command("createRole", padding, roles=[], privileges=[])
        tenant.new_user("user", [padding, "readWrite"]).create_collection("items")

    assert [json.loads(line)["atype"] for line in log.read_text().splitlines()] == ["authenticate", "createCollection"]


def test_padding_does_not_hide_a_denied_pipeline(tenant: Tenant, tmp_path: Path) -> None:
    pipeline = [{"$out": {"db": "other", "coll": "large"}}]
    with pytest.raises(OperationFailure, match="not authorized"):
        tenant.new_user("user", ["readWrite"]).command({"aggregate": "items", "hint": ["x" * 100] * 2000, "pipeline": pipeline})

    records = map(json.loads, (tmp_path / "audit").read_text().splitlines())
    (denied,) = [record for record in records if record["atype"] == "authCheck"]
    assert denied["param"]["args"]["pipeline"] == pipeline


def test_denied_request_for_metrics_is_audited(tmp_path: Path) -> None:
    port = reserve_port()
    audit = ["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath", str(tmp_path / "audit")]
    with Server("--auth", "--httpPort", str(port), *audit) as server, ExitStack() as clients:
        Tenant(server, clients).root.admin.command("createUser", "reader", pwd="secret", roles=["read"])
        with pytest.raises(HTTPError, match="401"):
            http(f"http://127.0.0.1:{port}/metrics", Authorization="Basic " + base64.b64encode(b"reader:secret").decode())

        events = map(json.loads, (tmp_path / "audit").read_text().splitlines())
        assert [event["param"]["user"] for event in events if event["atype"] == "authenticate" and event["result"] == 13] == ["reader"]
