"""Each kind of long-lived state keeps one allocation in each of jemalloc's slabs, and so pins many times its size."""

import math
import random
import time
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from itertools import count, product

import pytest
from observers import LIMIT, MIB, TOLERATED_MIB, Bystander, memory_mib, status_mib
from operands import Document
from pymongo import WriteConcern
from pymongo.command_cursor import CommandCursor
from pymongo.database import Database
from pymongo.errors import OperationFailure, PyMongoError
from test_retained_memory import evictions, excluding

from harness.fail_points import configure
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually

pytestmark = pytest.mark.tier2

# Size classes with many slots in a slab. A free slot can only be reused within its class.
SIZES = [448, 320, 224, 160, 112, 80, 896, 192, 96, 48, 640, 384, 64, 128, 256, 768, 1280, 1792]

# The length and the terminator of a BSON string.
STRING_OVERHEAD = 5

SPARSE_BYTES = 8_000_000


def slots(size: int) -> int:
    return 4096 // math.gcd(4096, size)


@pytest.fixture
def server() -> Iterator[Server]:
    with Server(*LIMIT, *TEST_COMMANDS, "--setParameter", "ttlMonitorSleepSecs=1") as server:
        yield server
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.fixture
def db(server: Server) -> Iterator[Database]:
    """Afterwards, checks that another database has kept its cursor, and is served."""
    with server.client() as hostile, server.client(retryReads=False, retryWrites=False) as other:
        hostile.hostile.items.insert_many({} for _ in range(9))
        bystander = Bystander(other.bystander)
        cursor = bystander.items.find(batch_size=2)
        next(cursor)

        yield hostile.hostile

        bystander.work()
        assert len(list(cursor)) == Bystander.DOCUMENTS - 1


def open_cursor(db: Database, size: int, numbers: list[int]) -> int:
    """Allocates `size` bytes for each number. The cursor keeps the distinct ones."""
    return db.command(excluding([str(number).zfill(size - STRING_OVERHEAD) for number in numbers]))["cursor"]["id"]


def test_cursors_are_evicted(server: Server, db: Database) -> None:
    for size in SIZES * 6:
        with suppress(PyMongoError):
            open_cursor(db, size, [0 if number % slots(size) else number for number in range(15_000_000 // (size + 9))])
        if evictions(server):
            break

    assert evictions(server)
    eventually(lambda: status_mib(server.pid, "RssAnon") < 250, "the memory is free")


def test_cursors_cannot_scatter_the_catalog(server: Server, db: Database) -> None:
    def fragment(size: int) -> None:
        # Cursors fill the slabs. Those that have one slot in each are then replaced by the paths of wildcard indexes.
        count = 8_000_000 // size
        slabs = count // slots(size)
        fillers, placeholders = [], []
        for _ in range(6):
            fillers.append(open_cursor(db, size, [number if number % slots(size) else 0 for number in range(count)]))
            placeholders.append(open_cursor(db, size, list(range(slabs))))
        db.command("killCursors", "items", cursors=placeholders)

        projection = {"p" * (size - 3): {f"{number:02}": 1 for number in range(100)}}
        for number in range(slabs * len(fillers) // 100):
            db[f"c{size}_{number}"].create_index("$**", wildcardProjection=projection)
        db.command("killCursors", "items", cursors=fillers)

    for size in SIZES[:7]:
        fragment(size)
    eventually(lambda: status_mib(server.pid, "RssAnon") < 100, "the memory of the cursors is free")


def open_sparse_cursor(db: Database, size: int) -> int:
    """The cursor leaves one free slot in each of its slabs."""
    return open_cursor(db, size, [number if number % slots(size) else 0 for number in range(SPARSE_BYTES // size)])


def scatter_log_entries(db: Database) -> None:
    """Writes log entries that take the free slots of cursors."""
    entry_overhead = 140
    log = db.create_collection("log").with_options(write_concern=WriteConcern(w=0))
    ids = count()

    for size in [448, 320, 896, 640, 1792, 1280]:
        fillers = []
        for _ in range(12):
            fillers.append(open_sparse_cursor(db, size))
            for _ in range(SPARSE_BYTES // size // slots(size)):
                log.insert_one({"_id": next(ids), "t": "x" * (size - entry_overhead)})
        db.command("killCursors", "items", cursors=fillers)


def test_cached_log_entries_pin_little(server: Server, db: Database) -> None:
    scatter_log_entries(db)
    eventually(lambda: status_mib(server.pid, "RssAnon") < 120, "the memory of the cursors is free")


def assert_freed_in_a_shortage(server: Server, db: Database) -> None:
    """Leaks memory that takes the server above 80 % of its limit only together with the pinned memory."""
    configure(db.client, "quireTask", {"times": 5}, {"task": "ttl", "leakBytes": 56 * MIB})
    db.client.admin.command("waitForFailPoint", "quireTask", timesEntered=5, maxTimeMS=60_000)

    # The fail point counts an entry before it allocates.
    time.sleep(1)
    eventually(lambda: status_mib(server.pid, "VmRSS") < 410, "the pinned memory is free")
    assert not evictions(server)


def test_cache_of_change_streams_is_cleared_in_a_shortage(server: Server, db: Database) -> None:
    with db.client.other.items.watch() as stream:
        scatter_log_entries(db)
        assert_freed_in_a_shortage(server, db)
        assert stream.try_next() is None


def scatter_time_series_blocks(db: Database, size: int, series_per_cursor: int) -> None:
    """Reads blocks whose decoded columns take the free slots of cursors."""
    cursors = 14
    start = datetime(2026, 1, 1, tzinfo=UTC)
    times = [start + timedelta(seconds=second) for second in range(size // 24)]
    readings = db.create_collection(f"readings{size}", timeseries={"timeField": "t", "metaField": "m"})
    readings.insert_many({"_id": 0, "t": moment, "m": series} for series in range(cursors * series_per_cursor) for moment in times)

    fillers, series = [], count()
    for _ in range(cursors):
        fillers.append(open_sparse_cursor(db, size))
        for _ in range(series_per_cursor):
            assert len(readings.find({"m": next(series)}).to_list()) == len(times)
    db.command("killCursors", "items", cursors=fillers)


def test_cache_of_time_series_blocks_is_cleared_in_a_shortage(server: Server, db: Database) -> None:
    scatter_time_series_blocks(db, size=896, series_per_cursor=111)
    scatter_time_series_blocks(db, size=448, series_per_cursor=198)
    assert_freed_in_a_shortage(server, db)


def wildcard(name: str, size: int, paths: int) -> Document:
    projection = {name.ljust(size - 4, "p"): {f"{number:03}": 1 for number in range(paths)}}
    return {"name": name, "key": {"$**": 1}, "wildcardProjection": projection}


def fill_catalog(db: Database, size: int) -> list[Document]:
    """Creates pairs of indexes whose paths fill a slab. Returns the commands that leave one path in each."""
    pairs = [(wildcard(f"kept{number}", size, 1), wildcard(f"dropped{number}", size, slots(size) - 1)) for number in range(30)]
    drops = []
    try:
        while True:
            name = f"c{size}_{len(drops)}"
            db.command("createIndexes", name, indexes=[index for pair in pairs for index in pair])
            drops.append({"dropIndexes": name, "index": [dropped["name"] for _, dropped in pairs]})
    except OperationFailure as error:
        if "would exceed" not in str(error):
            raise
    return drops


def test_catalog_that_fragments_itself_stops_growing(db: Database) -> None:
    # The server's estimate rests on a few samples. One database can pin only twice the threshold, which it may miss.
    databases = [db.client[f"hostile{number}"] for number in range(3)]
    for database in databases:
        database.create_collection("validated", validator={"$comment": "x" * 1000})

    with pytest.raises(OperationFailure, match="fragmented memory"):
        for size, database in product(SIZES, databases):
            try:
                for drop in fill_catalog(database, size):
                    database.command(drop)
            except OperationFailure as error:
                assert "fragmented memory" in str(error)
                # A change that enlarges nothing must be refused too, unless the estimate has just fallen.
                database.command("collMod", "validated", validator={})

            # The server measures periodically.
            time.sleep(1)

    db.client.other.create_collection("items")
    database.command("dropDatabase")
    database.create_collection("large", validator={"$comment": "x" * 1_000_000})


def sparse_synonyms(size: int) -> Iterator[Document]:
    """Returns mappings for an analyser of n-grams with this size. The index frees their duplicate inputs."""

    def duplicates(tokens: int) -> list[str]:
        # A phrase may have 32 tokens.
        return ["b" * (size + min(32, tokens - first) - 1) for first in range(0, tokens, 32)]

    padding = duplicates(slots(size) - 1)
    slabs = 0
    for _ in range(4):
        # Fill the free slots of the earlier slabs first. A mapping may have 1,024 inputs.
        inputs = duplicates(slabs * (slots(size) - 1))
        while len(inputs) + len(padding) < 1024:
            inputs += [str(slabs).zfill(size), *padding]
            slabs += 1
        yield {"mappingType": "explicit", "input": inputs, "synonyms": ["a" * size]}


def test_search_indexes_fail(db: Database) -> None:
    sizes = [1792, 3584, 2560, 1280, 1536, 896, 768, 640, 448, 384, 512, 320, 256, 224, 192, 160]
    for size in sizes:
        db[f"words{size}"].insert_many(sparse_synonyms(size))

    for number, size in enumerate(sizes * 3):
        definition = {
            "mappings": {"dynamic": False},
            "analyzers": [{"name": "grams", "tokenizer": {"type": "nGram", "minGram": size, "maxGram": size}}],
            "synonyms": [{"name": "s", "analyzer": "grams", "source": {"collection": f"words{size}"}}],
        }
        db.items.create_search_index({"name": f"index{number}", "definition": definition})

    def statuses() -> set[str]:
        return {index["status"] for index in db.items.list_search_indexes()}

    eventually(lambda: statuses() == {"READY", "FAILED"}, "all indexes have been attempted")


def test_cursors_of_dropped_indexes_give_way_to_another_database(db: Database) -> None:
    size = 2048
    letters = random.Random(1)
    definition = {
        "mappings": {"dynamic": True},
        "analyzers": [{"name": "grams", "tokenizer": {"type": "nGram", "minGram": size, "maxGram": size}}],
        "synonyms": [{"name": "s", "analyzer": "grams", "source": {"collection": "words"}}],
    }

    def search_new_index(database: Database) -> CommandCursor:
        """The index takes about 40 MiB, of 128 MiB for all."""
        database.texts.insert_many({"text": "a"} for _ in range(3000))
        for _ in range(30):
            inputs = [letters.randbytes(size).hex()[: size + 31] for _ in range(20)]
            database.words.insert_one({"mappingType": "explicit", "input": inputs, "synonyms": ["a" * size]})
        database.texts.create_search_index({"definition": definition})
        return database.texts.aggregate([{"$search": {"text": {"path": "text", "query": "a"}}}], batchSize=1)

    cursors = []
    for number in range(4):
        database = db.client[f"hostile{number}"]
        cursors.append(search_new_index(database))
        database.texts.drop_search_index("default")

    with pytest.raises(OperationFailure, match="repeat the search"):
        for cursor in cursors[:-1]:
            list(cursor.batch_size(3000))
    assert len(list(cursors[-1].batch_size(3000))) == 3000
