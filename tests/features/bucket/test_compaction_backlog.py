"""Writes while table files cannot be downloaded, although the bucket's health check succeeds."""

import os
import random
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import datetime, timedelta
from pathlib import Path

import pymongo
import pytest
from bson import ObjectId
from pymongo import IndexModel
from pymongo.errors import NotPrimaryError, OperationFailure, PyMongoError

from harness.buckets import assert_equal_states, flags, settle
from harness.proxy import Proxy
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually

THROTTLED = 7600009
TABLE_DOWNLOAD = re.compile(rb"GET [^? ]*/tables/")
# With this limit, level 0 may have 36 files.
LIMIT = "--memoryLimitGB=0.5"


@pytest.fixture
def proxy(s3):
    with Proxy(s3.ports["s3.port"]) as started:
        yield started


@contextmanager
def behind(proxy):
    """Servers that start in the block reach the bucket through the proxy."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_ENDPOINT_URL", f"http://{proxy.address}")
        yield


@contextmanager
def failing_downloads(proxy):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(proxy, "drops", TABLE_DOWNLOAD.match)
        yield


def options(url):
    return [*flags(url, 4)[:-1], LIMIT]


def evict_an_index(cluster, members=None):
    """Fills an index that is larger than the local cache, and restarts the members to empty their block caches."""
    hostile = cluster.direct(cluster.primary()).hostile
    hostile.items.create_index("key")
    hostile.items.insert_many({"key": os.urandom(1000)} for _ in range(10_000))
    assert_equal_states(cluster)
    for member in members or cluster.members:
        cluster.direct(member).hostile.command("compact", "items", force=True)
        settle(cluster.direct(member))
        member.stop()
        member.start()
        cluster.wait_until_healthy()

        # Cache the end of the `_id` index. An insert reads it after a false positive of the Bloom filter.
        assert not cluster.direct(member).hostile.items.find_one({"_id": {"$gt": ObjectId()}})


def add_table_file(database, step=lambda write: write()):
    """Writes keys that overlap the evicted index, and enough range tombstones to cause a flush."""
    step(lambda: database.items.insert_many({"key": os.urandom(1000)} for _ in range(100)))
    for _ in range(16):
        step(lambda: database.dropped.create_indexes([IndexModel(f"field{n}") for n in range(63)]))
        step(lambda: database.dropped.insert_one({}))
        step(database.dropped.drop)


def with_timeout(write):
    with pymongo.timeout(5):
        write()


def write_until_blocked(server, write, writes_max):
    for _ in range(writes_max):
        try:
            write()
        except PyMongoError as error:
            if not error.timeout:
                raise
            if any(str(THROTTLED) in line for line in server.lines):
                return
    pytest.fail("the writer was never blocked")


def test_only_the_database_that_causes_the_backlog_waits(url, proxy):
    with behind(proxy), ReplicaSet(auth=True).start(3, *options(url)) as cluster, ThreadPoolExecutor() as threads:
        evict_an_index(cluster)
        primary = cluster.primary()
        client = cluster.direct(primary)
        election = cluster.hello(primary)["electionId"]

        with failing_downloads(proxy):
            write_until_blocked(primary, lambda: add_table_file(client.hostile, with_timeout), 40)
            waiting = threads.submit(add_table_file, client.hostile)

            # Neither checkpoints nor the waiting writer use up the room of another database.
            for _ in range(40):
                client.shop.command("insert", "items", documents=[{}], writeConcern={"w": 3}, maxTimeMS=60_000)
                client.admin.command("fsync")
            with pytest.raises(OperationFailure, match="compactions have fallen behind"):
                client.shop.command("compact", "items", force=True)
            assert cluster.hello(primary)["electionId"] == election

        waiting.result(180)
        assert_equal_states(cluster)


@pytest.mark.tier3
@pytest.mark.parametrize("attack", ["drops", "inserts", "transactions"])
def test_new_databases_do_not_use_up_the_room(url, proxy, attack):
    with behind(proxy), ReplicaSet(auth=True).start(1, *options(url)) as cluster:
        evict_an_index(cluster)
        server = cluster.primary()
        client = cluster.direct(server)
        client.shop.items.insert_one({})

        def write_to_new_database():
            items = client[os.urandom(8).hex()].items
            documents = [{"text": bytes(20_000)} for _ in range(200)]
            match attack:
                case "drops":
                    items.create_indexes([IndexModel(f"field{n}") for n in range(63)])
                    items.insert_one({})
                    items.drop()
                case "inserts":
                    items.insert_many(documents)
                case "transactions":
                    with client.start_session() as session, session.start_transaction():
                        items.insert_many(documents, session=session)

        with failing_downloads(proxy):
            write_until_blocked(server, lambda: add_table_file(client.hostile, with_timeout), 40)
            write_until_blocked(server, lambda: with_timeout(write_to_new_database), 1000)
            for _ in range(40):
                with pymongo.timeout(30):
                    client.shop.items.insert_one({})

        with pymongo.timeout(180):
            write_to_new_database()


@pytest.mark.tier3
def test_throttled_catalog_change_does_not_block_other_requests(url, proxy):
    with behind(proxy), ReplicaSet(auth=True).start(1, *options(url)) as cluster, ThreadPoolExecutor() as threads:
        evict_an_index(cluster)
        server = cluster.primary()
        client = cluster.direct(server)
        client.admin.command("setParameter", transactionLifetimeLimitSeconds=3600)
        items = client.shop.items
        items.create_index("existing")

        def write_to_new_database():
            client[os.urandom(8).hex()].items.insert_many({"text": bytes(20_000)} for _ in range(200))

        with failing_downloads(proxy), client.start_session() as session:
            # The index waits first for this transaction, and then for the throttle.
            with session.start_transaction():
                items.insert_one({}, session=session)
                waiting = threads.submit(items.create_index, "new")
                write_until_blocked(server, lambda: add_table_file(client.hostile, with_timeout), 40)
                write_until_blocked(server, lambda: with_timeout(write_to_new_database), 1000)

            with pymongo.timeout(30):
                session.with_transaction(lambda session: items.insert_one({}, session=session))
                items.create_index("existing")
                client.shop.missing.drop()

        waiting.result(180)


@pytest.mark.tier3
def test_step_down_needs_a_secondary_that_applies_its_log():
    with ReplicaSet(auth=True).start(3, *TEST_COMMANDS) as cluster:
        client = cluster.direct(cluster.primary())
        secondaries = cluster.secondaries()
        assert_equal_states(cluster)
        for member in secondaries:
            cluster.direct(member).admin.command("configureFailPoint", "rsSyncApplyStop", mode="alwaysOn")
        for _ in range(1500):
            client.shop.items.insert_one({})

        with pytest.raises(OperationFailure, match="No electable secondaries caught up"):
            client.admin.command("replSetStepDown", 60, secondaryCatchUpPeriodSecs=1)

        cluster.direct(secondaries[1]).admin.command("configureFailPoint", "rsSyncApplyStop", mode="off")
        client.admin.command("replSetStepDown", 120, secondaryCatchUpPeriodSecs=60)
        assert cluster.primary() is secondaries[1]


@pytest.mark.tier3
def test_step_down_ends_the_wait(url, proxy):
    with behind(proxy), ReplicaSet(auth=True).start(3, *options(url)) as cluster, ThreadPoolExecutor() as threads:
        evict_an_index(cluster)
        primary = cluster.primary()
        client = cluster.direct(primary)

        with failing_downloads(proxy):
            write_until_blocked(primary, lambda: add_table_file(client.hostile, with_timeout), 40)
            waiting = threads.submit(add_table_file, client.hostile)
            eventually(lambda: client.admin.command("currentOp", ns={"$regex": "^hostile"})["inprog"], "the write to start")

            client.admin.command("replSetStepDown", 60)
            assert isinstance(waiting.exception(60), NotPrimaryError)
            cluster.direct(cluster.primary()).shop.items.insert_one({})


@pytest.mark.tier3
def test_secondary_with_a_backlog_pauses_and_catches_up(url, proxy):
    with ReplicaSet(auth=True).start(2, *options(url)) as cluster:
        with behind(proxy):
            isolated = cluster.server(*options(url))
            cluster.add(isolated)
            cluster.wait_until_healthy()
            evict_an_index(cluster, [isolated])
        primary = cluster.primary()

        with failing_downloads(proxy):
            for _ in range(55):
                add_table_file(cluster.direct(primary).hostile)
            cluster.direct(primary).shop.items.insert_one({})
            [healthy] = set(cluster.members) - {primary, isolated}
            eventually(cluster.direct(healthy).shop.items.find_one, "the healthy member to catch up")

            # The primary does not hand over to the paused member, even if the other one is unavailable.
            cluster.direct(healthy).admin.command("replSetMaintenance", True)
            eventually(lambda: "RECOVERING" in [it["stateStr"] for it in cluster.admin("replSetGetStatus")["members"]], "the primary to notice")
            with pytest.raises(OperationFailure, match="No electable secondaries caught up"):
                cluster.direct(primary).admin.command("replSetStepDown", 60, secondaryCatchUpPeriodSecs=3)
            cluster.direct(healthy).admin.command("replSetMaintenance", False)

            # The paused member is needed for a majority, but is not elected.
            primary.kill()
            eventually(lambda: cluster.hello(healthy)["isWritablePrimary"], "the healthy member to be elected")
            cluster.direct(healthy).shop.items.insert_one({})
            assert not cluster.direct(isolated).shop.list_collection_names()

        primary.start()
        assert_equal_states(cluster)


@pytest.mark.tier3
def test_paused_secondaries_with_a_long_log_elect_a_primary():
    with ReplicaSet(auth=True).start(3, *TEST_COMMANDS) as cluster:
        primary = cluster.primary()
        secondaries = cluster.secondaries()
        assert_equal_states(cluster)
        for member in secondaries:
            cluster.direct(member).admin.command("configureFailPoint", "rsSyncApplyStop", mode="alwaysOn")
        cluster.direct(primary).shop.items.insert_many({"text": bytes(100_000)} for _ in range(6000))

        primary.kill()
        elected = eventually(lambda: [member for member in secondaries if cluster.hello(member)["isWritablePrimary"]], "an election")
        assert cluster.direct(elected[0]).shop.items.count_documents({}) == 6000
        assert cluster.direct(elected[0]).admin.command("replSetGetStatus")["term"] < 10


@pytest.mark.tier3
def test_backlog_of_long_keys_obeys_the_memory_limit(url, proxy):
    with behind(proxy), ReplicaSet(auth=True).start(1, *options(url)) as cluster:
        evict_an_index(cluster)
        server = cluster.primary()
        items = cluster.direct(server).hostile.items
        items.create_indexes([IndexModel(["long", f"field{n}"], sparse=True) for n in range(20)])

        def insert():
            prefix = os.urandom(4).hex() + "x" * 60_000
            items.insert_many({"key": os.urandom(1000), "long": prefix} for _ in range(2))

        with failing_downloads(proxy):
            write_until_blocked(server, lambda: with_timeout(insert), 1000)
        insert()

        assert server.peak_memory_kib() / 1024 < 512 * 1.1


@pytest.mark.tier3
def test_commits_count_for_the_database_of_their_transaction(url, proxy):
    with behind(proxy), ReplicaSet(auth=True).start(1, *options(url)) as cluster:
        evict_an_index(cluster)
        server = cluster.primary()
        client = cluster.direct(server)

        def commit(items):
            with client.start_session() as session, session.start_transaction():
                items.insert_many(({"key": os.urandom(1000), "text": bytes(10_000)} for _ in range(200)), session=session)

        with failing_downloads(proxy):
            write_until_blocked(server, lambda: with_timeout(lambda: commit(client.hostile.items)), 1000)
            with pymongo.timeout(60):
                commit(client.shop.items)


@pytest.mark.tier3
def test_late_measurements_do_not_add_to_the_backlog(url, proxy):
    with behind(proxy), ReplicaSet(auth=True).start(1, *options(url)) as cluster:
        evict_an_index(cluster)
        server = cluster.primary()
        client = cluster.direct(server)
        series = client.shop.create_collection("series", timeseries={"timeField": "at", "metaField": "sensor"})

        def measurement(sensor, seconds):
            return {"sensor": sensor, "at": datetime(2026, 1, 1) + timedelta(seconds=seconds)}

        with failing_downloads(proxy):
            series.insert_many(measurement(sensor, second) | {"noise": os.urandom(2000)} for sensor in range(100) for second in range(100))
            write_until_blocked(server, lambda: add_table_file(client.hostile, with_timeout), 40)

            # Each of these would rewrite a column block of 200 kB.
            files = set(Path(server.directory).glob("data*/*.sst"))
            for number in range(1000):
                with pymongo.timeout(60):
                    series.insert_one(measurement(number % 100, random.uniform(0, 99)))
            added = set(Path(server.directory).glob("data*/*.sst")) - files
            assert sum(path.stat().st_size for path in added) < 10_000_000

        assert series.count_documents({}) == 11_000


def test_failed_download_is_not_repeated_under_the_lock_of_the_sequencer(url, proxy):
    with behind(proxy), Server(*flags(url, 1)[:-1]) as server, server.client(retryWrites=False) as client:
        log = client.shop.create_collection("log", capped=True, size=10_000_000)
        log.insert_many({"text": os.urandom(2000)} for _ in range(5100))
        settle(client)
        server.stop()
        server.start()

        # Another database writes while each download is in progress.
        blocked = []

        def write_and_fail(chunk):
            if not TABLE_DOWNLOAD.match(chunk):
                return False
            try:
                with_timeout(lambda: client.other.items.insert_one({}))
            except PyMongoError as error:
                blocked.append(error)
            return True

        client.other.items.insert_one({})
        log.insert_one({})
        proxy.drops = write_and_fail
        with pytest.raises(OperationFailure, match="object storage"):
            log.insert_one({"text": bytes(1_500_000)})
        assert not blocked
