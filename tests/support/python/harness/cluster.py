"""Replica sets with a key file and a root user, of Quire or of mongod."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pymongo
from certificates import Certificates
from pymongo import MongoClient, WriteConcern
from pymongo.errors import PyMongoError
from quired import Quired
from waiting import until

Client = MongoClient[dict[str, Any]]

NAME = "rs0"
KEY = "c2VjcmV0IG9mIHRoZSBzZXQ="
ROOT = {"username": "root", "password": "secret"}
SYSTEM = {"username": "__system", "password": KEY, "authSource": "local"}
TIMEOUT = 120.0

# Enough that a new member receives the log in many batches.
LONG_LOG_MEGABYTES = 60


def eventually(condition: Callable[[], object], what: str) -> None:
    """Waits for a condition, through the errors that elections and restarts cause."""

    def holds() -> object:
        try:
            return condition()
        except PyMongoError:
            return False

    until(holds, what, TIMEOUT)


def quire(*flags: str, directory: str | None = None) -> Quired:
    return Quired(*flags, directory=directory, is_secured=False)


class Cluster:
    """`members` are the servers that the configuration should have."""

    def __init__(self, directory: Path, make: Callable[..., Quired] = quire, certificates: Certificates | None = None) -> None:
        self.make = make
        self.key_file = directory / "keyfile"
        self.key_file.write_text(KEY)
        self.key_file.chmod(0o600)
        self.members: list[Quired] = []
        self.tls = {"tlsCAFile": str(certificates.authority)} if certificates else {}
        self.certificates = certificates
        self.login: dict[str, Any] = ROOT | self.tls
        self._servers: list[Quired] = []
        self._clients: dict[str, Client] = {}

    def server(self, *flags: str, directory: str | None = None) -> Quired:
        """Starts a server at a new address."""
        if self.certificates:
            files = (f"--tlsCertificateKeyFile={self.certificates.server}", f"--tlsCAFile={self.certificates.authority}")
            flags = (*flags, *files, "--tlsMode=requireTLS", "--tlsAllowConnectionsWithoutCertificates")
        server = self.make(
            "--replSet", NAME, "--keyFile", str(self.key_file), *flags, directory=directory
        )
        self._servers.append(server)
        return server.start(timeout=TIMEOUT)

    def initiate(self, members: list[Quired]) -> Cluster:
        self.members = members
        hosts = [{"_id": n, "host": member.address} for n, member in enumerate(members)]
        with MongoClient(members[0].address, directConnection=True, **self.tls) as first:
            first.admin.command("replSetInitiate", {"_id": NAME, "members": hosts})
            eventually(lambda: first.admin.command("hello")["isWritablePrimary"], "a primary")
            first.admin.command(
                "createUser", ROOT["username"], pwd=ROOT["password"], roles=["root"]
            )
        self.wait_until_healthy()
        return self

    def start(self, size: int, *flags: str) -> Cluster:
        return self.initiate([self.server(*flags) for _ in range(size)])

    def direct(self, server: Quired) -> Client:
        if server.address not in self._clients:
            options = {
                "directConnection": True,
                "heartbeatFrequencyMS": 500,
                "serverSelectionTimeoutMS": 10_000,
            }
            self._clients[server.address] = MongoClient(server.address, **options, **self.login)
        return self._clients[server.address]

    def client(self, **options: Any) -> Client:
        hosts = [member.address for member in self.members]
        return MongoClient(
            hosts, replicaSet=NAME, heartbeatFrequencyMS=500, **(self.login | options)
        )

    def hello(self, server: Quired) -> dict[str, Any]:
        return self.direct(server).admin.command("hello")

    def primary(self) -> Quired:
        found: list[Quired] = []

        def search() -> list[Quired]:
            found[:] = [
                member for member in self.members if self.hello(member)["isWritablePrimary"]
            ]
            return found

        eventually(search, "a primary")
        return found[0]

    def secondaries(self) -> list[Quired]:
        primary = self.primary()
        return [member for member in self.members if member is not primary]

    def admin(self, *command: Any, **options: Any) -> dict[str, Any]:
        return self.direct(self.primary()).admin.command(*command, **options)

    def wait_until_healthy(self) -> None:
        """Safety rule 4 of the operations chapter: every member is PRIMARY or SECONDARY, and its vote counts."""

        def is_healthy() -> bool:
            status = self.admin("replSetGetStatus")
            states = sorted(member["stateStr"] for member in status["members"])
            votes = len(status["quire"]["voters"]) if "quire" in status else len(states)
            expected = ["PRIMARY"] + ["SECONDARY"] * (len(self.members) - 1)
            logins = all(self.direct(member).admin.command("ping") for member in self.members)
            return states == expected and votes == len(states) and logins

        eventually(is_healthy, "a primary and secondaries")

    def reconfigure(
        self,
        change: Callable[[list[dict[str, Any]]], list[dict[str, Any]]],
        force: Quired | None = None,
    ) -> None:
        """`rs.reconfig`, on the primary or forced on a given member."""
        admin = self.direct(force or self.primary()).admin
        config = admin.command("replSetGetConfig")["config"]
        config |= {"members": change(config["members"]), "version": config["version"] + 1}
        admin.command("replSetReconfig", config, force=force is not None)

    def add(self, server: Quired) -> None:
        """`rs.add`"""
        self.reconfigure(
            lambda old: [*old, {"_id": max(m["_id"] for m in old) + 1, "host": server.address}]
        )
        self.members.append(server)
        self.wait_until_healthy()

    def write_long_log(self) -> None:
        with self.client() as client:
            for n in range(LONG_LOG_MEGABYTES):
                documents = [{"_id": n * 10 + k, "payload": os.urandom(100_000)} for k in range(10)]
                client.shop.bulk.insert_many(documents)
            client.shop.get_collection(
                "marks", write_concern=WriteConcern(w=len(self.members))
            ).insert_one({})

    def assert_replicated(self) -> None:
        """Every member takes a new write, and has the same data."""
        shop = self.direct(self.primary()).shop
        shop.get_collection("marks", write_concern=WriteConcern(w=len(self.members))).insert_one({})
        count = shop.marks.count_documents({})
        for member in self.members:
            own = self.direct(member).shop
            eventually(
                lambda own=own: own.marks.count_documents({}) == count, "the write to be applied"
            )
            assert own.bulk.count_documents({}) == LONG_LOG_MEGABYTES * 10
        assert (
            len({self.direct(member).shop.command("dbHash")["md5"] for member in self.members}) == 1
        )

    @contextmanager
    def application(self) -> Iterator[None]:
        """Writes throughout the block, and then checks that no acknowledged write was lost."""
        done, acknowledged = threading.Event(), []
        with self.client() as client:

            def write() -> None:
                while not done.wait(0.01):
                    try:
                        acknowledged.append(client.shop.orders.insert_one({}).inserted_id)
                    except PyMongoError:
                        continue

            writer = threading.Thread(target=write, daemon=True)
            writer.start()
            try:
                yield
                so_far = len(acknowledged)
                until(lambda: len(acknowledged) > so_far, "an acknowledged application write", TIMEOUT)
            finally:
                done.set()
                writer.join()
            assert set(acknowledged) <= set(client.shop.orders.distinct("_id"))

    def forget_clients(self) -> None:
        for client in self._clients.values():
            # Closing ends sessions, which would wait for a server that is gone.
            with pymongo.timeout(0.2):
                client.close()
        self._clients.clear()

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        self.forget_clients()
        for server in self._servers:
            server.destroy()
