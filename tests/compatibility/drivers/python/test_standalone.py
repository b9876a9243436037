"""`--standalone` rejects the features that MongoDB supports only on replica sets."""

from collections.abc import Iterator
from typing import Any

import pytest
from assertions import rejected
from bson import Binary, Int64
from pymongo import MongoClient, WriteConcern
from pymongo.collection import Collection

from harness.server import Server

Document = dict[str, Any]
Things = Collection[Document]

NUMBERS = "Transaction numbers are only allowed on a replica set member or mongos"


@pytest.fixture(scope="module")
def standalone() -> Iterator[MongoClient[Document]]:
    with Server("--standalone") as server, server.client() as client:
        yield client


@pytest.fixture
def things(standalone: MongoClient[Document]) -> Things:
    standalone.drop_database("alone")
    return standalone["alone"]["things"]


def test_standalone_reports_no_replica_set(standalone: MongoClient[Document]) -> None:
    hello = standalone.admin.command("hello")
    assert hello["isWritablePrimary"] is True
    assert "setName" not in hello and "$clusterTime" not in hello
    assert standalone.topology_description.topology_type_name == "Single"
    assert "repl" not in standalone.admin.command("serverStatus")
    with rejected(76, "not running with --replSet"):
        standalone.admin.command("replSetGetStatus")


def test_retryable_writes_need_no_replica_set(things: Things) -> None:
    assert things.database.client.options.retry_writes
    things.insert_one({"_id": 1})
    things.update_one({"_id": 1}, {"$set": {"a": 1}})
    assert things.find_one() == {"_id": 1, "a": 1}


def test_transaction_is_rejected(things: Things) -> None:
    with (
        things.database.client.start_session() as session,
        rejected(20, NUMBERS),
        session.start_transaction(),
    ):
        things.insert_one({}, session=session)


def test_transaction_number_is_rejected(things: Things) -> None:
    numbered: Document = {
        "insert": "things",
        "documents": [{"_id": 1}],
        "lsid": {"id": Binary(b"0" * 16, 4)},
        "txnNumber": Int64(1),
    }
    with rejected(20, NUMBERS):
        things.database.command(numbered)


def test_change_stream_is_rejected(things: Things) -> None:
    with rejected(40573, "The $changeStream stage is only supported on replica sets"):
        things.watch()


def test_write_concern_above_one_is_rejected(things: Things) -> None:
    with rejected(2, "cannot use 'w' > 1 when a host is not replicated"):
        things.with_options(write_concern=WriteConcern(w=2)).insert_one({"_id": 1})
