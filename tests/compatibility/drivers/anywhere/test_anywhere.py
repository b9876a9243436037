"""Transactions and change streams work with every client on a server started without --replSet.

Each client in `clients/` commits a transaction and observes it on a change stream, over each
kind of address. Three clients always run; QUIRE_CLIENTS adds more (see tests/run).
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

import pytest
from pymongo import MongoClient

from harness import security
from harness.proxy import Proxy
from harness.server import Server

HERE = Path(__file__).parent / "clients"

# Per client: the environment variable that locates it, and its command, with {} replaced by the
# variable's value.
CLIENTS = {
    "PyMongo": ("PATH", [sys.executable, f"{HERE}/client.py"]),
    "Node": ("NODE_PATH", ["node", f"{HERE}/client.js"]),
    "mongosh": ("QUIRE_MONGOSH", ["{}", "--quiet", "--file", f"{HERE}/shell.js"]),
    "Mongoose": ("QUIRE_CLIENT_MONGOOSE", ["node", "{}/client.js"]),
    "Go": ("QUIRE_CLIENT_GO", ["{}/client"]),
    "Java": ("QUIRE_CLIENT_JAVA", ["java", "-cp", "{}/lib/*", f"{HERE}/java/Client.java"]),
    "Rust": ("QUIRE_CLIENT_RUST", ["{}/client"]),
}
PRESENT = [name for name, (variable, _) in CLIENTS.items() if variable in os.environ]

# The Java driver needs an extra package for Unix sockets.
NOT_OFFERED = {("Java", "a socket file")}


@dataclass
class Endpoint:
    """A server address, and the proxy that the client must not bypass, if any."""

    address: str
    proxy: Proxy | None = None


@pytest.fixture(scope="module")
def local() -> Iterator[Server]:
    """A server bound to loopback and a Unix socket."""
    # Some drivers lowercase the socket path.
    sockets = tempfile.mkdtemp(prefix="quire-test-")
    listen = ("--bind_ip", "127.0.0.1", "--unixSocketPrefix", sockets)
    with Server(listen=listen) as server:
        yield server
    shutil.rmtree(sockets)


@pytest.fixture(scope="module")
def remote() -> Iterator[Server]:
    """A server bound to all interfaces, which cannot know its clients' addresses for it."""
    with Server(listen=("--bind_ip_all", "--nounixsocket")) as server:
        yield server


@pytest.fixture(scope="module")
def endpoints(local: Server, remote: Server) -> Iterator[dict[str, Endpoint]]:
    socket = f"{local.listen[-1]}/mongodb-{local.port}.sock"
    with Proxy(local.port) as before, Proxy(remote.port) as mapped:
        yield {
            "127.0.0.1": Endpoint(local.address),
            "localhost": Endpoint(f"localhost:{local.port}"),
            "a local proxy": Endpoint(f"127.0.0.1:{before.port}"),
            "a mapped port": Endpoint(f"127.0.0.1:{mapped.port}", mapped),
            "a socket file": Endpoint(quote(socket, safe="")),
        }


ENDPOINTS = ["127.0.0.1", "localhost", "a local proxy", "a mapped port", "a socket file"]


def callers(server: Server) -> set[int]:
    """Returns the source ports of the connections that the server accepted."""
    accepted = [json.loads(line) for line in list(server.lines) if '"id":22943,' in line]
    return {int(line["attr"]["remote"].rsplit(":", 1)[1]) for line in accepted}


@pytest.mark.parametrize("endpoint", ENDPOINTS)
@pytest.mark.parametrize("client", PRESENT)
def test_client_commits_and_watches(
    client: str, endpoint: str, endpoints: dict[str, Endpoint], remote: Server, tmp_path: Path
) -> None:
    if (client, endpoint) in NOT_OFFERED:
        return
    target = endpoints[endpoint]
    uri = security.uri(target.address, encrypts=endpoint != "a socket file")
    with MongoClient(uri) as before:
        before.drop_database("anywhere")
    variable, template = CLIENTS[client]
    command = [word.replace("{}", os.environ[variable]) for word in template]
    # Isolate mongosh's home directory and disable telemetry.
    quiet = {"HOME": str(tmp_path), "MONGOSH_FORCE_DISABLE_TELEMETRY_FOR_TESTING": "1"}
    done = subprocess.run(
        [*command, uri],
        env=os.environ | quiet,
        text=True,
        timeout=120,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    assert done.returncode == 0, done.stdout
    assert done.stdout.split()[-1:] == ["second"], done.stdout
    if target.proxy is not None:
        assert callers(remote) <= target.proxy.callers, "the client bypassed the proxy"


def test_client_reconnects_to_recreated_server() -> None:
    """Emulates a container that is recreated with empty data while the application keeps running."""
    with Server() as server:
        for _ in range(3):
            server.stop()
            server.start()
        with server.client() as client:
            client.test.things.insert_one({"_id": 1})
            server.stop()
            shutil.rmtree(server.directory)
            Path(server.directory).mkdir()
            server.start()
            client.test.things.insert_one({"_id": 1})
            assert client.test.things.count_documents({}) == 1
