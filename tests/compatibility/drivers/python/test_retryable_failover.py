"""A retryable write that reaches a primary during step-down is retried on the new primary."""

import threading
from typing import Any

from pymongo import MongoClient
from pymongo.errors import PyMongoError

from harness.fail_points import configure
from harness.listeners import Commands
from harness.replica_set import ReplicaSet
from harness.waiting import until

Document = dict[str, Any]

HANG = "stepdownHangBeforePerformingPostMemberStateUpdateActions"


def test_write_is_retried_on_new_primary(members: ReplicaSet) -> None:
    commands = Commands()
    # With infrequent polling, the client learns of the step-down only from its write.
    seldom = {"heartbeatFrequencyMS": 60_000, "serverMonitoringMode": "poll"}
    with (
        members.client(event_listeners=[commands], **seldom) as client,
        members.client() as stepping,
    ):
        things = client["failover"]["things"]
        things.drop()
        assert things.insert_one({"_id": 1}).acknowledged
        assert client.primary is not None
        old = client.primary
        direct = members.member_at(*old).client(directConnection=True)
        configure(direct, HANG, "alwaysOn")
        hanging = threading.Thread(target=step_down, args=[stepping])
        try:
            hanging.start()
            until(lambda: not direct.admin.command("hello")["isWritablePrimary"], "a step-down")
            assert hanging.is_alive(), "the step-down did not block at the fail point"
            commands.clear()
            assert things.insert_one({"_id": 2}).acknowledged
            assert commands.names() == ["insert", "insert"]
            first, second = commands.transaction_numbers()
            assert first == second is not None
            rejection, answer = commands.replies
            assert rejection is not None and rejection["code"] == 10107
            assert "RetryableWriteError" in rejection["errorLabels"]
            assert answer is not None and answer["n"] == 1
            assert client.primary != old
            assert hanging.is_alive(), "the step-down finished before the fail point was disabled"
        finally:
            configure(direct, HANG, "off")
            direct.close()
            hanging.join()
        assert [document["_id"] for document in things.find().sort("_id")] == [1, 2]
    members.wait_until_healthy()


def step_down(client: MongoClient[Document]) -> None:
    try:
        client.admin.command("replSetStepDown", 60, force=True)
    except PyMongoError:
        pass  # The old primary closes client connections when released.
