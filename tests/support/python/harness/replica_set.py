"""A local replica set of `quired` processes."""

from __future__ import annotations

from typing import Any

import security
from pymongo import MongoClient
from quired import Quired
from waiting import until

NAME = "rs0"


class ReplicaSet:
    def __init__(self, *flags: str, size: int = 3) -> None:
        self.members = [Quired("--replSet", NAME, *flags) for _ in range(size)]

    @property
    def uri(self) -> str:
        hosts = ",".join(member.address for member in self.members)
        return security.uri(hosts, replicaSet=NAME)

    def client(self, **options: Any) -> MongoClient[dict[str, Any]]:
        options.setdefault("serverSelectionTimeoutMS", 20_000)
        return MongoClient(self.uri, **options)

    def direct(self, host: str, port: int, **options: Any) -> MongoClient[dict[str, Any]]:
        """Returns a client with a direct connection to one member."""
        return MongoClient(security.uri(f"{host}:{port}"), directConnection=True, **options)

    def start(self) -> ReplicaSet:
        """Starts the members, initiates the replica set and waits until all are readable."""
        try:
            for member in self.members:
                member.start()
            first_uri = security.uri(self.members[0].address, authenticates=False)
            with MongoClient(first_uri, directConnection=True) as first:
                hosts = [
                    {"_id": number, "host": member.address}
                    for number, member in enumerate(self.members)
                ]
                first.admin.command("replSetInitiate", {"_id": NAME, "members": hosts})
                if security.IS_ENABLED:
                    security.create_root_user(first, len(hosts))
            self.wait_until_healthy()
        except BaseException:
            self.destroy()
            raise
        return self

    def wait_until_healthy(self) -> None:
        """Waits until one member is primary and all others are secondaries."""
        with self.client() as client:

            def is_healthy() -> bool:
                members = client.admin.command("replSetGetStatus")["members"]
                states = sorted(member["stateStr"] for member in members)
                return states == ["PRIMARY"] + ["SECONDARY"] * (len(self.members) - 1)

            until(is_healthy, "a primary and secondaries", timeout=30.0)

    def destroy(self) -> None:
        for member in self.members:
            member.destroy()

    def __enter__(self) -> ReplicaSet:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.destroy()
