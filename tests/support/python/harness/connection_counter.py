"""Counts a client's connections, by its pool events and by the server's `connections.totalCreated`."""

from typing import Any

import pytest
from pymongo import MongoClient
from pymongo.collection import Collection
from pymongo.errors import NotPrimaryError
from pymongo.write_concern import WriteConcern

from harness.fail_points import fail_point
from harness.listeners import Pools
from harness.replica_set import ReplicaSet

Document = dict[str, Any]


class ConnectionCounter:
    """A client under test, its collection, and a second client that reads the server's counter."""

    def __init__(self, members: ReplicaSet) -> None:
        self.pools = Pools()
        # In polling mode, a client monitors each member over a single connection that is opened
        # before the test.
        self.client: MongoClient[Document] = members.client(
            retryWrites=False, event_listeners=[self.pools], serverMonitoringMode="poll"
        )
        majority = WriteConcern("majority")
        database = self.client.get_database("step-down", write_concern=majority)
        database.drop_collection("step-down")
        database.create_collection("step-down", write_concern=majority)
        self.things: Collection[Document] = self.client["step-down"]["step-down"]
        assert self.client.primary is not None
        primary = members.member_at(*self.client.primary)
        self.second = primary.client(directConnection=True, serverMonitoringMode="poll")
        self.second.admin.command("ping")

    def total_created(self) -> int:
        """Returns the number of connections that the original primary has accepted."""
        return self.second.admin.command("serverStatus")["connections"]["totalCreated"]

    def fail_one_insert(self, code: int) -> None:
        with fail_point(
            self.client, "failCommand", {"times": 1}, failCommands=["insert"], errorCode=code
        ):
            # PyMongo raises NotPrimaryError for all of these codes.
            with pytest.raises(NotPrimaryError) as failure:
                self.things.insert_one({"test": 1})
            assert isinstance(failure.value.details, dict)
            assert failure.value.details["code"] == code

    def close(self) -> None:
        self.second.close()
        self.client.close()
