"""The procedures of the object storage guide, and other features on evicted data."""

import random
import re
import subprocess
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from harness.buckets import (
    COUNT,
    assert_equal_states,
    assert_filled,
    assert_nothing_missing_or_leaked,
    disk_bytes,
    document,
    fill,
    flags,
    needed_objects,
    settle,
    status,
)
from harness.disks import fill_disk, is_out_of_disk_space, small_disk
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Server
from harness.shop import application
from harness.waiting import eventually

SEEDED, LEFT, DISK_FULL = 7600006, 7600002, 7100010


def latest_report(s3, url) -> bytes:
    with suppress(OSError, ValueError):
        return s3.request("GET", f"{url}/reports/{max(s3.list(f'{url}/reports'))}")
    return b""


@pytest.mark.tier1
def test_features_on_evicted_data(s3, url):
    with Server(*flags(url, 1)) as server, server.client() as client:
        shop, large = client.shop, {"_id": 1, "payload": random.Random(1).randbytes(9 << 20)}
        fill(client)
        shop.large.insert_one(large)
        series = shop.create_collection("series", timeseries={"timeField": "t"})
        series.insert_many({"t": datetime(2026, 1, 1) + timedelta(seconds=n), "n": n} for n in range(5000))
        settle(client)
        eventually(lambda: disk_bytes(server) < 2 << 20, "holes in the files")
        server.kill()
        server.start()
        assert_filled(client)
        assert shop.large.find_one() == large
        series.insert_one({"t": datetime(2026, 1, 1), "n": -1})
        assert series.count_documents({"n": {"$lt": 100}}) == 101
        shop.items.create_index("group")
        shop.items.create_search_index({"definition": {"mappings": {"dynamic": True}}})
        client.admin.command("quireFork", "shop", to="fork")
        with shop.items.watch(full_document="updateLookup") as stream, client.start_session() as session:
            session.with_transaction(lambda _: shop.items.update_many({"_id": {"$in": [7, 7007]}}, {"$set": {"group": -1}}, session=session))
            assert next(stream)["fullDocument"]["group"] == -1
        assert len(list(shop.items.aggregate([{"$search": {"equals": {"path": "group", "value": -1}}}]))) == 2
        assert client.fork.items.count_documents({"group": 7}) == COUNT // 100
        assert shop.command("validate", "large", full=True)["valid"]
        assert status(client)["misses"] > 0
        shop.command("compact", "items", force=True)
        assert_nothing_missing_or_leaked(s3, url, [server])


def test_new_member_starts_without_a_copy(s3, url):
    # Without the stress test's flushes, no compaction downloads the tables.
    options = flags(url)[:-1]
    with ReplicaSet(auth=True).start(1, *options) as cluster, cluster.client() as client:
        fill(client)
        settle(client)
        eventually(lambda: re.search(rb'"bytes":\d{8}', latest_report(s3, url)), "a checkpoint with the data")
        first, new = cluster.primary(), cluster.server(*options)
        cluster.reconfigure(lambda old: [*old, {"_id": 1, "host": new.address, "votes": 0, "priority": 0}])
        new.wait_for_log(SEEDED, 120)
        eventually(cluster.direct(new).shop.items.find_one, "the new member")
        counters = status(cluster.direct(new))
        assert counters["downloadedBytes"] + counters["uploadedBytes"] < counters["remoteBytes"] / 4
        cluster.members.append(new)
        cluster.reconfigure(lambda old: [it | {"votes": 1} for it in old])
        eventually(lambda: not needed_objects(new) & needed_objects(first), "the voter's own objects")
        new.kill()
        new.start()
        cluster.wait_until_healthy()
        assert_equal_states(cluster)
        (removed,), kept = cluster.secondaries(), cluster.primary()
        cluster.reconfigure(lambda members: [it for it in members if it["host"] == kept.address])
        removed.kill()
        assert_nothing_missing_or_leaked(s3, url, [kept])
        assert_filled(client)


@pytest.mark.parametrize("free_megabytes", [30, 10], ids=["deletes allowed", "no writes allowed"])
def test_turning_on_frees_the_disk_of_a_full_primary(url, tmp_path, free_megabytes):
    count = 5 * COUNT
    with small_disk(tmp_path) as directory, ReplicaSet() as cluster:
        small, other = cluster.server(directory=directory), cluster.server()
        cluster.initiate([small, other])
        cluster.reconfigure(lambda old: [old[0], old[1] | {"priority": 0}])
        eventually(lambda: cluster.primary() is small, "the only electable member to be primary")
        client = cluster.direct(small)
        client.shop.items.insert_many(map(document, range(count)))
        client.admin.command("fsync")
        fill_disk(tmp_path / "ballast", free_megabytes << 20)
        eventually(lambda: is_out_of_disk_space(client), "OutOfDiskSpace")

        # The member is elected only after it has noticed that its disk is full.
        other.kill()
        small.kill()
        small.lines.clear()
        small.start(*flags(url)[:-1]).wait_for_log(DISK_FULL, 120)
        other.start()

        eventually(lambda: not is_out_of_disk_space(client), "eviction to free the disk")
        assert list(client.shop.items.find()) == [document(n) for n in range(count)]


def test_turn_on_and_off_member_by_member(s3, url):
    with ReplicaSet(auth=True).start(3, *TEST_COMMANDS) as cluster:
        fill(cluster.direct(cluster.primary()))
        with application(cluster):
            for member in cluster.members:
                assert member.stop() == 0
                member.start(*flags(url)[2:])
                cluster.wait_until_healthy()
            eventually(lambda: all(disk_bytes(member) < 4 << 20 for member in cluster.members), "eviction")
            for member in cluster.members:
                assert member.stop() == 0
                member.start().wait_for_log(LEFT, 120)
                cluster.wait_until_healthy()
        s3.request("DELETE", f"{url}?recursive=true")
        for member in cluster.members:
            member.kill()
            member.start()
        cluster.wait_until_healthy()
        assert_equal_states(cluster)
        assert_filled(cluster.direct(member))


def test_backup_restores_into_a_new_bucket(s3, url, tmp_path: Path):
    backup, new_url, restored = s3.new_url(), tmp_path / "bucket", tmp_path / "restored"
    with Server(*flags(url), "--backupUrl", backup) as server, server.client() as client:
        fill(client)
        settle(client)
        client.admin.command("quireBackup")
    restore = [server.program, "restore", backup, "--dbpath", restored, "--bucketUrl"]
    assert "another replica set" in subprocess.run([*restore, url], capture_output=True, text=True).stderr
    subprocess.run([*restore, new_url], check=True)
    with Server(*flags(new_url), directory=str(restored)) as server, server.client() as client:
        settle(client)
        assert_filled(client)
