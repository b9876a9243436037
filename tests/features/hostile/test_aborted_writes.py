"""Large writes and reads that the allocator aborts, at each place where it could."""

import itertools
from collections.abc import Callable, Iterator
from datetime import datetime

import pytest
from observers import MIB, OVERLOADED
from operands import Document
from pymongo.database import Database
from pymongo.errors import BulkWriteError, OperationFailure

from harness.fail_points import fail_point
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS

KEY = {"_id": 1}
OLD = KEY | {"version": 1, "text": "a" * 9 * MIB}
NEW = KEY | {"version": 2, "text": "b" * 10 * MIB}
MEASUREMENT = {"time": datetime(2020, 1, 1), "text": "c" * 9 * MIB}


def replace_in_transaction(database: Database) -> None:
    with database.client.start_session() as session, session.start_transaction():
        database.items.delete_one(KEY, session=session)
        database.items.insert_one(NEW, session=session)


WRITES: dict[str, Callable[[Database], object]] = {
    "update": lambda database: database.items.update_one(KEY, {"$set": NEW}),
    "pipeline update": lambda database: database.items.update_one(KEY, [{"$set": NEW}]),
    "findAndModify": lambda database: database.items.find_one_and_replace(KEY, NEW),
    "$merge": lambda database: database.aggregate([{"$documents": [NEW]}, {"$merge": "items"}]),
    "$out": lambda database: database.aggregate([{"$documents": [NEW]}, {"$out": "items"}]),
    "transaction": replace_in_transaction,
}


@pytest.fixture(scope="module")
def cluster() -> Iterator[ReplicaSet]:
    with ReplicaSet().start(1, *TEST_COMMANDS) as started:
        yield started


def attempts(cluster: ReplicaSet, run: Callable[[Database], object]) -> Iterator[None]:
    """Runs a request again and again, and aborts it later each time. Yields after each abort, until it succeeds."""
    database = cluster.client(appname="aborted").hostile
    operator = cluster.client()
    for checks in itertools.count():
        with fail_point(operator, "quireRefuseAllocation", "alwaysOn", appName="aborted", afterChecks=checks):
            try:
                run(database)
            except BulkWriteError as error:
                assert [failure["code"] for failure in error.details["writeErrors"]] == [OVERLOADED]
            except OperationFailure as error:
                assert error.code == OVERLOADED or error.has_error_label("TransientTransactionError"), error
                assert "memory limit" in str(error)
            else:
                assert checks > 0, "the request was never aborted"
                return

        # Another write makes the effects of an aborted one visible.
        operator.hostile.other.insert_one({})
        yield


@pytest.mark.tier2
@pytest.mark.parametrize("write", WRITES)
def test_aborted_write_is_atomic_and_leaves_no_lock(cluster: ReplicaSet, write: str) -> None:
    database = cluster.client().hostile
    database.items.create_index("version")

    def reset() -> None:
        database.command("update", "items", updates=[{"q": KEY, "u": OLD, "upsert": True}], maxTimeMS=30_000)

    def stored() -> list[Document]:
        return list(database.items.find({"version": {"$gt": 0}}).hint("version_1"))

    reset()
    for _ in attempts(cluster, WRITES[write]):
        is_atomic = stored() in ([OLD], [NEW])
        assert is_atomic
        reset()

    is_written = stored() == [NEW]
    assert is_written
    assert database.command("validate", "items")["valid"]


@pytest.mark.tier2
def test_aborted_measurement_is_stored_at_most_once(cluster: ReplicaSet) -> None:
    series = cluster.client().hostile.create_collection("series", timeseries={"timeField": "time"})
    for _ in attempts(cluster, lambda database: database.series.insert_one(dict(MEASUREMENT))):
        assert series.delete_many({}).deleted_count <= 1

    is_written = list(series.find({}, {"_id": 0})) == [MEASUREMENT]
    assert is_written


@pytest.mark.tier2
def test_aborted_cursor_skips_no_document(cluster: ReplicaSet) -> None:
    cluster.client().hostile.read.insert_many([NEW | {"_id": number} for number in range(3)])
    received: list[int] = []

    def read(database: Database) -> None:
        received.clear()
        copies = {"$set": {"text": {"$toUpper": "$text"}}}
        for document in database.read.aggregate([{"$sort": {"_id": 1}}, copies]):
            received.append(document["_id"])

    for _ in attempts(cluster, read):
        assert received == [0, 1, 2][: len(received)]
    assert received == [0, 1, 2]
