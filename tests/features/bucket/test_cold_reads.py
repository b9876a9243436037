"""Limits on the memory and the duration of reads from a slow bucket."""

import os
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from pymongo.errors import ExecutionTimeout

from harness.buckets import flags, settle, status
from harness.proxy import Proxy
from harness.replica_set import ReplicaSet
from harness.server import Server

pytestmark = pytest.mark.tier3

HOST_UNREACHABLE = 6
READERS = 350


@pytest.mark.parametrize("document_bytes", [60_000, 125_000])
def test_readers_of_consecutive_documents_obey_the_memory_limit(s3, url, monkeypatch, document_bytes):
    with Proxy(s3.ports["s3.port"], delay=1.0) as proxy, Server(*flags(url, 16)[:-1], "--memoryLimitGB=0.5") as server:
        with server.client() as client:
            client.hostile.items.insert_many({"_id": number, "payload": os.urandom(document_bytes)} for number in range(600))
            client.hostile.command("compact", "items", force=True)
            settle(client)
        server.stop()
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://{proxy.address}")
        server.start()

        with server.client(maxPoolSize=READERS, maxConnecting=READERS) as client, ThreadPoolExecutor(READERS) as threads:

            def read(number):
                # On a busy machine, a download can time out.
                reply = client.hostile.command("find", "items", filter={"_id": number}, projection={"payload": 0}, check=False)
                assert reply["ok"] or reply["code"] == HOST_UNREACHABLE, reply

            # A run of cached chunks makes each miss at its end read ahead.
            for number in range(200):
                first = threads.submit(read, number)
                is_miss = not wait([first], timeout=0.1).done
                if is_miss:
                    list(threads.map(read, [number] * READERS))
                first.result()

        assert server.peak_memory_kib() / 1024 <= 512 * 1.1


@pytest.mark.parametrize("direction", [1, -1])
def test_scan_across_newer_documents_obeys_its_time_limit(s3, url, monkeypatch, direction):
    with Proxy(s3.ports["s3.port"], delay=0.2) as proxy:
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://{proxy.address}")
        with ReplicaSet().start(1, *flags(url, 8)[:-1], "--memoryLimitGB=0.5") as cluster, cluster.client() as client:
            hostile = client.hostile
            hostile.items.insert_one({})
            snapshot = {"level": "snapshot"}
            snapshot["atClusterTime"] = hostile.command("find", "items", readConcern=snapshot)["cursor"]["atClusterTime"]
            for _ in range(30):
                hostile.items.insert_many({"payload": os.urandom(10_000)} for _ in range(500))
            hostile.command("compact", "items", force=True)
            settle(client)

            before = status(client)["downloadedBytes"]
            with pytest.raises(ExecutionTimeout):
                hostile.command("find", "items", hint={"$natural": direction}, readConcern=snapshot, maxTimeMS=1000)
            assert status(client)["downloadedBytes"] - before < 50_000_000


def test_backward_scan_does_not_read_a_dropped_neighbour(url):
    with ReplicaSet().start(1, *flags(url, 2)[:-1], "--memoryLimitGB=0.5") as cluster, cluster.client() as client:
        for database in [client.first, client.hostile, client.other]:
            database.items.insert_one({"_id": 1})
        for _ in range(20):
            client.hostile.items.insert_many({"payload": os.urandom(10_000)} for _ in range(500))

        # The retained snapshot keeps the documents, which the compaction moves into the level of their tombstone.
        client.first.command("find", "items", readConcern={"level": "snapshot"})
        client.hostile.items.drop()
        client.first.items.insert_one({})
        client.first.command("compact", "items", force=True)
        settle(client)

        before = status(client)["downloadedBytes"]
        assert list(client.other.items.find().sort("$natural", -1)) == [{"_id": 1}]
        assert status(client)["downloadedBytes"] - before < 10_000_000


def test_snapshot_read_does_not_cross_a_dropped_index(url):
    with ReplicaSet().start(1, *flags(url, 2)[:-1], "--memoryLimitGB=0.5") as cluster, cluster.client() as client:
        hostile = client.hostile
        hostile.first.insert_one({})
        hostile.items.create_index("key")
        hostile.items.create_index("batch")
        for batch in range(50):
            hostile.items.insert_many({"key": os.urandom(1000), "batch": batch} for _ in range(1000))
        snapshot = {"level": "snapshot"}
        snapshot["atClusterTime"] = hostile.command("find", "first", readConcern=snapshot)["cursor"]["atClusterTime"]

        hostile.items.drop_index("key_1")
        hostile.first.insert_one({})
        hostile.command("compact", "first", force=True)
        settle(client)

        # The planner compares the two indexes.
        before = status(client)["downloadedBytes"]
        query = {"key": {"$gte": b""}, "batch": {"$gte": 0}}
        assert hostile.command("find", "items", filter=query, sort={"key": 1}, limit=1, readConcern=snapshot)["cursor"]["firstBatch"]
        assert status(client)["downloadedBytes"] - before < 10_000_000
