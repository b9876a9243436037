"""TLS handshakes, which need no authentication, share the CPUs and the connection limit with all other clients.

A delay is measured in the server's CPU time, which a busy machine does not inflate.
"""

import os
import select
import socket
import ssl
from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from attacker import encode
from observers import LIMIT
from test_admission import DELAY_MAX_CPU_SECONDS, connect, restrict_cpus, send_to_all, suspended
from test_connection_buffers import tls_flags

from harness.certificates import Certificates
from harness.programs import reserve_port
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually
from harness.wire import MORE_TO_COME

pytestmark = pytest.mark.tier2

MEMBER_ADDRESS = "127.0.0.1"
OTHER_ADDRESS = "127.0.0.2"
CONNECTIONS = 2000
RECORD_HEADER_BYTES = 5


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("genuine"), key_type="P-521")


@pytest.fixture(scope="module")
def forged_chain(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Each intermediate CA appears twice, so the server checks a signature for each of 16 paths to its own CA."""
    forger = Certificates(tmp_path_factory.mktemp("forged"), key_type="P-521")
    intermediates = [forger.add_intermediate(name).with_suffix(".crt").read_text() for name in "abcd"]
    chain = forger.certify("forged")
    chain.write_text(chain.read_text() + "".join(intermediates * 2))
    return chain


def record_handshake(server: Server, chain: Path) -> tuple[bytes, bytes]:
    """Returns a client's ClientHello and Certificate messages. TLS 1.2 does not encrypt them, so they can be replayed."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.load_cert_chain(chain)
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(incoming, outgoing)

    def next_flight() -> bytes:
        with suppress(ssl.SSLWantReadError):
            client.do_handshake()
        return outgoing.read()

    with socket.create_connection(("127.0.0.1", server.port), 60) as connection:
        hello = next_flight()
        connection.sendall(hello)
        while not (second_flight := next_flight()):
            incoming.write(connection.recv(65536))

    certificate_length = RECORD_HEADER_BYTES + int.from_bytes(second_flight[3:RECORD_HEADER_BYTES])
    return hello, second_flight[:certificate_length]


def open_connections(server: Server, sources: list[str], held: ExitStack) -> list[socket.socket]:
    return [held.enter_context(socket.create_connection(("127.0.0.1", server.port), 60, (source, 0))) for source in sources]


def queue_forged_handshakes(server: Server, chain: Path, addresses: list[str], held: ExitStack) -> None:
    hello, certificate = record_handshake(server, chain)
    connections = open_connections(server, addresses * (CONNECTIONS // len(addresses)), held)
    send_to_all(connections, hello)
    assert all(connection.recv(65536) for connection in connections), "the limit on open files is too low"
    with suspended(server):
        send_to_all(connections, certificate)


def test_established_client_overtakes_handshakes(certificates: Certificates, forged_chain: Path) -> None:
    """A member's address has a share of its own, so the attacker uses both kinds."""
    with ReplicaSet().start(2, *LIMIT, *tls_flags(certificates)) as cluster, ExitStack() as held:
        server = cluster.primary()
        items = cluster.direct(server).bystander.items
        items.insert_one({})
        queue_forged_handshakes(server, forged_chain, [MEMBER_ADDRESS, OTHER_ADDRESS], held)

        for _ in range(20):
            before = server.cpu_seconds()
            items.insert_one({})
            assert server.cpu_seconds() - before < DELAY_MAX_CPU_SECONDS


def test_new_client_overtakes_handshakes_from_another_address(certificates: Certificates, forged_chain: Path) -> None:
    context = ssl.create_default_context(cafile=certificates.authority)
    with Server(*LIMIT, *tls_flags(certificates)) as server, ExitStack() as held:
        queue_forged_handshakes(server, forged_chain, [OTHER_ADDRESS], held)

        before = server.cpu_seconds()
        with context.wrap_socket(socket.create_connection(("127.0.0.1", server.port), 60), server_hostname="localhost") as connection:
            connection.sendall(encode({"ping": 1}))
            assert connection.recv(1)
        assert server.cpu_seconds() - before < DELAY_MAX_CPU_SECONDS


def test_handshakes_get_cpu_time_beside_a_database_with_long_steps(certificates: Certificates, forged_chain: Path) -> None:
    """With one handshake for each of the database's steps, these would take 16 seconds."""
    with Server(*LIMIT, *TEST_COMMANDS, *tls_flags(certificates)) as server, ExitStack() as held:
        hello, _ = record_handshake(server, forged_chain)
        connections = open_connections(server, [OTHER_ADDRESS] * 200, held)
        send_to_all(connect(server, held, 2 * os.cpu_count()), encode({"quireDefect": "spin", "forMillis": 80}, MORE_TO_COME) * 500)

        before = server.cpu_seconds()
        send_to_all(connections, hello)
        assert all(connection.recv(1) for connection in connections)
        assert server.cpu_seconds() - before < DELAY_MAX_CPU_SECONDS * os.cpu_count()
        server.kill()


@pytest.mark.parametrize("version", ["4.0", "8.0"])
def test_closed_connections_leave_the_queue_of_handshakes(certificates: Certificates, forged_chain: Path, version: str) -> None:
    with Server(*LIMIT, "--emulateVersion", version, *tls_flags(certificates)) as server:
        with ExitStack() as held:
            restrict_cpus(server, 1)
            queue_forged_handshakes(server, forged_chain, [OTHER_ADDRESS], held)

        before = server.cpu_seconds()
        eventually(lambda: len(os.listdir(f"/proc/{server.pid}/fd")) < CONNECTIONS / 10, "the connections to close")
        assert server.cpu_seconds() - before < 2 * DELAY_MAX_CPU_SECONDS


def start_handshake(server: Server, address: str, hello: bytes, held: ExitStack) -> bool:
    """Leaves a handshake unfinished. Returns whether the server has answered its first message."""
    with suppress(ConnectionError):
        (connection,) = open_connections(server, [address], held)
        connection.sendall(hello)
        return bool(connection.recv(1))
    return False


def test_new_client_displaces_an_unfinished_handshake_at_the_limit(certificates: Certificates, forged_chain: Path) -> None:
    limit = 20
    context = ssl.create_default_context(cafile=certificates.authority)
    with Server("--maxConns", str(limit), *tls_flags(certificates)) as server, ExitStack() as held:
        hello, _ = record_handshake(server, forged_chain)
        for _ in range(limit):
            eventually(lambda: start_handshake(server, OTHER_ADDRESS, hello, held), "a free connection")
        assert not start_handshake(server, OTHER_ADDRESS, hello, held)

        with context.wrap_socket(socket.create_connection(("127.0.0.1", server.port), 60), server_hostname="localhost") as connection:
            connection.sendall(encode({"ping": 1}))
            assert connection.recv(1)


def test_handshakes_from_a_member_address_are_not_displaced(certificates: Certificates, forged_chain: Path) -> None:
    limit = 30
    with ReplicaSet().start(2, "--maxConns", str(limit), *tls_flags(certificates)) as cluster, ExitStack() as held:
        server = cluster.primary()
        hello, _ = record_handshake(server, forged_chain)
        from_member = open_connections(server, [MEMBER_ADDRESS] * 10, held)
        send_to_all(from_member, hello)
        assert all(connection.recv(1) for connection in from_member)

        # The server accepts connections in order, so it has seen these when it answers the last one.
        open_connections(server, [OTHER_ADDRESS] * limit, held)
        start_handshake(server, OTHER_ADDRESS, hello, held)

        closed = select.poll()
        for connection in from_member:
            closed.register(connection, select.POLLRDHUP)
        assert not closed.poll(1000)


@pytest.mark.parametrize("is_http", [False, True])
def test_handshakes_leave_the_request_threads_idle(tmp_path: Path, forged_chain: Path, is_http: bool) -> None:
    """A single thread serves the HTTP port, including its health checks."""
    http_port = reserve_port()
    with Server("--httpPort", str(http_port), *tls_flags(Certificates(tmp_path, key_type="rsa:4096"))) as server:
        hello, _ = record_handshake(server, forged_chain)
        before = cpu_ticks_by_thread_name(server)
        for _ in range(400):
            with socket.create_connection(("127.0.0.1", http_port if is_http else server.port), 60) as connection:
                connection.sendall(hello)
                assert connection.recv(1)

        used = cpu_ticks_by_thread_name(server) - before
        assert used["tls"] > used.total() / 2, used


def cpu_ticks_by_thread_name(server: Server) -> Counter[str]:
    ticks = Counter()
    for thread in Path(f"/proc/{server.pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            name, _, fields = (thread / "stat").read_text().partition("(")[2].rpartition(")")
            user, system = fields.split()[11:13]
            ticks[name] += int(user) + int(system)
    return ticks
