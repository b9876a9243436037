"""Index builds beside writers give the same valid indexes on every member, also after a failover."""

import datetime
import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any

import pytest
from pymongo import IndexModel
from pymongo.errors import PyMongoError

from harness.replica_set import ReplicaSet
from harness.server import Client
from harness.waiting import eventually

RNG = random.Random(1)
ROWS = 5_000
INDEXES = [
    IndexModel([("a", 1), ("u", -1)]),
    IndexModel("u", unique=True),
    IndexModel("tags"),
    IndexModel("p", partialFilterExpression={"a": {"$gt": 50}}),
    IndexModel([("words", "text")]),
]


@pytest.fixture(scope="module")
def shared() -> Iterator[ReplicaSet]:
    with ReplicaSet(auth=True) as cluster:
        yield cluster.start(3, "--setParameter", "enableTestCommands=1")


def fields() -> dict[str, Any]:
    a, b = RNG.sample(range(100), 2)
    return {"a": a, "p": b, "tags": [a, b], "words": f"w{a} w{b}"}


@contextmanager
def writing(client: Client, database: str) -> Iterator[None]:
    """Updates, deletes and inserts documents, also in transactions, until the block ends."""
    done, rows = threading.Event(), client[database].rows

    def write() -> None:
        while not done.is_set():
            n = RNG.randrange(ROWS)
            with suppress(PyMongoError), client.start_session() as session:
                rows.update_many({"_id": {"$gte": n, "$lt": n + 3}}, {"$set": fields()})
                rows.delete_one({"_id": n})
                with session.start_transaction():
                    rows.update_one({"_id": n + 9}, {"$set": fields()}, session=session)
                    rows.insert_one({"_id": n, "u": n, **fields()}, session=session)

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            done.set()
        writer.result()


def assert_valid_everywhere(cluster: ReplicaSet, database: str, name: str, indexes: int) -> None:
    cluster.wait_until_healthy()
    with cluster.client(w=3) as client:
        client[database].marker.insert_one({})
    counts = []
    for member in cluster.members:
        stored = cluster.direct(member)[database]
        eventually(stored.marker.find_one, "the member to apply the build")
        report = stored.command("validate", name)
        assert report["valid"], report["errors"]
        counts.append(report["keysPerIndex"])
    assert counts == counts[:1] * 3
    assert len(counts[0]) == indexes


def load(client: Client, database: str) -> None:
    client[database].rows.insert_many({"_id": n, "u": n, **fields()} for n in range(ROWS))


def test_build_on_a_fork_beside_writers(shared: ReplicaSet) -> None:
    with shared.client() as client:
        load(client, "origin")
        client.admin.command("quireFork", "origin", to="fork")
        with writing(client, "fork"):
            client.fork.rows.create_indexes(INDEXES)
    assert_valid_everywhere(shared, "fork", "rows", 1 + len(INDEXES))


def test_build_on_a_time_series(shared: ReplicaSet) -> None:
    start = datetime.datetime(2024, 1, 1)
    with shared.client() as client:
        series = client.series.create_collection("rows", timeseries={"timeField": "at"})
        series.insert_many(
            {"at": start + datetime.timedelta(seconds=n), "v": n % 100} for n in range(ROWS)
        )
        name = series.create_index("v")
        assert series.count_documents({"v": 7}, hint=name) == ROWS // 100


def test_next_primary_finishes_the_build(shared: ReplicaSet) -> None:
    primary = shared.primary()
    with shared.client() as client, ThreadPoolExecutor() as pool:
        load(client, "failover")

        def is_building() -> bool:
            return bool(client.failover.command("collStats", "rows")["indexBuilds"])

        with writing(client, "failover"):
            build = pool.submit(client.failover.rows.create_indexes, INDEXES)
            eventually(lambda: build.done() or is_building(), "the build to start")
            primary.kill()
            primary.start()
            eventually(lambda: not is_building(), "the build to finish")
    assert_valid_everywhere(shared, "failover", "rows", 1 + len(INDEXES))
