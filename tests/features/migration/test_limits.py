"""Sources whose data is too much for a target with little memory."""

from datetime import datetime, timedelta

import pytest
from migration import Migration
from pymongo.database import Database

from harness.programs import mongod, quired
from harness.waiting import eventually

LIMIT_KIB = 512 << 10


@pytest.fixture
def shop(migration: Migration) -> Database:
    migration.target.replica_set(quired(), 1, "--memoryLimitGB", "0.5")
    return migration.source.replica_set(mongod("7.0.34"), 1).client.shop


def assert_within_limit(migration: Migration) -> None:
    assert migration.target.primary().peak_memory_kib() < LIMIT_KIB * 1.1


def test_buckets_with_large_metadata_are_unpacked_in_small_batches(migration: Migration, shop: Database) -> None:
    series = shop.create_collection("series", timeseries={"timeField": "time", "metaField": "meta"})
    series.drop_indexes()
    times = (datetime(2026, 1, day) + timedelta(seconds=second) for day in range(1, 25) for second in range(1000))
    series.insert_many({"time": time, "meta": 1} for time in times)
    series.update_many({}, {"$set": {"meta": "x" * 12_000}})

    migration.start()
    assert migration.target.client.shop.series.count_documents({}) == 24_000
    assert_within_limit(migration)


def test_reply_that_is_too_large_to_decode_is_reported(migration: Migration, shop: Database) -> None:
    shop.orders.insert_one({})
    migration.start()
    shop.command("create", "view", viewOn="orders", pipeline=[{"$set": {"a": {"$literal": [{"b": None}] * 900_000}}}])

    eventually(lambda: "memory limit" in str(migration.status()), "the error")
    assert_within_limit(migration)


def test_large_documents_are_copied_and_followed(migration: Migration, shop: Database) -> None:
    def insert() -> None:
        for _ in range(20):
            shop.orders.insert_one({"text": "x" * 15_000_000})

    insert()
    migration.start()
    insert()
    eventually(lambda: migration.target.client.shop.orders.estimated_document_count() == 40, "all documents")
    assert_within_limit(migration)


def test_transaction_on_large_documents_is_replicated_back(migration: Migration, shop: Database) -> None:
    shop.orders.insert_many({"text": "x" * 16_700_000} for _ in range(2))
    migration.start()
    migration.run("cutover", "--force")

    client = migration.target.client
    with client.start_session() as session, session.start_transaction():
        client.shop.orders.update_many({}, {"$inc": {"n": 1}}, session=session)
    eventually(lambda: shop.orders.count_documents({"n": 1}) == 2, "the transaction in MongoDB")
    assert client.admin.command("serverStatus")["isolation"]["operationsCancelled"] == 0


def test_long_index_key_is_reported(migration: Migration, shop: Database) -> None:
    shop.orders.create_index("text")
    migration.start()
    shop.orders.insert_one({"text": "x" * 3_000_000})
    eventually(lambda: "index key must not exceed 65536 bytes" in str(migration.status()), "the error")
