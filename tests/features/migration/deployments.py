"""One side of a migration: a standalone server, a replica set or a sharded cluster, with authentication."""

from contextlib import ExitStack
from pathlib import Path
from typing import Any

from pymongo import MongoClient

from harness.replica_set import ReplicaSet
from harness.server import Server
from harness.waiting import eventually

MONGODB_PASSWORD = "source-secret"


class Deployment:
    """`members` hold data. `uri` and `client` log in as root."""

    def __init__(self, user: str, password: str) -> None:
        self.user = user
        self.password = password
        self.members: list[Server] = []
        self._servers: list[Server] = []
        self._cleanup = ExitStack()

    def standalone(self, program: Path, *flags: str) -> Deployment:
        self.members = [self.spawn(program, "--auth", *flags)]
        return self._connect(self.members)

    def replica_set(self, program: Path, size: int = 1, *flags: str) -> Deployment:
        self.members = self._start_set(program, "rs0", size, *flags).members
        return self._connect(self.members, "&replicaSet=rs0")

    def sharded(self, program: Path) -> Deployment:
        config = self._start_set(program, "csrs", 1, "--configsvr", configsvr=True)
        self.members = [self._start_set(program, f"s{n}", 1, "--shardsvr").members[0] for n in range(2)]

        flags = ("--configdb", f"csrs/{config.members[0].address}", "--keyFile", str(config.key_file))
        self._connect([self.spawn(program.with_name("mongos"), *flags)])
        for n, shard in enumerate(self.members):
            self.client.admin.command("addShard", f"s{n}/{shard.address}")
        return self

    def spawn(self, program: Path, *flags: str) -> Server:
        """Starts a server that is destroyed with the deployment."""
        server = self._cleanup.enter_context(Server(*flags, program=program))
        self._servers.append(server)
        return server

    def _start_set(self, program: Path, name: str, size: int, *flags: str, **config: Any) -> ReplicaSet:
        if program.name == "mongod":
            flags += ("--wiredTigerCacheSizeGB", "0.5")
            config["settings"] = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}

        cluster = self._cleanup.enter_context(ReplicaSet(program=program, name=name, auth=True))
        cluster.configure([cluster.server(*flags) for _ in range(size)], **config)
        self._servers += cluster.members
        return cluster

    def _connect(self, servers: list[Server], options: str = "") -> Deployment:
        """Creates the root user and logs in."""
        self.hosts = ",".join(server.address for server in servers)
        self.options = f"heartbeatFrequencyMS=500{options}"
        with MongoClient(f"mongodb://{self.hosts}/?{self.options}") as anonymous:
            eventually(lambda: anonymous.admin.command("ping"), "a primary")
            anonymous.admin.command("createUser", self.user, pwd=self.password, roles=["root"])

        self.uri = self.uri_of(self.user, self.password)
        self.client = MongoClient(self.uri, w="majority")
        return self

    def uri_of(self, user: str, password: str) -> str:
        return f"mongodb://{user}:{password}@{self.hosts}/?{self.options}"

    def primary(self) -> Server:
        address = eventually(lambda: self.client.admin.command("hello")["me"], "a primary")
        return next(member for member in self.members if member.address == address)

    def logs(self) -> str:
        return "\n".join(line for server in self._servers for line in server.lines)

    def destroy(self) -> None:
        self._cleanup.close()
