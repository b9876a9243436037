"""Smoke tests: ping, insert and find, clean shutdown and crash recovery."""

from typing import Any

from pymongo import MongoClient
from pymongo.collection import Collection

from harness.server import Server


def test_ping_succeeds(client: MongoClient[dict[str, Any]]) -> None:
    assert client.admin.command("ping")["ok"] == 1.0


def test_inserted_documents_are_found(collection: Collection[dict[str, Any]]) -> None:
    documents = [{"_id": number, "name": f"thing {number}"} for number in range(10)]
    assert collection.insert_many(documents).inserted_ids == list(range(10))
    assert list(collection.find().sort("_id")) == documents
    assert collection.find_one({"name": "thing 7"}) == documents[7]
    assert collection.find_one({"name": "nothing"}) is None


def test_sigterm_exits_cleanly_and_keeps_data() -> None:
    with Server() as server:
        with server.client() as client:
            client.test.things.insert_one({"_id": 1})
        assert server.stop() == 0
        server.start()
        with server.client() as client:
            assert list(client.test.things.find()) == [{"_id": 1}]


def test_crash_loses_no_acknowledged_write() -> None:
    with Server() as server:
        with server.client() as client:
            for number in range(100):
                client.test.things.insert_one({"_id": number})
        server.kill()
        server.start()
        with server.client() as client:
            assert client.test.things.count_documents({}) == 100
