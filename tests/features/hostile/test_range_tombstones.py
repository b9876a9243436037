"""Each dropped collection or index leaves a range tombstone, which snapshots keep in memory and in every compaction."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from observers import LIMIT, TOLERATED_MIB, Bystander, memory_mib, repeating

from harness.replica_set import ReplicaSet

pytestmark = pytest.mark.tier3

INDEXES = [{"key": {f"k{n}": 1}, "name": f"k{n}"} for n in range(63)]
LEVEL_0_STALL = re.compile(r"writes because we have \d+ level-0 files")


def test_drops_between_snapshot_reads_do_not_stall_writes() -> None:
    with ReplicaSet().start(3, *LIMIT) as members, members.client(retryReads=False, retryWrites=False) as client:
        term = client.admin.command("replSetGetStatus")["term"]

        def create_and_drop(name: str) -> None:
            for _ in range(1500):
                client.hostile.command("createIndexes", name, indexes=INDEXES)
                client.hostile[name].insert_one({})
                client.hostile.command("find", name, readConcern={"level": "snapshot"})
                client.hostile[name].drop()

        with repeating(Bystander(client.bystander).work), ThreadPoolExecutor(4) as threads:
            list(threads.map(create_and_drop, "abcd"))

        assert client.admin.command("replSetGetStatus")["term"] == term
        for member in members.members:
            assert memory_mib(member) <= TOLERATED_MIB
            engine_logs = [path.read_text() for path in member.data_files("data*/LOG*")]
            stalls = sum(len(LEVEL_0_STALL.findall(log)) for log in engine_logs)
            assert engine_logs and stalls == 0
