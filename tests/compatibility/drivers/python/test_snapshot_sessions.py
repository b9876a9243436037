"""A snapshot session lasts for the history window on every member, at a small cost in disk space."""

import random
import threading
import time
from typing import Any

from pymongo import MongoClient

from harness.replica_set import ReplicaSet
from harness.waiting import until

RNG = random.Random(1)


def read(client: MongoClient[dict[str, Any]], **concern: Any) -> tuple[Any, Any]:
    """Runs a snapshot read and returns the counter and its atClusterTime."""
    reply = client.db.command("find", "c", projection={"n": 1}, readConcern={"level": "snapshot", **concern})
    return reply["cursor"]["firstBatch"][0]["n"], reply["cursor"]["atClusterTime"]


def test_snapshot_time_stays_readable_on_all_members() -> None:
    with ReplicaSet().start(3) as members, members.client(w=3) as client:
        direct = [member.client(directConnection=True) for member in members.members]
        client.db.c.insert_one({"_id": 1, "n": 0})
        done = threading.Event()

        def write() -> None:
            while not done.is_set():
                client.db.c.update_one({"_id": 1}, {"$inc": {"n": 1}})

        # Every member then retains recent states, however late a busy machine delivers a notice.
        for member in direct:
            read(member)
        writer = threading.Thread(target=write)
        writer.start()
        try:
            seen = [read(member) for member in direct * 3]
            began = time.monotonic()
            # Write far more than members retain for snapshots that no client has read.
            for _ in range(40):
                client.db.other.replace_one({}, {"padding": RNG.randbytes(1 << 20)}, upsert=True)
            time.sleep(max(0.0, began + 12 - time.monotonic()))
        finally:
            done.set()
            writer.join()
        for member in direct:
            assert [read(member, atClusterTime=at) for _, at in seen] == seen
            member.close()


def test_history_retains_only_read_versions() -> None:
    with ReplicaSet().start(1) as members, members.client() as client:
        client.db.c.insert_one({"_id": 1, "n": 0, "padding": RNG.randbytes(400_000)})
        seen = []
        for n in range(1000):
            if n % 100 == 0:
                seen.append(read(client))
            client.db.c.update_one({"_id": 1}, {"$inc": {"n": 1}})
        assert [read(client, atClusterTime=at) for _, at in seen] == seen
        client.db.command("compact", "c", force=True)

        def table_bytes() -> int:
            files = members.members[0].data_files("*")
            return sum(file.st_size for path, file in files.items() if path.suffix in (".sst", ".blob"))

        # All versions together take 400 MB.
        until(lambda: 0 < table_bytes() < 100 << 20, "the data files to shrink", timeout=30.0)


def test_dropped_index_is_not_planned_as_empty() -> None:
    with ReplicaSet().start(1) as members, members.client() as client:
        client.db.c.create_index("dropped")
        client.db.c.create_index("kept")
        client.db.c.insert_many({"_id": n, "dropped": n, "kept": n} for n in range(2000))
        snapshot = {"level": "snapshot"}
        snapshot["atClusterTime"] = client.db.command("find", "c", limit=1, readConcern=snapshot)["cursor"]["atClusterTime"]
        client.db.c.drop_index("dropped_1")

        def keys_examined() -> int:
            return client.admin.command("serverStatus")["metrics"]["queryExecutor"]["scanned"]

        before = keys_examined()
        query = {"dropped": {"$gte": 0}, "kept": {"$gte": 1990}}
        assert len(client.db.command("find", "c", filter=query, readConcern=snapshot)["cursor"]["firstBatch"]) == 10
        assert 10 <= keys_examined() - before < 100
