"""Outages, damaged objects, wrong settings, and crashes."""

import os
import random
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress

import pytest
from pymongo.errors import OperationFailure, PyMongoError

from harness.buckets import (
    COUNT,
    assert_equal_states,
    assert_filled,
    assert_nothing_missing_or_leaked,
    document,
    fill,
    flags,
    needed_objects,
    settle,
    status,
)
from harness.replica_set import ReplicaSet
from harness.server import Server
from harness.waiting import eventually

KILLS = 500 if os.environ.get("QUIRE_LONG") else 20
HOST_UNREACHABLE, REUPLOADED, DAMAGED, NO_SOURCE = 6, 7600003, 7600004, 7600008


@pytest.mark.parametrize("hangs", [False, True])
def test_outage_fails_only_cold_operations(s3, url, hangs):
    with Server(*flags(url, 4)) as server, server.client() as client:
        items = client.shop.items
        fill(client)
        client.shop.command("compact", "items", force=True)
        settle(client)
        items.update_one({"_id": 1}, {"$set": {"n": 0}})
        with s3.outage(hangs):
            for cold in (lambda: items.find_one({"group": -1}), lambda: items.delete_one({"group": -1})):
                with pytest.raises(OperationFailure, match="object storage") as error:
                    cold()
                assert error.value.code == HOST_UNREACHABLE
            assert error.value.has_error_label("RetryableWriteError") and not status(client)["available"]
            # These flushes start compactions, which fail. They must not use up the room for writes.
            for n in range(50):
                assert items.find_one_and_update({"_id": 1}, {"$inc": {"n": 1}})["n"] == n
                client.shop.new.insert_one({})
                client.admin.command("fsync")
            server.kill()
            server.start()
            items.replace_one({"_id": 1}, document(1))
        eventually(lambda: status(client)["available"], "the end of the outage")
        assert_filled(client)


@pytest.mark.parametrize("role, damage", [("primary", "corrupt"), ("secondary", "missing")])
def test_damage_is_repaired_from_another_member(s3, url, role, damage):
    with ReplicaSet(auth=True).start(3, *flags(url)) as cluster:
        fill(cluster.direct(cluster.primary()))
        assert_equal_states(cluster)
        victim = cluster.primary() if role == "primary" else cluster.secondaries()[0]
        client = cluster.direct(victim)
        client.shop.command("compact", "items", force=True)
        settle(client)
        for name in (f"{url}/tables/{it}" for it in needed_objects(victim, 4 << 20)):
            s3.request("DELETE", name) if damage == "missing" else s3.request("PUT", name, s3.request("GET", name)[::-1])
        if damage == "corrupt":
            with pytest.raises(OperationFailure, match="missing or corrupt"):
                assert_filled(client)
        victim.wait_for_log(DAMAGED, 120)
        assert_equal_states(cluster)
        assert_filled(client)
        assert_nothing_missing_or_leaked(s3, url, cluster.members)


def test_members_keep_their_data_if_all_are_damaged(s3, url):
    with ReplicaSet(auth=True).start(2, *flags(url)) as cluster:
        fill(cluster.direct(cluster.primary()))
        assert_equal_states(cluster)
        for client in map(cluster.direct, cluster.members):
            client.shop.command("compact", "items", force=True)
            settle(client)
        names = [f"{url}/tables/{it}" for member in cluster.members for it in needed_objects(member, 4 << 20) if it.endswith(".0")]
        saved = {name: s3.request("GET", name) for name in names}
        with s3.outage(hangs=True):
            for name in names:
                s3.request("DELETE", name)
        for member in cluster.members:
            member.wait_for_log(NO_SOURCE, 120)
        with s3.outage(hangs=True):
            for name, content in saved.items():
                s3.request("PUT", name, content)
        eventually(lambda: not any(status(cluster.direct(it))["damagedTables"] for it in cluster.members), "recovery")
        assert_equal_states(cluster)


def test_readers_of_an_unopened_file_block_no_other_client(s3, url):
    with Server(*flags(url, 4)[:-1]) as server, server.client(retryReads=False) as client, ThreadPoolExecutor(64) as threads:
        client.shop.large.insert_many({"_id": number, "payload": os.urandom(1_000_000)} for number in range(50))
        settle(client)
        server.stop()
        server.start()
        eventually(lambda: client.admin.command("ping"), "the client to reconnect")
        client.shop.large.find_one({"_id": {"$gt": 3, "$lt": 4}})

        def waiting_reads() -> int:
            return len(client.admin.command({"currentOp": 1, "command.find": "large"})["inprog"])

        # The server can list each read only if the earlier ones have left it a thread.
        with s3.outage(hangs=True):
            reads = []
            while len(reads) < 16:
                reads.append(threads.submit(client.shop.large.find_one, {"_id": 3}))
                eventually(lambda: waiting_reads() == len(reads) or reads[0].done(), "the read to start")
            assert not reads[0].done()


def test_compact_reports_an_unreachable_bucket(s3, url):
    with Server(*flags(url, 0.5)[:-1]) as server, server.client() as client:
        fill(client)
        settle(client)
        # Empty the block cache.
        server.stop()
        server.start()
        eventually(lambda: client.admin.command("ping"), "the client to reconnect")
        with s3.outage(hangs=False), pytest.raises(OperationFailure, match="a compaction has failed"):
            client.shop.command("compact", "items", force=True)

        eventually(lambda: client.shop.command("compact", "items", force=True), "a compaction")
        assert_filled(client)


def test_missing_object_is_restored_from_the_cache(s3, url):
    with Server(*flags(url, 100)[:-1]) as server, server.client() as client:
        fill(client)
        settle(client)
        s3.request("DELETE", f"{url}/tables/{needed_objects(server).pop()}")
        server.wait_for_log(REUPLOADED, 120)
        settle(client)
        assert_nothing_missing_or_leaked(s3, url, [server])
        server.stop()
        s3.request("DELETE", f"{url}?recursive=true")
        server.flags = []
        server.start().wait_for_log(7600002, 120)
        assert_filled(client)


def test_wrong_bucket_or_credentials_stop_the_start(s3, url, monkeypatch):
    def assert_rejected(message, *options, directory=None):
        server = Server(*options, directory=directory)
        with pytest.raises(AssertionError, match=f"(?s)exited.*{message}"):
            server.start()
        server.destroy()

    with ReplicaSet(auth=True).start(1, *flags(url)) as cluster:
        owner = cluster.primary()
        settle(cluster.direct(owner))
        owner.stop()
        assert_rejected("another replica set", *flags(url))
        assert_rejected("another replica set", *flags(url), "--replSet", "other")
        assert_rejected("does not have this server's data", *flags(s3.new_url()), directory=owner.directory)
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
        for directory in (None, owner.directory):
            assert_rejected("check the credentials", *flags(url), directory=directory)


def test_copied_data_directory_does_not_harm_the_original(url, tmp_path):
    with Server(*flags(url, grace=20)) as server, server.client() as client:
        fill(client)
        settle(client)
        server.stop()
        shutil.copytree(server.directory, tmp_path / "copy")
        server.start()
        with Server(*flags(url, grace=20), directory=str(tmp_path / "copy")) as copy, copy.client() as other:
            other.shop.items.delete_many({})
            other.shop.command("compact", "items", force=True)
            time.sleep(12)
        assert_filled(client)


def test_kills_and_outages(s3, url):
    with ReplicaSet(auth=True).start(3, *flags(url, 4)) as cluster, cluster.client() as client:
        fill(client)
        rng, done, acknowledged = random.Random(1), threading.Event(), []

        def write(seed):
            own = random.Random(seed)
            while not done.wait(0.02):
                n, mark = own.randrange(COUNT), own.getrandbits(60)
                with suppress(PyMongoError):
                    client.shop.items.update_one({"_id": n}, {"$push": {"marks": mark}})
                    acknowledged.append((n, mark))

        with ThreadPoolExecutor(4) as pool:
            writers = pool.map(write, range(4))
            try:
                for n in range(KILLS):
                    victim, before = rng.choice(cluster.members), len(acknowledged)
                    with s3.outage(hangs=n % 20 == 0) if n % 10 == 0 else nullcontext():
                        time.sleep(rng.random() * (7 if n % 10 == 0 else 0.7))
                        victim.kill()
                    victim.start()
                    eventually(lambda: len(acknowledged) > before, "a write")
            finally:
                done.set()
        list(writers)
        assert_equal_states(cluster)
        stored = [(it["_id"], mark) for it in client.shop.items.find() for mark in it.get("marks", [])]
        assert set(acknowledged) <= set(stored) and len(stored) == len(set(stored))
        assert not [line for it in cluster.members for line in it.lines if "is damaged" in line]
        assert_nothing_missing_or_leaked(s3, url, cluster.members)
        print(f"{KILLS} kills, {KILLS // 10} outages, {len(acknowledged)} acknowledged writes")
