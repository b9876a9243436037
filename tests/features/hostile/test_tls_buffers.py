"""Memory that the TLS library keeps for each connection, outside any reservation."""

from __future__ import annotations

import socket
import ssl
from contextlib import ExitStack
from pathlib import Path

import pytest
from attacker import encode
from observers import LIMIT, Bystander, memory_mib, repeating
from test_mechanisms import spare_connections

from harness.certificates import Certificates
from harness.server import Server
from harness.waiting import eventually

CACHES_SHRINK_MIB = 512 * 0.75


def connect_with_small_buffers(server: Server, context: ssl.SSLContext) -> ssl.SSLSocket:
    """Returns a connection for which the kernel buffers little, so that the server must keep the unread replies."""
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
    connection.connect(("127.0.0.1", server.port))
    return context.wrap_socket(connection, server_hostname="localhost")


@pytest.mark.tier2
def test_unread_replies_cause_no_memory_pressure(tmp_path: Path) -> None:
    certificates = Certificates(tmp_path)
    context = ssl.create_default_context(cafile=certificates.authority)
    files = ("--tlsCertificateKeyFile", str(certificates.server), "--tlsCAFile", str(certificates.authority))
    tls = ("--tlsMode", "allowTLS", "--tlsAllowConnectionsWithoutCertificates", *files)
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
