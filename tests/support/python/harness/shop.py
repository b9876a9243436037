"""Workloads on the database `shop` that check replication while a test operates on a replica set."""

import random
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from pymongo import WriteConcern
from pymongo.errors import PyMongoError

from harness.replica_set import ReplicaSet
from harness.waiting import eventually

# Enough that a new member receives the log in many batches.
LONG_LOG_MEGABYTES = 60


def write_long_log(cluster: ReplicaSet) -> None:
    """Writes incompressible documents, and waits until every member has them."""
    rng = random.Random(1)
    with cluster.client() as client:
        for first in range(0, LONG_LOG_MEGABYTES * 10, 10):
            client.shop.bulk.insert_many({"_id": n, "payload": rng.randbytes(100_000)} for n in range(first, first + 10))
        client.shop.get_collection("marks", write_concern=WriteConcern(w=len(cluster.members))).insert_one({})


def assert_replicated(cluster: ReplicaSet) -> None:
    """Checks that every member applies a new write, and has the same data, including that of `write_long_log`."""
    shop = cluster.direct(cluster.primary()).shop
    shop.get_collection("marks", write_concern=WriteConcern(w=len(cluster.members))).insert_one({})
    count = shop.marks.count_documents({})

    copies = [cluster.direct(member).shop for member in cluster.members]
    for copy in copies:
        eventually(lambda: copy.marks.count_documents({}) == count, "the write to be applied")
        assert copy.bulk.count_documents({}) == LONG_LOG_MEGABYTES * 10
    assert len({copy.command("dbHash")["md5"] for copy in copies}) == 1


@contextmanager
def application(cluster: ReplicaSet) -> Iterator[None]:
    """Writes throughout the block, and then checks that no acknowledged write was lost."""
    done = threading.Event()
    acknowledged = []
    with cluster.client() as client:

        def write() -> None:
            while not done.wait(0.01):
                with suppress(PyMongoError):
                    acknowledged.append(client.shop.orders.insert_one({}).inserted_id)

        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        try:
            yield
            so_far = len(acknowledged)
            eventually(lambda: len(acknowledged) > so_far, "an acknowledged application write")
        finally:
            done.set()
            writer.join()

        assert set(acknowledged) <= set(client.shop.orders.distinct("_id"))
