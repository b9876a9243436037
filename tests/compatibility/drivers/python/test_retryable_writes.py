"""Retryable writes take effect at most once, wherever the connection breaks."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from pymongo import DeleteOne, InsertOne, MongoClient, ReplaceOne, UpdateOne
from pymongo.collection import Collection, ReturnDocument
from pymongo.errors import AutoReconnect, BulkWriteError, PyMongoError

from harness.fail_points import Mode, fail_point
from harness.listeners import Commands
from harness.replica_set import ReplicaSet

Document = dict[str, Any]
State = list[tuple[int, int]]

FAIL_POINT = "onPrimaryTransactionalWrite"
MEBIBYTE = 1024 * 1024

START: State = [(1, 11), (2, 22)]


@dataclass
class Write:
    """A write with its expected result and final collection state."""

    name: str
    run: Callable[[Collection[Document]], Any]
    result: Any
    after: State


# None of these is idempotent, so a double execution is detectable.
SINGLE = [
    Write(
        "insertOne",
        lambda things: things.insert_one({"_id": 3, "x": 33}).inserted_id,
        3,
        [(1, 11), (2, 22), (3, 33)],
    ),
    Write(
        "updateOne",
        lambda things: things.update_one({"_id": 1}, {"$inc": {"x": 1}}).modified_count,
        1,
        [(1, 12), (2, 22)],
    ),
    Write(
        "updateOne with an upsert",
        lambda things: things.update_one({"_id": 3}, {"$inc": {"x": 33}}, upsert=True).upserted_id,
        3,
        [(1, 11), (2, 22), (3, 33)],
    ),
    Write(
        "replaceOne",
        lambda things: things.replace_one({"x": {"$gte": 11}}, {"x": 5}).modified_count,
        1,
        [(1, 5), (2, 22)],
    ),
    Write(
        "deleteOne",
        lambda things: things.delete_one({"x": {"$gte": 11}}).deleted_count,
        1,
        [(2, 22)],
    ),
    Write(
        "findOneAndUpdate",
        lambda things: things.find_one_and_update({"_id": 1}, {"$inc": {"x": 1}}),
        {"_id": 1, "x": 11},
        [(1, 12), (2, 22)],
    ),
    Write(
        "findOneAndUpdate that returns the new document",
        lambda things: things.find_one_and_update(
            {"_id": 1}, {"$inc": {"x": 1}}, return_document=ReturnDocument.AFTER
        ),
        {"_id": 1, "x": 12},
        [(1, 12), (2, 22)],
    ),
    Write(
        "findOneAndReplace",
        lambda things: things.find_one_and_replace({"x": {"$gte": 11}}, {"x": 5}, sort={"x": 1}),
        {"_id": 1, "x": 11},
        [(1, 5), (2, 22)],
    ),
    Write(
        "findOneAndDelete",
        lambda things: things.find_one_and_delete({"x": {"$gte": 11}}, sort={"x": 1}),
        {"_id": 1, "x": 11},
        [(2, 22)],
    ),
]

REQUESTS = [
    InsertOne({"_id": 3, "x": 33}),
    UpdateOne({"_id": 1}, {"$inc": {"x": 1}}),
    ReplaceOne({"x": 22}, {"x": 5}),
    DeleteOne({"x": {"$gte": 33}}),
]


def bulk(things: Collection[Document], ordered: bool) -> tuple[int, int, int]:
    result = things.bulk_write(REQUESTS, ordered=ordered)
    return result.inserted_count, result.modified_count, result.deleted_count


MULTI = [
    Write(
        "insertMany, ordered",
        lambda things: things.insert_many([{"_id": 3, "x": 33}, {"_id": 4, "x": 44}]).inserted_ids,
        [3, 4],
        [(1, 11), (2, 22), (3, 33), (4, 44)],
    ),
    Write(
        "insertMany, unordered",
        lambda things: things.insert_many(
            [{"_id": 3, "x": 33}, {"_id": 4, "x": 44}], ordered=False
        ).inserted_ids,
        [3, 4],
        [(1, 11), (2, 22), (3, 33), (4, 44)],
    ),
    Write("bulkWrite, ordered", lambda things: bulk(things, True), (1, 2, 1), [(1, 12), (2, 5)]),
    Write("bulkWrite, unordered", lambda things: bulk(things, False), (1, 2, 1), [(1, 12), (2, 5)]),
]

ALL = SINGLE + MULTI


def named(writes: list[Write]) -> Any:
    return pytest.mark.parametrize("write", writes, ids=[write.name for write in writes])


class Scenario:
    """A client with retryable writes, its collection and its recorded commands."""

    def __init__(self, members: ReplicaSet) -> None:
        self.commands = Commands()
        self.client: MongoClient[Document] = members.client(event_listeners=[self.commands])
        self.things: Collection[Document] = self.client["retryable"]["things"]
        self.things.drop()
        self.things.insert_many([{"_id": number, "x": x} for number, x in START])
        self.commands.clear()

    def state(self) -> State:
        return [(document["_id"], document["x"]) for document in self.things.find().sort("_id")]


@pytest.fixture
def scenario(members: ReplicaSet) -> Iterator[Scenario]:
    scenario = Scenario(members)
    yield scenario
    scenario.client.close()


def run_with(scenario: Scenario, write: Write, mode: Mode, **data: Any) -> Any:
    with fail_point(scenario.client, FAIL_POINT, mode, **data):
        scenario.commands.clear()
        return write.run(scenario.things)


@named(ALL)
def test_committed_write_is_not_repeated(
    scenario: Scenario, write: Write
) -> None:
    assert run_with(scenario, write, {"times": 1}) == write.result
    numbers = scenario.commands.transaction_numbers()
    assert numbers[0] == numbers[1] is not None
    assert scenario.commands.replies[0] is None
    assert scenario.state() == write.after


@named(ALL)
def test_uncommitted_write_succeeds_on_retry(
    scenario: Scenario, write: Write
) -> None:
    result = run_with(scenario, write, {"times": 1}, failBeforeCommitExceptionCode=1)
    assert result == write.result
    numbers = scenario.commands.transaction_numbers()
    assert numbers[0] == numbers[1] is not None
    assert scenario.state() == write.after


@named(ALL)
def test_write_failing_twice_has_no_effect(
    scenario: Scenario, write: Write
) -> None:
    with pytest.raises(PyMongoError):
        run_with(scenario, write, {"times": 2}, failBeforeCommitExceptionCode=1)
    assert scenario.state() == START


@named(SINGLE)
def test_single_statement_commits_once_despite_disconnects(
    scenario: Scenario, write: Write
) -> None:
    assert run_with(scenario, write, "alwaysOn") == write.result
    assert scenario.state() == write.after


@named(SINGLE)
def test_failure_without_disconnect_does_not_commit(
    scenario: Scenario, write: Write
) -> None:
    with pytest.raises(PyMongoError) as failure:
        data = {"failBeforeCommitExceptionCode": 1, "closeConnection": False}
        run_with(scenario, write, {"times": 1}, **data)
    assert not isinstance(failure.value, AutoReconnect)
    assert scenario.state() == START


def test_retry_reply_lists_retried_statement_ids(scenario: Scenario) -> None:
    with fail_point(scenario.client, FAIL_POINT, {"times": 1}):
        scenario.commands.clear()
        scenario.things.insert_many([{"_id": 3, "x": 33}, {"_id": 4, "x": 44}])
    lost, answer = scenario.commands.replies[:2]
    assert lost is None
    assert answer is not None and answer["retriedStmtIds"] == [0, 1]


# Inserts, updates and deletes are separate commands, and each update or delete statement commits
# separately.
@pytest.mark.parametrize(
    ("skip", "after"),
    [
        (0, [(1, 11), (2, 22)]),
        (1, [(1, 11), (2, 22), (3, 33)]),
        (2, [(1, 12), (2, 22), (3, 33)]),
        (3, [(1, 12), (2, 5), (3, 33)]),
    ],
)
def test_mixed_bulk_write_stops_at_failed_commit(
    scenario: Scenario, skip: int, after: State
) -> None:
    data = {"failBeforeCommitExceptionCode": 1}
    with fail_point(scenario.client, FAIL_POINT, {"skip": skip}, **data):
        with pytest.raises((AutoReconnect, BulkWriteError)):
            scenario.things.bulk_write(REQUESTS)
    assert scenario.state() == after


@pytest.mark.parametrize("skip", [0, 1, 2, 3])
def test_mixed_bulk_write_applies_once(
    scenario: Scenario, skip: int
) -> None:
    """Each command has one commit here; retrying one with several would hit the fail point again."""
    requests = [REQUESTS[0], REQUESTS[1], DeleteOne({"x": 33}), InsertOne({"_id": 4, "x": 44})]
    with fail_point(scenario.client, FAIL_POINT, {"skip": skip}):
        result = scenario.things.bulk_write(requests)
    assert (result.inserted_count, result.modified_count, result.deleted_count) == (2, 1, 1)
    assert scenario.state() == [(1, 12), (2, 22), (4, 44)]


def test_inserts_split_by_count_apply_once(scenario: Scenario) -> None:
    """Inserts `maxWriteBatchSize` + 1 documents. Each command is one commit."""
    most = scenario.client.admin.command("hello")["maxWriteBatchSize"]
    documents = [{"_id": number} for number in range(10, 10 + most + 1)]
    with fail_point(scenario.client, FAIL_POINT, {"skip": 1}):
        scenario.commands.clear()
        scenario.things.insert_many(documents)
    assert scenario.commands.names() == ["insert", "insert", "insert", "configureFailPoint"]
    first, second, retry, _ = scenario.commands.transaction_numbers()
    assert first != second == retry
    assert scenario.things.estimated_document_count() == len(START) + len(documents)


def test_inserts_split_by_count_stop_on_failure(scenario: Scenario) -> None:
    most = scenario.client.admin.command("hello")["maxWriteBatchSize"]
    documents = [{"_id": number} for number in range(10, 10 + most + 1)]
    data = {"failBeforeCommitExceptionCode": 1}
    with fail_point(scenario.client, FAIL_POINT, {"skip": 1}, **data), pytest.raises(PyMongoError):
        scenario.things.insert_many(documents)
    assert scenario.things.estimated_document_count() == len(START) + most


@pytest.mark.parametrize("code", [None, 1])
def test_inserts_split_by_size_apply_once(scenario: Scenario, code: int | None) -> None:
    """Five 10 MiB documents exceed the message limit of 48,000,000 bytes.

    They are too large to commit together, so each one enters the fail point, as on mongod. The
    first command holds four.
    """
    documents = [{"_id": number, "x": "x" * 10 * MEBIBYTE} for number in range(10, 15)]
    data = {} if code is None else {"failBeforeCommitExceptionCode": code}
    with fail_point(scenario.client, FAIL_POINT, {"skip": 4}, **data):
        scenario.commands.clear()
        if code is None:
            scenario.things.insert_many(documents)
        else:
            with pytest.raises(PyMongoError):
                scenario.things.insert_many(documents)
    assert scenario.commands.names() == ["insert", "insert", "insert", "configureFailPoint"]
    done = 5 if code is None else 4
    assert [document["_id"] for document in scenario.things.find({}, {"_id": 1}).sort("_id")] == [
        *(number for number, _ in START),
        *range(10, 10 + done),
    ]
    scenario.things.drop()
