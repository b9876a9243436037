"""The source's password stays secret, copied users are audited, and a hostile source causes only an error."""

import json
import socket
import socketserver
import ssl
import struct
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import bson
import pytest
from deployments import MONGODB_PASSWORD
from migration import Migration
from pymongo import MongoClient

from harness.certificates import Certificates
from harness.programs import mongod, quired
from harness.waiting import eventually

DEPTH = 100_000


def read_message(connection: socket.socket) -> bytes:
    with connection.makefile("rb") as stream:
        prefix = stream.read(4)
        if not prefix:
            raise ConnectionError
        return prefix + stream.read(int.from_bytes(prefix, "little") - 4)


def deeply_nested_reply(request: bytes) -> bytes:
    nested = b"".join(struct.pack("<i", 5 + 8 * level) + b"\x03a\0" for level in range(DEPTH, 0, -1)) + bson.encode({}) + bytes(DEPTH)
    fields = bson.encode({"ok": 1, "ismaster": True, "maxWireVersion": 21})[4:-1] + b"\x03deep\0" + nested
    body = bytes(5) + struct.pack("<i", len(fields) + 5) + fields + b"\0"
    return struct.pack("<ii4si", 16 + len(body), 1, request[4:8], 2013) + body


@contextmanager
def hostile_server(tls: ssl.SSLContext | None = None) -> Iterator[str]:
    """Yields the address of a server whose replies overflow the stack of a recursive decoder."""

    def serve(connection: socket.socket, *_: object) -> None:
        with suppress(OSError), tls.wrap_socket(connection, server_side=True) if tls else connection as stream:
            while True:
                stream.sendall(deeply_nested_reply(read_message(stream)))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), serve) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


@pytest.mark.tier1
@pytest.mark.parametrize("encrypted", [False, True])
def test_hostile_reply_is_rejected_by_the_server_and_the_tool(migration: Migration, tmp_path: Path, encrypted: bool) -> None:
    migration.target.standalone(quired())
    files = Certificates(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(files.server)

    with hostile_server(tls if encrypted else None) as address:
        uri = f"mongodb://{address}/" + (f"?tls=true&tlsCAFile={files.authority}" if encrypted else "")
        tool = subprocess.run([quired(), "migrate", "status", "--to", uri], capture_output=True, text=True, timeout=60)
        assert "nested object depth" in tool.stderr
        assert "nested object depth" in migration.run("check", "--from", uri, code=1)

        if encrypted:
            untrusted = f"mongodb://{address}/?tls=true&serverSelectionTimeoutMS=1000"
            assert "found no primary" in migration.run("check", "--from", untrusted, code=1)


def test_hostile_reply_stops_only_the_way_back(migration: Migration) -> None:
    migration.source.replica_set(mongod("7.0.34"))
    target = migration.target.standalone(quired())
    migration.start()
    migration.run("cutover", "--force")

    with hostile_server() as address:
        assert "nested object depth" in migration.run("resume", "--from", f"mongodb://{address}", code=1)
        target.client.shop.orders.insert_one({})


def test_password_is_not_stored_and_copied_users_are_audited(migration: Migration, tmp_path: Path) -> None:
    audit_log = tmp_path / "audit.json"
    source = migration.source.replica_set(mongod("7.0.34"))
    target = migration.target.standalone(quired(), "--auditDestination", "file", "--auditFormat", "JSON", "--auditPath", str(audit_log))
    target.client.admin.command("createUser", "dba", pwd="dba", roles=[{"role": "dbAdmin", "db": "config"}])
    with MongoClient(target.uri_of("dba", "dba")) as dba:
        dba.config.command("create", "v", viewOn="system.migration", pipeline=[])
    migration.start()

    view = target.client.config.v
    assert source.hosts in str(list(view.find()))
    assert MONGODB_PASSWORD not in str(list(view.find()))

    source.client.admin.command("createRole", "r", privileges=[], roles=[])
    source.client.admin.command("grantRolesToUser", "root", roles=["r"])
    migration.run("cutover", "--force")
    target.members[0].stop()
    for path in [audit_log, *Path(target.members[0].directory).rglob("*")]:
        assert not path.is_file() or MONGODB_PASSWORD.encode() not in path.read_bytes(), path

    events = [json.loads(line) for line in audit_log.read_text().splitlines()]
    copied = [event for event in events if event["param"].get("source") == source.hosts]
    assert {event["atype"] for event in copied} == {"quireMigrationSource", "createUser", "createRole", "updateUser"}
    assert "storedKey" not in str(copied)


def test_member_that_missed_the_key_takes_over(migration: Migration) -> None:
    source = migration.source.replica_set(mongod("7.0.34"))
    target = migration.target.replica_set(quired(), 3)
    first = target.primary()
    late = next(member for member in target.members if member is not first)
    late.kill()
    migration.run("--from", f"{source.uri}&compressors=zlib&authMechanism=SCRAM-SHA-1")

    first.kill()
    late.start()
    with late.client(directConnection=True, username=target.user, password=target.password) as direct:
        eventually(lambda: direct.admin.command("replSetStepUp"), "the election")
    source.client.shop.orders.insert_one({})
    eventually(lambda: target.client.shop.orders.find_one(), "the migration to continue")

    assert target.primary() is late
    assert source.client.admin.command("serverStatus")["network"]["compression"]["zlib"]["compressor"]["bytesIn"]
