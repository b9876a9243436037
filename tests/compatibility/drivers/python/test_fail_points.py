"""Fail point semantics: modes, matching and effects."""

from collections.abc import Iterator
from typing import Any

import pytest
from assertions import rejected
from pymongo import MongoClient
from pymongo.collection import Collection
from pymongo.errors import AutoReconnect, OperationFailure

from harness.fail_points import configure, fail_point
from harness.listeners import Commands
from harness.replica_set import ReplicaSet
from harness.server import Server

Document = dict[str, Any]

TRANSACTIONAL = "onPrimaryTransactionalWrite"


@pytest.fixture
def things(members: ReplicaSet) -> Iterator[Collection[Document]]:
    """A collection on a client with retries disabled, so that every failure is visible."""
    with members.client(retryWrites=False, retryReads=False) as client:
        things = client["fail_points"]["things"]
        things.drop()
        yield things
        for name in ("failCommand", TRANSACTIONAL):
            configure(client, name, "off")


@pytest.fixture
def retrying(members: ReplicaSet) -> Iterator[Collection[Document]]:
    """The same collection on a client with retryable writes enabled."""
    with members.client(retryWrites=True) as client:
        yield client["fail_points"]["things"]


def client_of(things: Collection[Document]) -> MongoClient[Document]:
    return things.database.client


def outcomes(things: Collection[Document], tries: int) -> str:
    """Runs inserts and returns one letter for each: d (done) or f (failed)."""
    letters = []
    for _ in range(tries):
        try:
            things.insert_one({})
            letters.append("d")
        except OperationFailure as error:
            assert error.code == 2
            letters.append("f")
    return "".join(letters)


@pytest.mark.parametrize(
    ("mode", "expected"),
    [
        ("alwaysOn", "ffff"),
        ("off", "dddd"),
        ({"times": 2}, "ffdd"),
        ({"skip": 3}, "dddf"),
        ({"activationProbability": 1.0}, "ffff"),
        ({"activationProbability": 0.0}, "dddd"),
    ],
)
def test_mode_controls_activation(
    things: Collection[Document], mode: Any, expected: str
) -> None:
    data = {"failCommands": ["insert"], "errorCode": 2}
    with fail_point(client_of(things), "failCommand", mode, **data):
        assert outcomes(things, 4) == expected


def test_unmatched_commands_do_not_consume_times(things: Collection[Document]) -> None:
    data = {"failCommands": ["insert"], "errorCode": 2}
    with fail_point(client_of(things), "failCommand", {"times": 1}, **data):
        client_of(things).admin.command("ping")
        things.find_one()
        assert outcomes(things, 2) == "fd"


def test_reply_counts_activations(things: Collection[Document]) -> None:
    client = client_of(things)
    before = configure(client, "failCommand", "off")
    data = {"failCommands": ["insert"], "errorCode": 2}
    assert configure(client, "failCommand", {"times": 2}, data) == before
    assert outcomes(things, 3) == "ffd"
    assert configure(client, "failCommand", "off") == before + 2


def test_configure_fail_point_is_exempt(things: Collection[Document]) -> None:
    client = client_of(things)
    data = {"failCommands": ["configureFailPoint"], "errorCode": 2}
    configure(client, "failCommand", "alwaysOn", data)
    configure(client, "failCommand", "off")


@pytest.mark.parametrize("mode", [{}, "sometimes", {"times": -1}, {"times": "1"}, 7])
def test_invalid_mode_is_rejected(things: Collection[Document], mode: Any) -> None:
    with pytest.raises(OperationFailure):
        configure(client_of(things), TRANSACTIONAL, mode)


def test_unknown_fail_point_is_rejected(things: Collection[Document]) -> None:
    with rejected(266):
        configure(client_of(things), "noSuchFailPoint", "alwaysOn")


def test_configure_requires_admin_database(things: Collection[Document]) -> None:
    with rejected(13):
        things.database.command("configureFailPoint", TRANSACTIONAL, mode="off")


def test_fail_points_require_test_commands() -> None:
    with Server() as server, server.client() as client, rejected(59):
        configure(client, "failCommand", "off")


def test_transactional_fail_point_needs_txn_number(
    things: Collection[Document], retrying: Collection[Document]
) -> None:
    data = {"failBeforeCommitExceptionCode": 2, "closeConnection": False}
    with fail_point(client_of(things), TRANSACTIONAL, {"times": 1}, **data):
        # Writes without a txnNumber, non-retryable writes and reads do not trigger it.
        things.insert_one({"_id": 1})
        retrying.update_many({}, {"$set": {"x": 1}})
        retrying.find_one()
        with rejected(2):
            retrying.insert_one({"_id": 2})
        retrying.insert_one({"_id": 3})
    assert [document["_id"] for document in things.find().sort("_id")] == [1, 3]


def test_connection_closes_after_commit_by_default(
    members: ReplicaSet, things: Collection[Document]
) -> None:
    commands = Commands()
    with members.client(event_listeners=[commands]) as client:
        writing = client["fail_points"]["things"]
        with fail_point(client_of(things), TRANSACTIONAL, "alwaysOn"):
            writing.insert_one({"_id": 1})
        assert commands.names() == ["insert", "insert"]
        assert commands.replies[0] is None
        commands.clear()
        with fail_point(client_of(things), TRANSACTIONAL, "alwaysOn", closeConnection=False):
            writing.insert_one({"_id": 2})
        assert commands.names() == ["insert"]
    assert things.count_documents({}) == 2


def test_insert_batch_is_one_commit(
    things: Collection[Document], retrying: Collection[Document]
) -> None:
    data = {"failBeforeCommitExceptionCode": 2, "closeConnection": False}
    with fail_point(client_of(things), TRANSACTIONAL, {"skip": 1}, **data):
        retrying.insert_many([{"_id": number} for number in range(5)])
        with pytest.raises(OperationFailure):
            retrying.insert_many([{"_id": number} for number in range(5, 10)])
    assert things.count_documents({}) == 5


def test_fail_command_closes_connection(things: Collection[Document]) -> None:
    data = {"failCommands": ["insert"], "closeConnection": True}
    with fail_point(client_of(things), "failCommand", {"times": 1}, **data):
        with pytest.raises(AutoReconnect):
            things.insert_one({"_id": 1})
    assert things.count_documents({}) == 0
