"""Clients without a valid password cannot lock out logins or health checks."""

import base64
import contextlib
import socket
import struct
import time
import urllib.request
from collections.abc import Iterator

import bson
import pytest
from pymongo import MongoClient
from pymongo.errors import OperationFailure

from harness.programs import reserve_port
from harness.server import Server
from harness.waiting import until
from harness.wire import op_msg

FAILED_LOGIN = '"id":5286307,'
X509_LOGIN = {"authenticate": 1, "mechanism": "MONGODB-X509", "$db": "$external"}
MALFORMED_LOGIN = {"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": b"?"}


class ServerWithHttp(Server):
    def __init__(self) -> None:
        self.http_port = reserve_port()
        super().__init__("--auth", "--httpPort", str(self.http_port), is_secured=False)

    def get(self, path: str, **headers: str) -> int:
        request = urllib.request.Request(f"http://127.0.0.1:{self.http_port}{path}", headers=headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
            return response.status

    def failed_logins(self) -> int:
        return sum(FAILED_LOGIN in line for line in self.lines)


@pytest.fixture
def server() -> Iterator[ServerWithHttp]:
    with ServerWithHttp() as started:
        with MongoClient(started.address, directConnection=True) as first:
            first.admin.command("createUser", "root", pwd="right", roles=["root"])
        yield started


def send(connection: socket.socket, command: dict) -> None:
    connection.sendall(op_msg(command | {"$db": command.get("$db", "admin")}))


def receive(connection: socket.socket) -> dict:
    with connection.makefile("rb") as stream:
        (length,) = struct.unpack("<i", stream.read(4))
        return bson.decode(stream.read(length - 4)[17:])


def send_wrong_proof(server: ServerWithHttp) -> socket.socket:
    """Starts a login as root with a wrong password, without waiting for the rejection."""
    connection = socket.create_connection(("127.0.0.1", server.port), timeout=60)
    send(connection, {"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": b"n,,n=root,r=nonce"})
    nonce = receive(connection)["payload"].split(b",")[0]
    proof = b"c=biws," + nonce + b",p=" + base64.b64encode(bytes(32))
    send(connection, {"saslContinue": 1, "conversationId": 1, "payload": proof})
    return connection


def basic(password: str) -> str:
    return "Basic " + base64.b64encode(f"root:{password}".encode()).decode()


def test_the_right_password_is_accepted_among_wrong_ones(server: ServerWithHttp) -> None:
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(MongoClient(server.address, directConnection=True, username="root", password="right"))
        for _ in range(200):
            stack.enter_context(send_wrong_proof(server))
        assert server.get("/metrics", Authorization=basic("right")) == 200
        client.admin.command("listDatabases")
        assert server.failed_logins() < 200, "the right password waited for all wrong ones"
        until(lambda: server.failed_logins() >= 10, "wrong passwords to be rejected")


@pytest.mark.parametrize("command", [None, X509_LOGIN, {"hello": 1, "speculativeAuthenticate": X509_LOGIN}, MALFORMED_LOGIN], ids=["scram", "x509", "speculative", "malformed"])
def test_disconnecting_gives_no_more_guesses_or_log_lines(server: ServerWithHttp, command: dict | None) -> None:
    began = time.monotonic()
    lines_before = len(server.lines)
    for _ in range(500):
        if command is None:
            send_wrong_proof(server).close()
        else:
            with socket.create_connection(("127.0.0.1", server.port)) as connection:
                send(connection, {"ping": 1})
                receive(connection)
                send(connection, command)
    assert server.get("/metrics", Authorization=basic("right")) == 200

    # A slower machine only raises these bounds.
    until(server.failed_logins, "a failure to be logged")
    assert server.failed_logins() <= 5 + 10 * (time.monotonic() - began)
    assert len(server.lines) - lines_before <= 550 + 30 * (time.monotonic() - began)


def test_repeated_failures_are_answered_late(server: ServerWithHttp) -> None:
    began = time.monotonic()
    for _ in range(15):
        with send_wrong_proof(server) as connection:
            assert receive(connection)["code"] == 18
    assert time.monotonic() - began >= 0.8


@pytest.mark.parametrize("sent", ["", "GET /heal", f"GET /metrics HTTP/1.1\r\nhost: x\r\nauthorization: {basic('wrong')}\r\n\r\n"], ids=["idle", "partial", "wrong_password"])
def test_open_connections_do_not_fail_the_health_check(server: ServerWithHttp, sent: str) -> None:
    with contextlib.ExitStack() as stack:
        for _ in range(100):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", server.http_port)))
            with contextlib.suppress(ConnectionError):
                connection.sendall(sent.encode())
        assert server.get("/healthz") == 200
        assert server.get("/readyz") == 200


def test_cached_credentials_follow_a_password_change(server: ServerWithHttp) -> None:
    assert server.get("/metrics", Authorization=basic("right")) == 200
    with MongoClient(server.address, directConnection=True, username="root", password="right") as client:
        client.admin.command("updateUser", "root", pwd="other")

    with MongoClient(server.address, directConnection=True, username="root", password="other") as client:
        client.admin.command("listDatabases")
    with MongoClient(server.address, directConnection=True, username="root", password="right") as client:
        with pytest.raises(OperationFailure, match="Authentication failed"):
            client.admin.command("listDatabases")
