"""Every member applies committed writes during an outage, whatever it has cached."""

import os
import random
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import datetime, timedelta

import pytest
from pymongo import WriteConcern
from pymongo.errors import OperationFailure

from harness.buckets import assert_equal_states, document, fill, flags, settle
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually
from harness.wire import op_msg

SENSORS = 40
MEASUREMENTS = 100
EVICTION_NOT_ALLOWED = 7600013


def measurement(sensor: int, seconds: float) -> dict:
    noise = random.Random(f"{sensor} {seconds}").randbytes(2000)
    return {"sensor": sensor, "at": datetime(2026, 1, 1) + timedelta(seconds=seconds), "noise": noise}


def fill_series(client) -> None:
    series = client.shop.create_collection("series", timeseries={"timeField": "at", "metaField": "sensor"})
    series.insert_many(measurement(sensor, second) for sensor in range(SENSORS) for second in range(MEASUREMENTS))


@pytest.mark.tier1
def test_backfill_is_applied_and_replayed_during_an_outage(s3, url):
    # Without the stress test's flushes, the restart has to replay the log.
    with Server(*flags(url, 1)[:-1]) as server, server.client() as client:
        fill_series(client)
        settle(client)
        server.stop()
        server.start()

        with s3.outage(hangs=False):
            client.shop.series.insert_many(measurement(sensor, 10.5) for sensor in range(SENSORS))
            server.kill()
            server.start()
            client.shop.other.insert_one({})

        eventually(lambda: client.admin.command("serverStatus")["bucket"]["available"], "the end of the outage")
        assert client.shop.series.count_documents({"at": measurement(0, 10.5)["at"]}) == SENSORS
        assert client.shop.command("validate", "series")["valid"]


def test_bulk_writer_that_waits_for_the_bucket_blocks_no_other(tmp_path):
    with Server(*flags(str(tmp_path), 1)[:-1]) as server, server.client(retryWrites=False) as client, ThreadPoolExecutor() as threads:
        log = client.shop.create_collection("log", capped=True, size=20_000_000)
        log.insert_many(measurement(0, n) for n in range(10_500))
        settle(client)
        server.stop()
        server.start()
        settle(client)
        log.insert_one({})
        client.other.items.insert_one({})

        # Opening a FIFO blocks, without the timeout of an S3 request.
        for table in tmp_path.glob("tables/*"):
            table.unlink()
            os.mkfifo(table)
        try:
            blocked = threads.submit(log.insert_many, [measurement(1, n) for n in range(4000)])
            eventually(lambda: client.admin.command("currentOp", ns="shop.log", secs_running={"$gte": 2})["inprog"], "the insert to block")
            client.other.command("insert", "items", documents=[{}] * 500, maxTimeMS=60_000)
            assert not blocked.done()
        finally:
            server.kill()


def encode(command: dict) -> bytes:
    return op_msg(command | {"$db": "shop"})


def was_rejected(connection: socket.socket) -> bool:
    with suppress(BlockingIOError):
        return b"too many" in connection.recv(4096, socket.MSG_DONTWAIT | socket.MSG_PEEK)
    return False


def test_readers_that_wait_for_the_bucket_leave_threads_for_others(tmp_path):
    readers = 600
    with (
        Server(*flags(str(tmp_path), 1)[:-1]) as server,
        server.client(retryReads=False) as client,
        ExitStack() as sockets,
    ):
        client.shop.items.insert_many({"_id": n} | measurement(0, n) for n in range(20 * readers))
        settle(client)
        server.stop()
        server.start()
        settle(client)
        client.other.items.insert_one({"_id": 1})

        # All reads must start before the first one times out, so connect in advance and send them in one burst.
        connections = [sockets.enter_context(socket.create_connection(("127.0.0.1", server.port))) for _ in range(readers)]
        for connection in connections:
            connection.sendall(encode({"ping": 1}))
        assert all(connection.recv(4096) for connection in connections)

        for table in tmp_path.glob("tables/*"):
            table.unlink()
            os.mkfifo(table)
        try:
            for n, connection in enumerate(connections):
                connection.sendall(encode({"find": "items", "filter": {"_id": 20 * n}}))
            eventually(lambda: any(map(was_rejected, connections)), "a read to be rejected")
            assert client.other.items.find_one(1)
        finally:
            server.kill()


def step_up(cluster: ReplicaSet, member: Server) -> None:
    def is_primary() -> bool:
        with suppress(OperationFailure):
            cluster.direct(member).admin.command("replSetStepUp")
        return cluster.primary() is member

    eventually(is_primary, "the election")


def allow_eviction(cluster: ReplicaSet, with_bucket: Server) -> None:
    """Makes a member with a bucket primary for a moment."""
    original = cluster.primary()
    step_up(cluster, with_bucket)
    oplog = cluster.direct(with_bucket).local["oplog.rs"]
    eventually(lambda: oplog.find_one({"o.msg": "object storage enabled"}), "the log entry that allows eviction")
    step_up(cluster, original)


@pytest.mark.parametrize("has_been_primary", [True, False])
def test_cold_secondary_catches_up_with_a_primary_that_has_never_seen_it(s3, url, has_been_primary):
    with ReplicaSet().start(3, *TEST_COMMANDS) as cluster, cluster.client() as client:
        cold, other = cluster.secondaries()
        local = [cluster.primary(), other]
        cold.stop()
        cold.flags += flags(url, 1)[len(TEST_COMMANDS) : -1]
        cold.start()
        cluster.wait_until_healthy()
        if has_been_primary:
            allow_eviction(cluster, cold)

        client.shop.items.create_index("group")
        fill(client)
        assert_equal_states(cluster)
        if has_been_primary:
            settle(cluster.direct(cold))
        else:
            cluster.direct(cold).admin.command("fsync")
            cold.wait_for_log(EVICTION_NOT_ALLOWED, 60)

        # A restart caches what the next one reads.
        cold.stop()
        cold.start()
        for member in [cold, *local]:
            member.stop()
        for member in local:
            member.start()
        client.shop.items.delete_many({"_id": {"$mod": [1000, 500]}})

        with s3.outage(hangs=False):
            cold.start()
            client.shop.get_collection("other", write_concern=WriteConcern(w=3, wtimeout=60_000)).insert_one({})
        assert_equal_states(cluster)


@pytest.mark.parametrize("primary_has_bucket", [True, False])
def test_cold_secondaries_apply_writes_during_an_outage(s3, url, primary_has_bucket):
    bucket = flags(url, 1)[:-1]
    # Only the primary reads the documents that change, so the secondaries do not cache them.
    with ReplicaSet(auth=True).start(3, *(bucket if primary_has_bucket else TEST_COMMANDS)) as cluster:
        primary = cluster.primary()
        secondaries = cluster.secondaries()
        if not primary_has_bucket:
            for secondary in secondaries:
                secondary.stop()
                secondary.flags += bucket[len(TEST_COMMANDS) :]
                secondary.start()
                cluster.wait_until_healthy()
            allow_eviction(cluster, secondaries[0])

        client = cluster.direct(primary)
        shop = client.get_database("shop", write_concern=WriteConcern(w=3, wtimeout=60_000))
        shop.items.create_index("group")
        shop.items.insert_one({"_id": "large", "text": "x" * 10_000})
        fill(client)
        fill_series(client)
        shop.other.insert_one({})
        for member in cluster.members if primary_has_bucket else secondaries:
            settle(cluster.direct(member))
        for secondary in secondaries:
            secondary.stop()
            secondary.start()
            shop.other.insert_one({})
        # Log in to each member now, because a first login can need the bucket.
        assert cluster.primary() is primary
        for key in ["large", 100, 4000, 8000, 11_000]:
            assert shop.items.find_one({"_id": key})

        with s3.outage(hangs=False):
            shop.items.update_one({"_id": "large"}, {"$set": {"n": 1}})
            shop.items.update_one({"_id": 100}, {"$set": {"group": -1}})
            shop.items.delete_one({"_id": 4000})
            with client.start_session() as session, session.start_transaction():
                shop.items.replace_one({"_id": 8000}, document(8000) | {"group": -1}, session=session)
                shop.items.delete_one({"_id": 11_000}, session=session)
            for seconds in [10.5, 20.5, MEASUREMENTS]:
                shop.series.insert_many(measurement(sensor, seconds) for sensor in range(SENSORS))
                client.admin.command("quireSnapshot", "saved")
            shop.other.insert_one({})
            assert cluster.primary() is primary

        assert_equal_states(cluster)
        assert [item["_id"] for item in shop.items.find({"group": -1})] == [100, 8000]
        assert shop.series.count_documents({}) == SENSORS * (MEASUREMENTS + 3)
        assert shop.command("validate", "items")["valid"]
