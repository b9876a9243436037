"""Expensive definitions, documents and queries affect neither the process nor other databases."""

import os
import random
import re
import string
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from bson.binary import Binary, BinaryVectorDtype
from pymongo import ReplaceOne
from pymongo.collection import Collection
from pymongo.database import Database
from pymongo.errors import ExecutionTimeout, OperationFailure

from harness.disks import fill_disk, is_out_of_disk_space, small_disk
from harness.programs import http, reserve_port
from harness.server import TEST_COMMANDS, Client, Server
from harness.waiting import TIMEOUT, eventually

INDEX_FAILED, MERGE_FAILED, DISK_FULL = 7500001, 7500003, 7100010
DYNAMIC = {"mappings": {"dynamic": True}}
TEA = {"$search": {"text": {"query": "tea", "path": "t"}}}

QUADRATIC_FILTER = {"type": "regex", "pattern": ".*b|a", "replacement": "a", "matches": "all"}
SLOW_STRING = {"type": "string", "analyzer": "slow"}
SLOW_ANALYZERS = {
    "analyzers": [{"name": "slow", "tokenizer": {"type": "keyword"}, "tokenFilters": [QUADRATIC_FILTER] * 16}],
    "mappings": {"fields": {"t": {**SLOW_STRING, "multi": {f"m{n}": SLOW_STRING for n in range(64)}}}},
}
ALL_GRAMS = {
    "type": "autocomplete",
    "analyzer": "lucene.keyword",
    "tokenization": "nGram",
    "minGrams": 1,
    "maxGrams": 255,
}
LONG_GRAMS = {"mappings": {"fields": {"t": ALL_GRAMS | {"minGrams": 8, "maxGrams": 15}}}}
REPEATED_GRAMS = {"mappings": {"fields": {"t": ALL_GRAMS, "n": {"type": "number"}}}}


@pytest.fixture
def metrics_port() -> int:
    return reserve_port()


@pytest.fixture
def server(metrics_port: int) -> Iterator[Server]:
    """A server with 512 MB, which allows 64 MB for an index and 128 MB for all of them."""
    with Server("--memoryLimitGB=0.5", f"--httpPort={metrics_port}", *TEST_COMMANDS) as started:
        yield started
        assert process_status(started, "VmHWM") < 512 << 10
        assert not [line for line in started.lines if "panicked" in line]


@pytest.fixture
def client(server: Server) -> Iterator[Client]:
    with server.client(maxPoolSize=None, socketTimeoutMS=TIMEOUT * 1000) as connected:
        yield connected


def process_status(server: Server, name: str) -> int:
    return int(re.search(rf"{name}:\s*(\d+)", Path(f"/proc/{server.pid}/status").read_text())[1])


def metric(port: int, name: str) -> int:
    return int(
        re.search(rf"^quire_search_{name} (\d+)", http(f"http://127.0.0.1:{port}/metrics").decode(), re.MULTILINE)[1]
    )


def deep_paths(count: int) -> dict:
    """A definition that needs about 30 kB of memory for each path."""
    return {"mappings": {"fields": {f"f{n}" + ".a" * 48: {"type": "date"} for n in range(count)}}}


def indexed(collection: Collection, definition: dict) -> Collection:
    collection.insert_one({"t": "tea"})
    collection.create_search_index({"definition": definition})
    return collection


def random_texts(count: int) -> list[dict]:
    """Documents that each take about 100 kB in an index with `LONG_GRAMS`."""
    letters = random.Random(count)
    return [{"t": "".join(letters.choices(string.ascii_lowercase, k=1000))} for _ in range(count)]


def indexed_count(collection: Collection) -> int:
    return len(list(collection.aggregate([{"$search": {"exists": {"path": "t"}}}])))


def statuses(collection: Collection) -> set[str]:
    return {index["status"] for index in collection.list_search_indexes()}


def detail_of(collection: Collection) -> dict:
    return next(collection.list_search_indexes())["statusDetail"][0]


def failure_of(collection: Collection) -> str:
    eventually(lambda: statuses(collection) == {"FAILED"}, "the index to fail")
    return next(collection.list_search_indexes())["message"]


def assert_search_works(database: Database) -> None:
    collection = indexed(database.c, DYNAMIC)
    collection.insert_many({"t": "tea"} for _ in range(100))
    assert len(list(collection.aggregate([TEA]))) == collection.count_documents({})


def test_small_limit_still_indexes_many_documents_in_each_step(client: Client) -> None:
    client.db.c.insert_many({"t": f"tea word{n}"} for n in range(10_000))
    assert_search_works(client.db)

    tasks = client.admin.command("serverStatus")["backgroundTasks"]
    assert 0 < sum(task["successes"] for name, task in tasks.items() if name.startswith("search")) < 3000


def test_index_over_its_limit_fails_and_can_be_updated_or_dropped(
    server: Server, client: Client, metrics_port: int
) -> None:
    collection = indexed(client.hostile.c, deep_paths(2500))
    assert "the index needs more than 64 MB" in failure_of(collection)
    assert "64 MB" in server.wait_for_log(INDEX_FAILED)["attr"]["error"]
    assert metric(metrics_port, "failed_indexes") == 1
    with pytest.raises(OperationFailure, match="64 MB"):
        collection.aggregate([TEA])

    collection.update_search_index("default", DYNAMIC)
    assert len(list(collection.aggregate([TEA]))) == 1

    # If an update fails, the previous version keeps serving.
    collection.update_search_index("default", deep_paths(2500))
    assert failure_of(collection)
    assert len(list(collection.aggregate([TEA]))) == 1

    collection.drop_search_index("default")
    eventually(lambda: metric(metrics_port, "failed_indexes") == 0, "the index to be removed")
    eventually(lambda: metric(metrics_port, "memory_bytes") < 4 << 20, "its memory to be freed")


@pytest.mark.parametrize(("documents", "terms"), [(1, 5000), (25, 200)])
def test_long_terms_with_a_common_suffix_cause_no_stall(documents: int, terms: int) -> None:
    expansion = {"type": "mapping", "mappings": {"_": "a" * 4000}}
    analyzer = {"name": "long", "charFilters": [expansion], "tokenizer": {"type": "keyword"}}
    definition = {"analyzers": [analyzer], "mappings": {"fields": {"t": {"type": "string", "analyzer": "long"}}}}

    # The default memory limit allows the largest steps. The server's teardown fails after a stall.
    with Server() as server, server.client() as client:
        collection = client.db.c
        collection.insert_many({"t": [f"{n:02x}{term:04x}__" for term in range(terms)]} for n in range(documents))
        collection.create_search_index({"definition": definition})
        assert indexed_count(collection) == documents


def test_omitted_long_terms_do_not_displace_short_ones(client: Client) -> None:
    def matches(path: str, value: object) -> int:
        return len(list(collection.aggregate([{"$search": {"equals": {"path": path, "value": value}}}])))

    collection = client.db.c
    values = [f"{n:06}".ljust(8000, "u") for n in range(2090)]
    collection.insert_one({"long": values, "n": 1})
    collection.create_search_index({"definition": {"mappings": {"dynamic": True, "fields": {"long": {"type": "token"}}}}})

    assert [matches("long", values[100]), matches("long", values[-1]), matches("n", 1)] == [1, 0, 1]
    assert "partly indexed" in next(collection.list_search_indexes())["message"]

    collection.insert_many([{"p" * 4000: list(range(4200)), "n": 2}, {"p" * 4000: "w " * 13_000, "t": "tea"}])
    assert [matches("n", 2), len(list(collection.aggregate([TEA])))] == [1, 1]


def test_small_index_is_updated_while_many_databases_use_their_share(client: Client) -> None:
    small = indexed(client.small.c, DYNAMIC)
    hostile = [client[f"hostile{n}"].create_collection("c") for n in range(26)]
    for collection in hostile:
        collection.create_search_index({"definition": deep_paths(200)})
    eventually(lambda: any(statuses(collection) == {"FAILED"} for collection in hostile), "the memory to be used up")

    for count in range(2, 20):
        small.insert_one({"t": "tea"})
        assert len(list(small.aggregate([TEA]))) == count


def occupy_merge_workers(client: Client) -> None:
    """Starts two databases' graph builds, which take minutes."""
    numbers = random.Random(1)
    vectors = [Binary.from_vector([numbers.randrange(-99, 99) for _ in range(512)], BinaryVectorDtype.INT8) for _ in range(12_000)]
    field = {"type": "vector", "path": "v", "numDimensions": 512, "similarity": "euclidean"}
    slow_graph = {"fields": [field | {"hnswOptions": {"maxEdges": 64, "numEdgeCandidates": 3200}}]}
    for collection in (client.first.c, client.second.c):
        collection.insert_many({"v": vector} for vector in vectors)
        collection.create_search_index({"type": "vectorSearch", "definition": slow_graph})


def test_segments_do_not_accumulate_while_other_databases_build_graphs(client: Client) -> None:
    occupy_merge_workers(client)

    # Each round adds a segment of 0.4 MB.
    collection = indexed(client.db.c, LONG_GRAMS)
    texts = random_texts(4 * 60)
    for start in range(0, len(texts), 4):
        collection.insert_many(texts[start : start + 4])
        assert indexed_count(collection) == 1 + start + 4
    assert detail_of(collection)["segments"] < 50


def test_index_that_does_not_fit_on_the_disk_stops_neither_writes_nor_other_indexes(tmp_path: Path) -> None:
    with small_disk(tmp_path) as directory, Server("--memoryLimitGB=0.5", directory=directory) as server, server.client() as client:
        hostile, small = client.hostile.c, client.small.c
        hostile.insert_many(random_texts(1000))
        small.insert_many(random_texts(10))
        small.create_search_index({"definition": LONG_GRAMS})
        client.admin.command("fsync")

        # Search must leave 80 MiB.
        fill_disk(tmp_path / "ballast", 88 << 20)
        hostile.create_search_index({"definition": LONG_GRAMS})
        assert "add disk space" in failure_of(hostile)

        fill_disk(tmp_path / "more ballast", 70 << 20)
        small.insert_many(random_texts(20))
        assert indexed_count(small) == 30
        assert not is_out_of_disk_space(client)

        server.kill()
        server.start()
        assert indexed_count(small) == 30
        assert "add disk space" in failure_of(hostile)
        assert not [line for line in server.lines if f'"id":{DISK_FULL},' in line]

        (tmp_path / "ballast").unlink()
        eventually(lambda: statuses(hostile) == {"READY"}, "the next attempt to build the index")


def test_segment_is_written_once_the_disk_has_room(tmp_path: Path) -> None:
    with small_disk(tmp_path) as directory, Server(directory=directory) as server, server.client() as client:
        collection = client.db.c
        collection.insert_many(random_texts(5))
        fill_disk(tmp_path / "ballast", 70 << 20)
        collection.create_search_index({"definition": LONG_GRAMS})
        assert indexed_count(collection) == 5
        assert not server.data_files("search/*/*.segment")

        (tmp_path / "ballast").unlink()
        eventually(lambda: server.data_files("search/*/*.segment"), "the segment's file")
        assert indexed_count(collection) == 5


def assert_updates_do_not_accumulate(collection: Collection) -> None:
    collection.insert_many(text | {"_id": n} for n, text in enumerate(random_texts(45)))
    collection.create_search_index({"definition": LONG_GRAMS})
    assert indexed_count(collection) == 45
    built_bytes = detail_of(collection)["indexBytes"]

    # Each round leaves a segment of five documents, of which only one stays live.
    texts = iter(random_texts(150))
    for kept in range(4, 34):
        collection.bulk_write([ReplaceOne({"_id": n}, next(texts)) for n in (0, 1, 2, 3, kept)])
        assert indexed_count(collection) == 45

    assert detail_of(collection)["indexBytes"] < 2.5 * built_bytes


def test_updates_do_not_accumulate_in_memory_on_a_short_disk(tmp_path: Path) -> None:
    with small_disk(tmp_path) as directory, Server(directory=directory) as server, server.client() as client:
        fill_disk(tmp_path / "ballast", 70 << 20)
        assert_updates_do_not_accumulate(client.db.c)


def test_updates_do_not_accumulate_without_a_disk_while_other_databases_build_graphs() -> None:
    with Server("--storageEngine=inMemory") as server, server.client() as client:
        occupy_merge_workers(client)
        assert_updates_do_not_accumulate(client.db.c)


def test_merged_segments_in_memory_count_for_their_index() -> None:
    with Server("--storageEngine=inMemory") as server, server.client() as client:
        collection = client.db.c
        collection.insert_many(random_texts(5))
        collection.create_search_index({"definition": LONG_GRAMS})
        for count in range(6, 12):
            collection.insert_many(random_texts(count))
            indexed_count(collection)
        eventually(lambda: not detail_of(collection)["merging"], "the merges")

        detail = detail_of(collection)
        assert detail["segments"] < 7
        assert detail["memoryBytes"] >= detail["indexBytes"]


def test_merge_backs_off_if_a_file_cannot_be_created_despite_free_space(tmp_path: Path) -> None:
    with small_disk(tmp_path) as directory, Server(directory=directory) as server, server.client() as client:
        collection = indexed(client.db.c, LONG_GRAMS)
        inodes = os.statvfs(tmp_path)
        limit = f"remount,nr_inodes={inodes.f_files - inodes.f_ffree + 8}"
        subprocess.run(["mount", "-o", limit, tmp_path], check=True)
        for n in range(os.statvfs(tmp_path).f_ffree):
            (tmp_path / f"ballast{n}").touch()

        collection.insert_many(random_texts(10))
        assert indexed_count(collection) == 11
        assert "add disk space" in server.wait_for_log(MERGE_FAILED, TIMEOUT)["attr"]["error"]

        for ballast in tmp_path.glob("ballast*"):
            ballast.unlink()
        eventually(lambda: server.data_files("search/*/*.segment"), "the segment's file")


def test_index_can_be_dropped_on_a_full_disk(tmp_path: Path) -> None:
    with small_disk(tmp_path) as directory, Server(directory=directory) as server, server.client() as client:
        collection = indexed(client.db.c, DYNAMIC)
        client.admin.command("fsync")
        fill_disk(tmp_path / "ballast", 38 << 20)
        eventually(lambda: is_out_of_disk_space(client), "OutOfDiskSpace")

        with pytest.raises(OperationFailure, match="the disk is full"):
            collection.create_search_index({"name": "other", "definition": DYNAMIC})
        collection.drop_search_index("default")
        assert not statuses(collection)


def test_many_large_indexes_spare_small_ones_and_allow_a_restart(server: Server, client: Client) -> None:
    assert_search_works(client.before)
    hostile = [client[f"hostile{n}"].create_collection("c") for n in range(3)]
    for collection in hostile:
        indexes = [{"name": f"i{n}", "definition": deep_paths(1000)} for n in range(6)]
        collection.database.command("createSearchIndexes", "c", indexes=indexes)

    for is_restarted in (False, True):
        if is_restarted:
            server.kill()
            server.start()
        eventually(lambda: all("BUILDING" not in statuses(collection) for collection in hostile), "the builds")
        assert all("FAILED" in statuses(collection) for collection in hostile)
        assert_search_works(client.before)
        assert_search_works(client.after)
        assert process_status(server, "VmHWM") < 512 << 10


def test_definitions_of_a_database_are_limited(client: Client) -> None:
    padded = {**DYNAMIC, "storedSource": {"include": ["a" * 1_000_000]}}
    for n in range(8):
        indexed(client.hostile[f"c{n}"], padded)
    with pytest.raises(OperationFailure, match="a database can have at most"):
        indexed(client.hostile.last, padded)
    indexed(client.other.c, padded)


def test_synonyms_count_for_their_index(client: Client) -> None:
    expansion = {"type": "mapping", "mappings": {"a": "b" * 2000}}
    definition = {
        **DYNAMIC,
        "analyzers": [{"name": "long", "tokenizer": {"type": "keyword"}, "charFilters": [expansion]}],
        "synonyms": [{"name": "s", "analyzer": "long", "source": {"collection": "words"}}],
    }
    collection = indexed(client.hostile.c, definition)
    client.hostile.words.insert_many({"mappingType": "equivalent", "synonyms": ["a" * 15] * 1000} for _ in range(100))
    with pytest.raises(OperationFailure, match="64 MB"):
        collection.aggregate([{"$search": {"text": {"query": "a", "path": "t", "synonyms": "s"}}}])

    client.hostile.words.drop()
    eventually(lambda: statuses(collection) == {"READY"}, "a retry")


def test_terms_of_one_document_count_for_their_index(client: Client) -> None:
    collection = indexed(client.hostile.c, DYNAMIC)
    collection.insert_one({"t": " ".join(map(str, range(1_000_000)))})
    assert "64 MB" in failure_of(collection)


def test_disabled_search_derives_nothing(server: Server, client: Client, metrics_port: int) -> None:
    collection = indexed(client.shop.c, deep_paths(500))
    eventually(lambda: metric(metrics_port, "memory_bytes") > 8 << 20, "the build")
    client.admin.command("setParameter", quireSearchEnabled=False)
    eventually(lambda: metric(metrics_port, "memory_bytes") < 1 << 20, "the index to be closed")

    server.stop()
    server.start("--setParameter", "quireSearchEnabled=false")
    eventually(lambda: task_status(client, "search-maintenance")["successes"] > 2, "maintenance")
    assert metric(metrics_port, "indexes") == metric(metrics_port, "memory_bytes") == 0

    client.admin.command("setParameter", quireSearchEnabled=True)
    eventually(lambda: statuses(collection) == {"READY"}, "the build")


def task_status(client: Client, name: str) -> dict:
    return client.admin.command("serverStatus")["backgroundTasks"][name]


@pytest.mark.parametrize(
    ("definition", "text"), [(SLOW_ANALYZERS, "a" * 4000), (REPEATED_GRAMS, "a" * 32000)], ids=["regex", "grams"]
)
def test_expensive_documents_delay_only_their_database(
    server: Server, client: Client, definition: dict, text: str
) -> None:
    hostile = [indexed(client.hostile[f"c{n}"], definition) for n in range(5)]
    for collection in hostile:
        collection.insert_many({"t": [text] * 2} for _ in range(60))
        with pytest.raises(ExecutionTimeout):
            collection.aggregate([TEA], maxTimeMS=50)

    assert_search_works(client.other)
    assert server.stop() == 0
    assert not [line for line in server.lines if "still running" in line]
    server.start()
    assert_search_works(client.other)

    client.drop_database("hostile")
    assert_search_works(client.hostile)


def test_work_for_one_document_is_limited_and_reported(client: Client) -> None:
    collection = indexed(client.hostile.c, REPEATED_GRAMS)
    collection.insert_one({"t": ["a" * 32000] * 480, "n": 1})
    assert next(collection.aggregate([{"$search": {"equals": {"path": "n", "value": 1}}}, {"$count": "n"}])) == {"n": 1}
    assert "partly indexed: 1" in next(collection.list_search_indexes())["message"]


def test_partly_indexed_documents_are_counted_across_changes_and_restarts(server: Server, client: Client) -> None:
    collection = indexed(client.hostile.c, {"mappings": {"dynamic": True, "fields": {"parts": {"type": "embeddedDocuments", "dynamic": True}}}})
    collection.insert_many([{"_id": "large", "parts": [{"n": number} for number in range(400_000)]}, {"n": 1}])

    def message() -> str:
        # A search waits until the index has caught up.
        assert next(collection.aggregate([{"$search": {"equals": {"path": "n", "value": 1}}}, {"$count": "n"}])) == {"n": 1}
        return next(collection.list_search_indexes()).get("message", "")

    assert message().endswith("partly indexed: 1")
    collection.update_one({"_id": "large"}, {"$pop": {"parts": 1}})
    assert message().endswith("partly indexed: 1")

    assert server.stop() == 0
    server.start()
    assert message().endswith("partly indexed: 1")
    collection.update_one({"_id": "large"}, {"$set": {"parts": []}})
    assert message() == ""


def test_waiting_searches_hold_no_thread(server: Server, client: Client) -> None:
    shop = client.shop
    indexed(shop.c, DYNAMIC)
    shop.one.insert_one({"t": "tea"})
    shop.create_collection("view", viewOn="c", pipeline=[TEA])
    joined = [{"$lookup": {"from": "view", "localField": "t", "foreignField": "t", "as": "a"}}, {"$unwind": "$a"}]
    graph = {"from": "view", "startWith": "$t", "connectFromField": "x", "connectToField": "t", "as": "a"}
    searches = [
        lambda: shop.c.aggregate([TEA, {"$match": {"$expr": {"$eq": ["$$SEARCH_META.count.lowerBound", 2]}}}]),
        lambda: shop.c.aggregate([TEA], batchSize=0),
        lambda: shop.c.aggregate([{"$rankFusion": {"input": {"pipelines": {"a": [TEA]}}}}]),
        lambda: shop.view.find(),
        lambda: shop.view.distinct("_id"),
        lambda: shop.one.aggregate(joined),
        lambda: shop.one.aggregate([{"$lookup": {"from": "c", "as": "a", "pipeline": [TEA]}}, {"$unwind": "$a"}]),
        lambda: shop.one.aggregate([{"$graphLookup": graph}, {"$unwind": "$a"}]),
        lambda: shop.one.aggregate([{"$facet": {"f": joined}}, {"$unwind": "$f"}]),
        lambda: shop.one.aggregate([{"$unionWith": {"coll": "c", "pipeline": [TEA]}}, {"$skip": 1}]),
    ] * 30

    def waiting() -> int:
        return len(client.admin.command("currentOp", active=True, ns={"$regex": "^shop"})["inprog"])

    # Stop the indexing of writes, so that every search must wait.
    assert len(list(shop.view.find())) == 1
    client.admin.command(
        "configureFailPoint", "quireTask", mode="alwaysOn", data={"task": "search-updates", "action": "fail"}
    )
    shop.c.insert_one({"t": "tea"})
    threads = process_status(server, "Threads")
    with ThreadPoolExecutor(len(searches)) as pool:
        results = [pool.submit(lambda search: list(search()), search) for search in searches]
        try:
            eventually(
                lambda: waiting() == len(searches) or any(result.done() for result in results), "the searches to wait"
            )
            assert [result.result() for result in results if result.done()] == []
            assert process_status(server, "Threads") < threads + 100
            client.other.c.insert_many({"n": n} for n in range(5000))
        finally:
            client.admin.command("configureFailPoint", "quireTask", mode="off")
        assert {len(result.result()) for result in results} == {2}
