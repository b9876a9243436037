"""A local replica set of Quire or MongoDB processes."""

import tempfile
from collections.abc import Callable, Collection
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pymongo
from pymongo import MongoClient

from harness import security
from harness.certificates import Certificates
from harness.security import KEY, ROOT
from harness.server import Client, Server
from harness.waiting import eventually

Document = dict[str, Any]


class ReplicaSet:
    """Starts servers, and destroys all of them at the end of a `with` block.

        with ReplicaSet().start(3) as cluster, cluster.client() as client: ...

    `program` is as for `Server`. With `auth`, the set has a key file and a root user, and with `certificates` it
    requires TLS. The short default heartbeat makes clients notice restarts and elections quickly.
    """

    def __init__(
        self,
        *,
        program: Path | None = None,
        name: str = "rs0",
        auth: bool = False,
        certificates: Certificates | None = None,
        heartbeat_millis: int = 500,
    ) -> None:
        self.name = name
        # The servers that the configuration should list.
        self.members: list[Server] = []
        self._program = program
        self._heartbeat_millis = heartbeat_millis
        self._servers: list[Server] = []
        self._clients: dict[str, Client] = {}

        self._directory = tempfile.TemporaryDirectory(prefix="quire-test-")
        self.key_file = Path(self._directory.name, "key")
        self.key_file.write_text(KEY)
        self.key_file.chmod(0o600)

        # QUIRE_SECURED applies only to sets that do not configure their own security.
        self._is_secured = security.IS_ENABLED and not (auth or certificates or program)
        self._tls = {"tlsCAFile": security.AUTHORITY} if self._is_secured else {}
        self._flags = ["--replSet", name]
        if auth:
            self._flags += ["--keyFile", str(self.key_file)]
        if certificates:
            self._flags += security.tls_flags(certificates.directory)
            self._tls = {"tlsCAFile": str(certificates.authority)}

        # The options with which clients connect.
        self.login: Document = self._tls | (ROOT if auth or self._is_secured else {})

    # Starting and stopping

    def start(self, size: int, *flags: str) -> ReplicaSet:
        """Starts and initiates a set of `size` members."""
        try:
            return self.initiate([self.server(*flags) for _ in range(size)])
        except BaseException:
            self.destroy()
            raise

    def server(self, *flags: str, directory: str | None = None) -> Server:
        """Starts a server at a new address, without adding it to the configuration."""
        server = Server(*self._flags, *flags, program=self._program, directory=directory, is_secured=self._is_secured)
        self._servers.append(server)
        return server.start()

    def initiate(self, servers: list[Server], **config: Any) -> ReplicaSet:
        """Configures the set, creates its root user if it needs one, and waits until it is healthy."""
        self.configure(servers, **config)
        if "username" in self.login:
            # The localhost exception permits the first user.
            with self.client(username=None, password=None) as anonymous:
                eventually(lambda: anonymous.admin.command("ping"), "a primary")
                anonymous.admin.command("createUser", self.login["username"], pwd=self.login["password"], roles=["root"])
        self.wait_until_healthy()
        return self

    def configure(self, servers: list[Server], **config: Any) -> None:
        """Sends `replSetInitiate` to the first server. `config` overrides fields of the configuration."""
        self.members = servers
        hosts = [{"_id": number, "host": server.address} for number, server in enumerate(servers)]
        with MongoClient(servers[0].address, directConnection=True, **self._tls) as first:
            first.admin.command("replSetInitiate", {"_id": self.name, "members": hosts} | config)

    def destroy(self) -> None:
        self.forget_clients()
        # Destroying a server can fail the test, which must not leave the others running.
        with self._directory, ExitStack() as cleanup:
            for server in self._servers:
                cleanup.callback(server.destroy)

    def __enter__(self) -> ReplicaSet:
        return self

    def __exit__(self, *_: object) -> None:
        self.destroy()

    # Clients

    def client(self, **options: Any) -> Client:
        """Returns a new client of the whole set. The caller closes it."""
        defaults = {"replicaSet": self.name, "heartbeatFrequencyMS": self._heartbeat_millis} | self.login
        return MongoClient([member.address for member in self.members], **(defaults | options))

    def direct(self, server: Server) -> Client:
        """Returns the shared client with a direct connection to one server. The set closes it."""
        if server.address not in self._clients:
            timing = {"heartbeatFrequencyMS": self._heartbeat_millis, "serverSelectionTimeoutMS": 10_000}
            self._clients[server.address] = MongoClient(server.address, directConnection=True, **timing, **self.login)
        return self._clients[server.address]

    def forget_clients(self, keep: Collection[str] = ()) -> None:
        """Closes the shared clients, except those of the addresses in `keep`."""
        for address in self._clients.keys() - keep:
            # Closing ends sessions, which would wait for a server that is gone.
            with pymongo.timeout(0.2):
                self._clients.pop(address).close()

    def admin(self, *command: Any, **options: Any) -> Document:
        """Runs a command on the primary's `admin` database."""
        return self.direct(self.primary()).admin.command(*command, **options)

    # State and membership

    def member_at(self, host: str, port: int) -> Server:
        return next(member for member in self.members if member.address == f"{host}:{port}")

    def hello(self, server: Server) -> Document:
        return self.direct(server).admin.command("hello")

    def primary(self) -> Server:
        """Waits until all members reply and one is primary, and returns that one."""

        def primaries() -> list[Server]:
            # A server that emulates MongoDB 4.0 has no `hello`.
            return [member for member in self.members if self.direct(member).admin.command("isMaster")["ismaster"]]

        return eventually(primaries, "a primary")[0]

    def secondaries(self) -> list[Server]:
        primary = self.primary()
        return [member for member in self.members if member is not primary]

    def wait_until_healthy(self) -> None:
        """Waits until every member is PRIMARY or SECONDARY, accepts the login, and has a vote that counts."""

        def is_healthy() -> bool:
            status = self.admin("replSetGetStatus")
            states = sorted(member["stateStr"] for member in status["members"])
            votes = len(status["quire"]["voters"]) if "quire" in status else len(states)
            expected = ["PRIMARY"] + ["SECONDARY"] * (len(self.members) - 1)
            accept_logins = all(self.direct(member).admin.command("ping") for member in self.members)
            return states == expected and votes == len(states) and accept_logins

        already_connected = set(self._clients)
        eventually(is_healthy, "a primary and secondaries")

        # Leave no new client open: its monitors would disturb tests that count connections or set fail points.
        self.forget_clients(keep=already_connected)

    def reconfigure(self, change: Callable[[list[Document]], list[Document]], force: Server | None = None) -> None:
        """Changes the list of members like `rs.reconfig`, on the primary or forced on the given member."""
        admin = self.direct(force or self.primary()).admin
        config = admin.command("replSetGetConfig")["config"]
        config |= {"members": change(config["members"]), "version": config["version"] + 1}
        admin.command("replSetReconfig", config, force=force is not None)

    def add(self, server: Server) -> None:
        """Adds a member like `rs.add`, and waits until the set is healthy."""

        def with_server(members: list[Document]) -> list[Document]:
            next_id = max(member["_id"] for member in members) + 1
            return [*members, {"_id": next_id, "host": server.address}]

        self.reconfigure(with_server)
        self.members.append(server)
        self.wait_until_healthy()
