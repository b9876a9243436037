"""Memory that each connection keeps outside any reservation: its receive buffer, and those of TLS and WebSockets."""

import socket
import ssl
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from attacker import encode, read_reply
from observers import LIMIT, Bystander, memory_mib, repeating, status_mib
from test_admission import open_tunnel
from test_mechanisms import spare_connections
from test_retained_memory import evictions

from harness.certificates import Certificates
from harness.programs import reserve_port
from harness.server import Server
from harness.waiting import eventually

pytestmark = pytest.mark.tier2

CACHES_SHRINK_MIB = 512 * 0.75
INCOMPLETE_REQUEST = encode({"hello": 1, "comment": "x" * 16_000})[:-1]


def tls_flags(certificates: Certificates) -> tuple[str, ...]:
    files = ("--tlsCertificateKeyFile", str(certificates.server), "--tlsCAFile", str(certificates.authority))
    return ("--tlsMode", "allowTLS", "--tlsAllowConnectionsWithoutCertificates", *files)


def connect(server: Server, held: ExitStack) -> socket.socket:
    return held.enter_context(socket.create_connection(("127.0.0.1", server.port), timeout=60))


def connect_with_small_buffers(server: Server, context: ssl.SSLContext) -> ssl.SSLSocket:
    """Returns a connection for which the kernel buffers little, so that the server must keep the unread replies."""
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
    connection.connect(("127.0.0.1", server.port))
    return context.wrap_socket(connection, server_hostname="localhost")


def test_unread_replies_cause_no_memory_pressure(tmp_path: Path) -> None:
    certificates = Certificates(tmp_path)
    context = ssl.create_default_context(cafile=certificates.authority)
    tls = tls_flags(certificates)
    requests = encode({"find": "items", "singleBatch": True, "comment": "x" * 2000}) * 30

    with Server(*LIMIT, *tls) as server, server.client(retryReads=False, retryWrites=False) as client, ExitStack() as held:
        client.hostile.items.insert_one({"text": "x" * 15_000})
        bystander = Bystander(client.bystander)

        with repeating(bystander.work) as working:
            for _ in range(spare_connections(client)):
                held.enter_context(connect_with_small_buffers(server, context)).sendall(requests)
            rounds = bystander.rounds
            eventually(lambda: bystander.rounds > rounds + 20 or working.done(), "the bystander to continue")

        assert memory_mib(server) < CACHES_SHRINK_MIB


def test_connections_with_too_much_tls_memory_are_closed(tmp_path: Path) -> None:
    """The address is exempt from the connection limit, so only the measurement of each connection bounds the memory."""
    exempt = ("--setParameter", 'maxIncomingConnectionsOverride={"ranges": ["127.0.0.1"]}')
    # A ClientHello that announces 60,000 bytes, of which two records arrive.
    incomplete_hello = bytes.fromhex("16 0301 4000 01 00ea60 0303").ljust(5 + 0x4000, b"\0") * 2

    with Server("--memoryLimitGB", "0.25", *exempt, *tls_flags(Certificates(tmp_path))) as server, server.client() as client, ExitStack() as held:
        bystander = Bystander(client.bystander)
        for _ in range(6 * spare_connections(client)):
            with suppress(ConnectionError):
                connect(server, held).sendall(incomplete_hello)

        eventually(lambda: evictions(server), "an eviction")
        eventually(lambda: status_mib(server.pid, "VmRSS") < 256 * 0.75, "the memory to be freed")
        bystander.work()


def test_certificate_chain_that_members_would_reject_causes_a_warning(tmp_path: Path) -> None:
    certificates = Certificates(tmp_path)
    authority = (tmp_path / "authority.crt").read_text()
    certificates.server.write_text(certificates.server.read_text() + authority * 20)

    with Server(*tls_flags(certificates)) as server, server.client() as client:
        assert '"id":7148401' in "".join(client.admin.command("getLog", "startupWarnings")["log"])


def binary_fragment(opcode: int, length: int) -> bytes:
    """Returns a WebSocket frame that does not end its message."""
    return bytes([opcode, 0xFE]) + length.to_bytes(2) + bytes(4 + length)


@pytest.mark.parametrize("length", [4096, 65_000])
def test_incomplete_websocket_messages_cause_no_memory_pressure(length: int) -> None:
    port = reserve_port()
    with Server(*LIMIT, "--httpPort", str(port)) as server, server.client() as client, ExitStack() as held:
        for _ in range(spare_connections(client)):
            with suppress(ConnectionError):
                open_tunnel(port, held).sendall(binary_fragment(2, length) + binary_fragment(0, length)[:-1])

        Bystander(client.bystander).work()
        assert memory_mib(server) < CACHES_SHRINK_MIB


@pytest.mark.parametrize("incomplete", [INCOMPLETE_REQUEST, encode({"ping": "x" * 1_000_000})[:24]], ids=["short", "header of a large one"])
def test_incomplete_request_keeps_a_small_buffer(incomplete: bytes) -> None:
    large = encode({"ping": 1, "comment": "x" * 62_000})
    with Server(*LIMIT) as server, server.client() as client, ExitStack() as held:
        for _ in range(spare_connections(client)):
            connection = connect(server, held)
            connection.sendall(large + incomplete)
            assert connection.recv(1)

        assert memory_mib(server) < CACHES_SHRINK_MIB


def test_waiting_logins_leave_memory_for_a_long_one() -> None:
    def login(payload: bytes) -> bytes:
        return encode({"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": payload, "comment": "x" * 16_000, "$db": "admin"})

    with Server(*LIMIT, "--auth", is_secured=False) as server, server.client() as client, ExitStack() as held:
        client.admin.command("createUser", "root", pwd="secret", roles=["root"])
        with server.client(username="root", password="secret") as root:
            for _ in range(spare_connections(root)):
                connect(server, held).sendall(login(b"malformed"))

        connection = held.enter_context(socket.create_connection(("127.0.0.1", server.port), 60, ("127.0.0.2", 0)))
        connection.sendall(login(b"n,,n=root,r=nonce"))
        assert read_reply(held.enter_context(connection.makefile("rb")))["ok"] == 1
        assert memory_mib(server) < CACHES_SHRINK_MIB


def test_waiting_unauthenticated_clients_leave_memory_for_large_messages() -> None:
    with Server(*LIMIT, "--auth", is_secured=False) as server, server.client() as client, ExitStack() as held:
        client.admin.command("createUser", "root", pwd="secret", roles=["root"])
        root = held.enter_context(server.client(username="root", password="secret", retryWrites=False))
        assert spare_connections(root) > 3000
        padded = {"hello": 1, "comment": "x" * 16_000}
        waiting = padded | {"topologyVersion": root.admin.command("hello")["topologyVersion"], "maxAwaitTimeMS": 3_600_000}

        # A long first request moves a client to the second tenant of unauthenticated clients.
        for first in [padded] * 2100 + [{"hello": 1}] * 900:
            connection = connect(server, held)
            connection.sendall(encode(first))
            assert connection.recv(4096)
            connection.sendall(encode(waiting))

        root.bystander.items.insert_many({"text": "x" * 10_000} for _ in range(4000))


def test_waiting_unauthenticated_clients_with_too_much_memory_are_evicted() -> None:
    """Neither their connections nor their operations alone keep enough memory."""
    with Server(*LIMIT, "--auth", is_secured=False) as server, server.client() as client, ExitStack() as held:
        client.admin.command("createUser", "root", pwd="secret", roles=["root"])
        root = held.enter_context(server.client(username="root", password="secret"))
        waiting = {"hello": 1, "topologyVersion": root.admin.command("hello")["topologyVersion"], "maxAwaitTimeMS": 3_600_000}
        message = encode(waiting | {"compression": ["zlib"] * 520, "saslSupportedMechs": "admin." + "x" * 8500})

        connections = [connect(server, held) for _ in range(spare_connections(root))]
        for connection in connections:
            connection.sendall(message[:-1])
        for connection in connections:
            with suppress(ConnectionError):
                connection.sendall(message[-1:] + message[:-1])

        eventually(lambda: evictions(server), "an eviction")
