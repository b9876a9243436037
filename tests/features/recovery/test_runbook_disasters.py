"""The runbook's procedures that end a set and start another, with authentication and a long log."""

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from runbook import executes
from tools import run_tool

from harness.replica_set import ReplicaSet
from harness.server import Server
from harness.shop import LONG_LOG_MEGABYTES, application, assert_replicated, write_long_log
from harness.waiting import eventually


@pytest.fixture
def cluster() -> Iterator[ReplicaSet]:
    with ReplicaSet(auth=True) as cluster:
        write_long_log(cluster.start(3))
        yield cluster


@pytest.fixture
def backup(cluster: ReplicaSet) -> Iterator[str]:
    """A copy of a stopped secondary. The collection `after` is written later."""
    with tempfile.TemporaryDirectory(prefix="quire-test-") as parent:
        member = cluster.secondaries()[0]
        assert member.stop() == 0
        subprocess.run(
            ["cp", "-a", "--reflink=auto", member.directory, f"{parent}/backup"], check=True
        )
        member.start()
        cluster.wait_until_healthy()
        cluster.direct(cluster.primary()).shop.after.insert_one({})
        yield f"{parent}/backup"


def rebuild_from(cluster: ReplicaSet, first: Server, member_id: int | None) -> None:
    """Forces a set of one member, and adds two empty ones at new addresses."""
    if member_id is None:
        cluster.reconfigure(
            lambda members: [m for m in members if m["host"] == first.address], force=first
        )
    else:
        cluster.reconfigure(lambda _: [{"_id": member_id, "host": first.address}], force=first)
    cluster.members = [first]
    cluster.wait_until_healthy()
    with application(cluster):
        cluster.add(cluster.server())
        cluster.add(cluster.server())
    assert_replicated(cluster)


@executes("Copy the data", "Restore or move one member")
def test_every_member_is_restored_in_turn(cluster: ReplicaSet, backup: str) -> None:
    with application(cluster):
        for member in cluster.members:
            assert member.stop() == 0
            shutil.rmtree(member.directory)
            shutil.copytree(backup, member.directory)
            Path(member.directory, "log.acknowledged").unlink()
            member.start()

            admin = cluster.direct(member).admin
            eventually(lambda admin=admin: admin.command("hello")["secondary"], "the member to rejoin")
            cluster.wait_until_healthy()

    assert_replicated(cluster)
    assert cluster.direct(cluster.primary()).shop.after.count_documents({}) == 1


@executes("Copy the data", "Restore a copy")
def test_restore_at_new_addresses(cluster: ReplicaSet, backup: str) -> None:
    for member in cluster.members:
        member.destroy()
    rebuild_from(cluster, cluster.server(directory=backup), member_id=10)
    assert cluster.direct(cluster.primary()).shop.after.count_documents({}) == 0


@executes("Copy the data", "Restore a copy")
def test_restore_at_the_address_of_another_member(cluster: ReplicaSet, backup: str) -> None:
    first = cluster.primary()
    for member in cluster.members:
        member.kill()
    shutil.rmtree(first.directory)
    shutil.copytree(backup, first.directory)
    rebuild_from(cluster, first.start(), member_id=None)
    assert cluster.direct(cluster.primary()).shop.after.count_documents({}) == 0


@executes("Copy the data", "Restore a copy")
def test_trial_restore_with_another_key_leaves_the_set_alone(
    cluster: ReplicaSet, backup: str
) -> None:
    with application(cluster), ReplicaSet(auth=True) as trial:
        trial.key_file.write_text("YW5vdGhlciBrZXk=")
        rebuild_from(trial, trial.server(directory=backup), member_id=10)
    cluster.wait_until_healthy()
    assert_replicated(cluster)


@executes("Restore a copy")
def test_set_of_one_is_restored_at_a_new_address() -> None:
    with ReplicaSet(auth=True) as cluster:
        write_long_log(cluster.start(1))
        original = cluster.members[0]
        original.stop()
        cluster.members = [cluster.server(directory=original.directory)]
        # Unlike a member of a larger set, it is primary before the configuration is forced.
        rebuild_from(cluster, cluster.primary(), member_id=10)


@executes("Restore a copy", "Inspect a member's data")
def test_one_collection_is_restored_from_a_backup(
    cluster: ReplicaSet, backup: str, tmp_path: Path
) -> None:
    shop = cluster.direct(cluster.primary()).shop
    shop.bulk.drop()
    with Server("--auth", directory=backup, is_secured=False) as copy:
        run_tool(
            "mongodump",
            copy.address,
            "--db=shop",
            "--collection=bulk",
            f"--archive={tmp_path}/bulk",
        )
    run_tool("mongorestore", cluster.primary().address, f"--archive={tmp_path}/bulk")
    assert shop.bulk.count_documents({}) == LONG_LOG_MEGABYTES * 10
    assert shop.after.count_documents({}) == 1


@executes("Lost quorum")
def test_survivor_is_forced_and_the_set_is_rebuilt(cluster: ReplicaSet) -> None:
    survivor = cluster.secondaries()[0]
    for member in cluster.members:
        if member is not survivor:
            member.destroy()
    eventually(lambda: "primary" not in cluster.hello(survivor), "the member to report no primary")
    assert {"t", "ts"} <= set(cluster.hello(survivor)["lastWrite"]["opTime"])
    rebuild_from(cluster, survivor, member_id=None)
