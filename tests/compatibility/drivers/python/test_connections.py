"""Connections: compression, monitoring, the handshake and shutdown."""

import threading
from contextlib import suppress
from typing import Any

import pytest
from pymongo import MongoClient, monitoring
from pymongo.errors import AutoReconnect, ConfigurationError, PyMongoError

from harness.server import Server
from harness.waiting import until

Document = dict[str, Any]


@pytest.fixture(scope="module")
def compressing() -> Any:
    with Server("--networkMessageCompressors", "snappy,zstd,zlib") as server:
        yield server


@pytest.mark.parametrize("compressor", ["zlib", "snappy", "zstd"])
def test_negotiated_compressor_is_used(compressing: Server, compressor: str) -> None:
    with compressing.client(compressors=compressor) as client:
        hello = client.admin.command({"hello": 1, "compression": [compressor]})
        assert hello["compression"] == [compressor]
        things = client[f"test_{compressor}"].things
        documents = [{"_id": number, "text": "x" * 1000} for number in range(500)]
        things.insert_many(documents)
        assert list(things.find().sort("_id")) == documents


class Heartbeats(monitoring.ServerHeartbeatListener):
    def __init__(self) -> None:
        self.awaited: list[bool] = []

    def started(self, event: monitoring.ServerHeartbeatStartedEvent) -> None:
        pass

    def succeeded(self, event: monitoring.ServerHeartbeatSucceededEvent) -> None:
        self.awaited.append(event.awaited)

    def failed(self, event: monitoring.ServerHeartbeatFailedEvent) -> None:
        pass


def test_monitor_uses_streaming_protocol(server: Server) -> None:
    heartbeats = Heartbeats()
    with server.client(event_listeners=[heartbeats], heartbeatFrequencyMS=500) as client:
        client.admin.command("ping")
        until(lambda: heartbeats.awaited.count(True) >= 2, "two awaited heartbeats")
        assert heartbeats.awaited[0] is False


def test_hello_reports_single_node_replica_set(server: Server, client: MongoClient[Document]) -> None:
    hello = client.admin.command("hello")
    assert hello["isWritablePrimary"] is True
    assert hello["maxBsonObjectSize"] == 16 * 1024 * 1024
    assert hello["maxMessageSizeBytes"] == 48_000_000
    assert hello["maxWriteBatchSize"] == 100_000
    assert hello["logicalSessionTimeoutMinutes"] == 30
    assert hello["minWireVersion"] == 0
    assert hello["maxWireVersion"] == 25
    assert hello["hosts"] == [hello["me"]] == [server.address]
    for name in ("isMaster", "ismaster"):
        legacy = client.admin.command(name)
        assert legacy["ismaster"] is True
    assert client.topology_description.topology_type_name == "ReplicaSetWithPrimary"


def test_concurrent_clients_insert(server: Server) -> None:
    def write(number: int) -> None:
        with server.client() as client:
            for position in range(20):
                client.test_many.things.insert_one({"_id": number * 100 + position})

    writers = [threading.Thread(target=write, args=[number]) for number in range(16)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    with server.client() as client:
        assert client.test_many.things.count_documents({}) == 320
        client.drop_database("test_many")


def test_concurrent_increments_are_not_lost(server: Server) -> None:
    with server.client() as client:
        counters = client.test_counters.counters
        counters.insert_one({"_id": 1, "n": 0})

        def count() -> None:
            for _ in range(50):
                counters.update_one({"_id": 1}, {"$inc": {"n": 1}})

        writers = [threading.Thread(target=count) for _ in range(8)]
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.join()
        assert counters.find_one() == {"_id": 1, "n": 400}
        client.drop_database("test_counters")


def test_shutdown_stops_server() -> None:
    with Server() as server:
        with server.client() as client:
            client.test.things.insert_one({"_id": 1})
            with suppress(PyMongoError):  # the connection may close before the reply
                client.admin.command("shutdown", force=True, timeoutSecs=1)
        assert server.wait() == 0


def test_wrong_replica_set_name_fails(server: Server) -> None:
    with (
        server.client(replicaSet="rs0", serverSelectionTimeoutMS=500) as client,
        pytest.raises((ConfigurationError, AutoReconnect)),
    ):
        client.admin.command("ping")
