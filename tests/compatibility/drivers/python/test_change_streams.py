"""Change streams: waiting for changes, and automatic resumption after a step-down."""

import threading
from typing import Any

from pymongo.collection import Collection

from harness.replica_set import ReplicaSet

Document = dict[str, Any]
Things = Collection[Document]


def test_stream_wakes_on_change(collection: Things) -> None:
    with collection.watch(max_await_time_ms=20_000, full_document="updateLookup") as stream:
        writer = threading.Timer(0.3, collection.insert_one, [{"_id": 1}])
        writer.start()
        assert next(stream)["fullDocument"] == {"_id": 1}
        writer.join()
        collection.update_one({"_id": 1}, {"$set": {"a.b": 2}})
        updated = next(stream)
        assert updated["fullDocument"] == {"_id": 1, "a": {"b": 2}}
        assert updated["updateDescription"]["updatedFields"] == {"a": {"b": 2}}


def test_stream_resumes_after_step_down(members: ReplicaSet) -> None:
    with members.client() as client:
        things: Things = client["streams"]["things"]
        things.drop()
        with things.watch() as stream:
            things.insert_one({"_id": 1})
            assert next(stream)["documentKey"] == {"_id": 1}
            things.insert_many([{"_id": number} for number in range(2, 6)])
            client.admin.command("replSetStepDown", 5, force=True)
            things.insert_one({"_id": 6})
            ids = [next(stream)["documentKey"]["_id"] for _ in range(5)]
            assert ids == [2, 3, 4, 5, 6], "each event must be delivered exactly once"
    members.wait_until_healthy()
