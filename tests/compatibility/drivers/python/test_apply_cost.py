"""Writes that are small in the log but expensive to apply are split or rejected, on every path.

After each test the server is killed and must replay its log within the same bounds.
"""

import datetime
import os
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from pymongo.collection import Collection
from pymongo.errors import BulkWriteError, OperationFailure

from harness.server import Server
from harness.waiting import eventually, until

pytestmark = pytest.mark.tier2

TOO_LARGE = 388
MEMORY_MAX = 900 << 20
COMPOUND = [("title", 1), ("tags", 1)]
OLD = datetime.datetime(2000, 1, 1)

Things = Collection[dict[str, Any]]


def peak_memory(server: Server) -> int:
    lines = Path(f"/proc/{server.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) << 10 for line in lines if line.startswith("VmHWM"))


@pytest.fixture
def own() -> Iterator[Server]:
    flags = ("--wiredTigerCacheSizeGB", "0.25", "--setParameter", "ttlMonitorSleepSecs=1")
    with Server(*flags) as server:
        # A regression must fail the test, not exhaust the machine.
        subprocess.run(["prlimit", f"--pid={server.pid}", f"--data={4 << 30}"], check=True)
        yield server
        assert peak_memory(server) < MEMORY_MAX
        server.kill()
        server.start(timeout=120)
        assert peak_memory(server) < MEMORY_MAX
        with server.client() as client:
            # A time series collection is validated under its own name.
            for name in client.test.list_collection_names(filter={"name": {"$ne": "system.buckets.things"}}):
                assert client.test.command("validate", name)["valid"]
        assert peak_memory(server) < MEMORY_MAX


@pytest.fixture
def things(own: Server) -> Iterator[Things]:
    with own.client(retryWrites=True) as client:
        yield client.test.things


def heavy(number: int, megabytes: int = 10) -> dict[str, Any]:
    """A 20 kB document whose entries in the compound index take `megabytes`."""
    return {"_id": number, "title": "t" * 20_000, "tags": list(range(50 * megabytes)), "at": OLD}


def assert_too_large(write: Callable[[], object]) -> None:
    with pytest.raises(OperationFailure) as failure:
        write()
    error = failure.value
    code = error.details["writeErrors"][0]["code"] if isinstance(error, BulkWriteError) else error.code
    assert code == TOO_LARGE, str(error)[:500]


NUMBERS = list(range(9_000))
KINDS = {
    "multikey": ([("v", 1)], {}, NUMBERS),
    "unique": ([("v", 1)], {"unique": True}, NUMBERS),
    "partial": ([("v", 1)], {"partialFilterExpression": {"v": {"$exists": True}}}, NUMBERS),
    "collated": ([("v", 1)], {"collation": {"locale": "de"}}, [str(n) for n in NUMBERS]),
    "wildcard": ([("$**", 1)], {}, {str(n): n for n in NUMBERS}),
    "text": ([("v", "text")], {}, " ".join(f"w{n}" for n in NUMBERS)),
    "2d": ([("v", "2d")], {}, [[n / 100, 0] for n in NUMBERS]),
    "2dsphere": (
        [("v", "2dsphere")],
        {},
        {"type": "MultiPoint", "coordinates": [[n / 100, 0] for n in NUMBERS]},
    ),
}


@pytest.mark.parametrize("kind", KINDS)
def test_long_clustered_id_counts_in_every_index_entry(things: Things, kind: str) -> None:
    key, options, value = KINDS[kind]
    things.database.create_collection(things.name, clusteredIndex={"key": {"_id": 1}, "unique": True})
    long_id = "x" * 200_000
    things.insert_one({"_id": long_id, "v": value})
    assert_too_large(lambda: things.create_index(key, **options))
    assert things.delete_one({"_id": long_id}).deleted_count == 1
    things.create_index(key, **options)
    assert_too_large(lambda: things.insert_one({"_id": long_id, "v": value}))
    things.insert_one({"_id": long_id})
    assert_too_large(lambda: things.update_one({}, {"$set": {"v": value}}))
    things.insert_one({"_id": 1, "v": value})
    assert things.delete_many({}).deleted_count == 2


def test_every_write_path_rejects_oversized_document(things: Things) -> None:
    database, document = things.database, heavy(1, 200)
    things.create_index(COMPOUND)
    database.source.insert_one(document)
    operation = {"op": "i", "ns": things.full_name, "o": document}
    assert_too_large(lambda: things.replace_one({"_id": 1}, document, upsert=True))
    assert_too_large(lambda: things.find_one_and_replace({"_id": 1}, document, upsert=True))
    assert_too_large(lambda: database.source.aggregate([{"$out": "things"}]))
    assert_too_large(lambda: database.source.aggregate([{"$merge": "things"}]))
    assert_too_large(lambda: database.client.admin.command("applyOps", [operation]))
    with database.client.start_session() as session, session.start_transaction():
        assert_too_large(lambda: things.insert_one(document, session=session))
        session.abort_transaction()
    assert things.count_documents({}) == 0


def test_limit_covers_all_indexes_together(things: Things) -> None:
    things.insert_one(heavy(1, 20))
    things.create_index(COMPOUND)
    assert_too_large(lambda: things.create_index([("title", -1), ("tags", 1)]))
    assert things.delete_one({}).deleted_count == 1
    things.create_index([("title", -1), ("tags", 1)])
    assert_too_large(lambda: things.insert_one(heavy(1, 20)))


def test_multi_document_writes_are_split(things: Things) -> None:
    things.create_index(COMPOUND)
    assert_too_large(lambda: things.insert_many([heavy(n, 60) for n in range(70)]))
    things.insert_many([heavy(n) for n in range(45)])
    assert things.update_many({}, {"$set": {"title": "u" * 20_000}}).modified_count == 45
    assert things.delete_many({}).deleted_count == 45


def test_index_builds_and_ttl_deletions_are_split(things: Things) -> None:
    things.insert_many([heavy(n) for n in range(45)])
    things.create_index(COMPOUND)
    things.create_index("at", expireAfterSeconds=0)
    until(lambda: things.estimated_document_count() == 0, "all documents to expire", timeout=120)


def test_capped_evictions_are_split(things: Things) -> None:
    things.database.create_collection("things", capped=True, size=1 << 20)
    things.create_index(COMPOUND)
    things.insert_many([heavy(n) for n in range(40)])
    things.insert_one({"_id": "last", "padding": "p" * 1_040_000})
    until(lambda: things.estimated_document_count() == 1, "all other documents to be evicted", timeout=120)
    assert things.distinct("_id") == ["last"]


@pytest.mark.parametrize("ordered", [True, False])
def test_split_insert_reports_each_error_once(things: Things, ordered: bool) -> None:
    things.database.create_collection("things", validator={"bad": {"$exists": False}})
    things.create_index(COMPOUND)
    documents = [heavy(n, 3) for n in range(10)]
    documents[5] = heavy(0, 3)
    documents[7]["bad"] = True
    documents[8] = heavy(8, 200)
    with pytest.raises(BulkWriteError) as failure:
        things.insert_many(documents, ordered=ordered)
    errors = [(error["index"], error["code"]) for error in failure.value.details["writeErrors"]]
    assert errors == [(5, 11000), (7, 121), (8, TOO_LARGE)][: 1 if ordered else 3]
    assert failure.value.details["nInserted"] == things.count_documents({}) == (5 if ordered else 7)


def test_limit_covers_whole_transaction(things: Things) -> None:
    things.create_index(COMPOUND)
    with things.database.client.start_session() as session:
        session.with_transaction(
            lambda _: things.insert_many([heavy(n) for n in range(3)], session=session)
        )
        things.insert_many([heavy(n) for n in range(3, 20)])
        for write in (
            lambda: things.insert_many([heavy(n) for n in range(100, 200)], session=session),
            lambda: things.delete_many({}, session=session),
        ):
            session.start_transaction()
            assert_too_large(write)
            session.abort_transaction()
    assert things.count_documents({}) == 20


def test_index_in_transaction_counts_deleted_document(things: Things) -> None:
    with things.database.client.start_session() as session:
        session.start_transaction()
        things.insert_one(heavy(1, 200), session=session)
        things.delete_one({}, session=session)
        assert_too_large(lambda: things.create_index(COMPOUND, session=session))
        session.abort_transaction()


def test_documents_written_during_index_builds_stay_deletable(things: Things) -> None:
    with ThreadPoolExecutor() as pool:
        things.insert_many([{"_id": n} for n in range(1, 2_000)])
        for _ in range(5):
            build = pool.submit(things.create_index, COMPOUND)
            insert = pool.submit(things.insert_one, heavy(0, 200))
            failures = [task.exception() for task in (build, insert) if task.exception()]
            assert [failure.code for failure in failures] == [TOO_LARGE]
            things.delete_one({"_id": 0})
            things.drop_indexes()


def test_key_generation_obeys_max_time_ms(things: Things) -> None:
    things.create_index([("v.0.a", 1), ("v.b", 1)])
    document = {"v": [{"a": [0] * 3_000}, *[{}] * 3_000]}
    with pytest.raises(OperationFailure) as failure:
        things.database.command("insert", "things", documents=[document], maxTimeMS=20)
    assert failure.value.code == 50


def comb(teeth: int) -> dict[str, Any]:
    ring = [[n / teeth, 1 + n % 2 * 10] for n in range(teeth)]
    return {"type": "Polygon", "coordinates": [[*ring, [1, 0], [0, 0], ring[0]]]}


def star(points: int) -> dict[str, Any]:
    ring = [[n / points, 0] if n % 2 else [1 - n / points, 10] for n in range(points)]
    return {"type": "Polygon", "coordinates": [[*ring, ring[0]]]}


LINEAR: dict[str, tuple[Any, dict[str, Any], Callable[[int], dict[str, Any]]]] = {
    "long word": ([("v", "text")], {}, lambda n: {"v": "y" * (10 * n)}),
    "combining marks": ([("v", "text")], {}, lambda n: {"v": "a" + "\u0323\u0591\u0301" * n}),
    "collated marks": ("v", {"collation": {"locale": "vi"}}, lambda n: {"v": "a" + "\u0301\u0323" * n}),
    "unique array": ("v", {"unique": True}, lambda n: {"v": list(range(n // 2))}),
    "repeated elements": (COMPOUND, {}, lambda n: {"title": "t" * (100 * n), "tags": [0] * n}),
    "ignorable characters": (
        COMPOUND,
        {"collation": {"locale": "en"}},
        lambda n: {"title": "\x01" * (10 * n), "tags": list(range(n))},
    ),
    "positional path": (
        [("v.0.a", 1), ("v.b", 1)],
        {},
        lambda n: {"v": [{"a": [0] * n}, *[{}] * n]},
    ),
    "comb polygon": ([("v", "2dsphere")], {}, lambda n: {"v": comb(n // 5)}),
    "star polygon": ([("v", "2dsphere")], {}, lambda n: {"v": star(n // 8)}),
}


@pytest.mark.parametrize("case", LINEAR)
def test_key_generation_is_not_quadratic(own: Server, things: Things, case: str) -> None:
    key, options, make = LINEAR[case]
    things.create_index(key, **options)

    def cost(document: dict[str, Any]) -> float:
        before = own.cpu_seconds()
        try:
            things.insert_one(document)
        except OperationFailure as error:
            assert error.code in (TOO_LARGE, 16755)
        things.update_many({}, {"$set": {"changed": True}})
        assert things.database.command("validate", "things")["valid"]
        things.delete_many({})
        return own.cpu_seconds() - before

    small, large = cost(make(10_000)), cost(make(80_000))
    # Linear growth is 8 times and quadratic growth 64 times.
    assert large < 24 * max(small, 0.05), (small, large)


def test_time_series_backfill_is_merged_in_the_background(own: Server, things: Things) -> None:
    sensors = 300
    things.database.create_collection("things", timeseries={"timeField": "at", "metaField": "sensor"})

    def measurement(sensor: int, second: int, size: int) -> dict[str, Any]:
        at = OLD + datetime.timedelta(seconds=second)
        return {"sensor": sensor, "at": at, "level": 1, "noise": os.urandom(size)}

    def examined() -> int:
        return int(things.find({"level": 2}).explain()["executionStats"]["totalDocsExamined"])

    for sensor in range(sensors):
        things.insert_many(measurement(sensor, 2 * n, 15_000) for n in range(16))
    loaded = own.cpu_seconds()

    things.insert_many(measurement(sensor, 15, 0) for sensor in range(sensors))

    assert own.cpu_seconds() - loaded < loaded / 4
    assert things.count_documents({"noise": b""}) == sensors
    eventually(lambda: examined() < 4 * sensors, "scans to skip column blocks again")
