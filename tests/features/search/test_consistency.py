"""Search results equal a scan: directly after a write, and after faults and catalog changes."""

import math
import os
import random
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from pymongo.collection import Collection
from pymongo.database import Database
from pymongo.errors import OperationFailure, PyMongoError
from pymongo.operations import SearchIndexModel

from harness.replica_set import ReplicaSet
from harness.server import Server
from harness.waiting import eventually

ROUNDS, FAULTS = (100_000, 60) if os.environ.get("QUIRE_LONG") else (2_000, 6)
WORDS = [f"w{n}" for n in range(8)]
DIMENSIONS = 16
VECTOR = {"type": "vector", "path": "v", "numDimensions": DIMENSIONS, "similarity": "euclidean"}
INDEXES = [
    SearchIndexModel({"mappings": {"fields": {"t": {"type": "string"}}}}),
    SearchIndexModel({"fields": [VECTOR]}, "vectors", "vectorSearch"),
]


def content(rng: random.Random) -> dict:
    unindexed = {"notes": WORDS[0], "image": [0.5] * DIMENSIONS}
    return unindexed | {"t": f"{rng.choice(WORDS)} {rng.randbytes(20).hex()}", "v": [rng.random() for _ in range(DIMENSIONS)]}


def populate(collection: Collection, count: int = 200) -> Collection:
    rng = random.Random(count)
    collection.insert_many({"_id": n, **content(rng)} for n in range(count))
    collection.create_search_indexes(INDEXES)
    return collection


def text(query: str) -> dict:
    return {"$search": {"text": {"path": "t", "query": query}}}


def nearest(vector: list[float], limit: int, **how: object) -> dict:
    return {"$vectorSearch": {"index": "vectors", "path": "v", "queryVector": vector, "limit": limit, **(how or {"exact": True})}}


def ids(collection: Collection, *stages: dict, **options: object) -> list:
    return [it["_id"] for it in collection.aggregate([*stages, {"$project": {"_id": 1}}], **options)]


def assert_equals_scan(collection: Collection) -> None:
    rows = list(collection.find())
    assert rows
    for word in WORDS:
        expected = sorted(it["_id"] for it in rows if it["t"].split()[0] == word)
        assert sorted(ids(collection, text(word))) == expected
        # Unlike results, counts include index entries whose document no longer exists.
        (meta,) = collection.aggregate([{"$searchMeta": text(word)["$search"]}])
        assert meta["count"]["lowerBound"] == len(expected)
    for query in (it["v"] for it in rows[:3]):
        distance = {it["_id"]: math.dist(it["v"], query) for it in rows}
        found = [distance[it] for it in ids(collection, nearest(query, 20))]
        assert found == pytest.approx(sorted(distance.values())[:20], abs=1e-5)


def write(collection: Collection, rng: random.Random) -> None:
    n = rng.randrange(6000)
    several = {"_id": {"$gte": n, "$lt": n + 5}}
    match rng.randrange(8):
        case 0:
            collection.delete_many(several)
        case 1:
            collection.update_many(several, {"$set": {"t": content(rng)["t"]}})
        case 2:
            collection.update_many(several, {"$inc": {"unindexed": 1}})
        case 3:
            with collection.database.client.start_session() as session, session.start_transaction():
                collection.update_one({"_id": n}, {"$set": content(rng)}, session=session)
                if rng.random() < 0.3:
                    session.abort_transaction()
        case _:
            collection.replace_one({"_id": n}, content(rng), upsert=True)


@pytest.mark.tier2
def test_first_query_after_a_write_finds_it(db: Database) -> None:
    collection, clients = populate(db.c), 4

    def run(client: int) -> None:
        rng = random.Random(client)
        for _ in range(ROUNDS // clients):
            n, new = rng.randrange(2000) * clients + client, content(rng)
            collection.replace_one({"_id": n}, new, upsert=True)
            for stage in rng.sample([text(new["t"].split()[1]), nearest(new["v"], 1, numCandidates=100)], 2):
                assert ids(collection, stage) == [n]

    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(run, range(clients)))
    assert_equals_scan(collection)


@pytest.mark.tier2
def test_every_member_equals_a_scan_after_faults() -> None:
    with ReplicaSet(auth=True).start(3) as cluster, cluster.client() as client:
        collection, rng, done = populate(client.shop.c, 6000), random.Random(1), threading.Event()

        def keep_writing() -> int:
            own, count = random.Random(2), 0
            while not done.is_set():
                with suppress(PyMongoError):
                    write(collection, own)
                    count += 1
            return count

        with ThreadPoolExecutor(1) as pool:
            writes = pool.submit(keep_writing)
            try:
                for n in range(FAULTS):
                    victim = cluster.primary() if n % 2 else rng.choice(cluster.members)
                    done.wait(rng.random())
                    victim.kill()
                    victim.start()
                    cluster.wait_until_healthy()
                cluster.add(cluster.server())
            finally:
                done.set()
        assert writes.result() > FAULTS
        eventually(lambda: client.shop.marks.insert_one({}), "a last write")
        for member in cluster.members:
            shop = cluster.direct(member).shop
            eventually(shop.marks.find_one, "replication")
            assert_equals_scan(shop.c)


def test_secondary_reads_its_sessions_writes() -> None:
    with ReplicaSet(auth=True).start(3) as cluster, cluster.client(readPreference="secondary") as client:
        collection = populate(client.shop.c)
        with client.start_session() as session:
            for n in range(200):
                collection.replace_one({"_id": n}, {"t": f"new{n}"}, session=session)
                assert ids(collection, text(f"new{n}"), session=session) == [n]


@pytest.mark.parametrize("flags", [[], ["--storageEngine", "inMemory"]], ids=["disk", "memory"])
def test_snapshots_forks_and_catalog_changes(flags: list[str]) -> None:
    with Server("--setParameter", "enableTestCommands=1", *flags) as server, server.client() as client:
        shop, rng = client.shop, random.Random(3)
        populate(shop.c, 3000)
        for change, name in [
            (lambda: client.admin.command("quireSnapshot", "clean"), "shop.c"),
            (lambda: client.admin.command("quireFork", "shop", to="fork"), "fork.c"),
            (lambda: client.admin.command("quireRestore", "clean"), "shop.c"),
            (lambda: client.admin.command("quireDropSnapshot", "clean"), "shop.c"),
            (lambda: shop.c.aggregate([{"$skip": 100}, {"$out": "c"}]), "shop.c"),
            (lambda: shop.c.rename("d"), "shop.d"),
            (lambda: client.admin.command("renameCollection", "shop.d", to="other.e"), "other.e"),
        ]:
            change()
            database, collection = name.split(".")
            assert_equals_scan(client[database][collection])
            for _ in range(50):
                write(client[database][collection], rng)
            assert_equals_scan(client[database][collection])


@pytest.mark.parametrize(
    "options", [{"capped": True, "size": 1 << 20, "max": 300}, {"clusteredIndex": {"key": {"_id": 1}, "unique": True}}]
)
def test_collection_types(db: Database, options: dict) -> None:
    collection, rng = populate(db.create_collection("c", **options)), random.Random(4)
    collection.insert_many({"_id": n, **content(rng)} for n in range(200, 400))
    assert_equals_scan(collection)


def test_first_query_after_a_change_of_synonyms_uses_it(db: Database) -> None:
    synonyms = [{"name": "s", "analyzer": "lucene.standard", "source": {"collection": "words"}}]
    db.c.insert_one({"_id": 1, "t": "tea"})
    db.c.create_search_index({"definition": {"mappings": {"dynamic": True}, "synonyms": synonyms}})
    search = {"$search": {"text": {"path": "t", "query": "chai", "synonyms": "s"}}}
    for remove in [lambda: db.words.delete_many({}), db.words.drop, lambda: db.words.rename("old")]:
        db.words.insert_one({"mappingType": "equivalent", "synonyms": ["chai", "tea"]})
        assert ids(db.c, search) == [1]
        remove()
        assert ids(db.c, search) == []

    db.words.insert_one({})
    assert ids(db.c, text("tea")) == [1]
    with pytest.raises(OperationFailure, match="Invalid synonym document"):
        ids(db.c, search)


def test_time_series_is_rejected(db: Database) -> None:
    with pytest.raises(OperationFailure, match="time series"):
        db.create_collection("c", timeseries={"timeField": "t"}).create_search_indexes(INDEXES)


def test_backup_and_restore(tmp_path: Path) -> None:
    backup, restored = tmp_path / "backup", tmp_path / "restored"
    with Server("--backupUrl", str(backup)) as server, server.client() as client:
        # The first base backup runs in the background, and no earlier time is restorable.
        client.admin.command("quireBackup")
        populate(client.shop.c)
        time = client.admin.command("ping")["operationTime"]
        client.shop.c.delete_many({"_id": {"$lt": 50}})
        client.admin.command("quireBackup")
        client.admin.command("quireRecover", "shop.c", at=time, **{"as": "shop.before"})
        assert_equals_scan(client.shop.before)
    subprocess.run([os.environ["QUIRE_BIN"], "restore", backup, "--dbpath", restored], check=True)
    with Server(directory=str(restored)) as server, server.client() as client:
        assert_equals_scan(client.shop.c)


def test_damaged_index_is_rebuilt_and_reported() -> None:
    with Server() as server, server.client() as client:
        assert_equals_scan(populate(client.shop.c, 20_000))
        eventually(lambda: server.data_files("search/*/*.segment"), "a segment file")
        server.stop()
        for path in server.data_files("search/*/*.segment"):
            data = bytearray(path.read_bytes())
            data[len(data) // 2] ^= 1
            path.write_bytes(data)
        server.start()
        assert_equals_scan(client.shop.c)
        server.wait_for_log(7500002)
        assert any("damaged" in it.get("message", "") for it in client.shop.c.list_search_indexes())
        client.shop.c.drop()
        eventually(lambda: not server.data_files("search/*/*.segment"), "the files to be removed")


@pytest.mark.tier2
def test_recall_after_replacing_every_vector(db: Database) -> None:
    count, rng = 12_000, random.Random(5)
    collection = populate(db.c, count)
    for first in range(0, count, 3000):
        collection.delete_many({"_id": {"$lt": first + 3000}})
        collection.insert_many({"_id": count + first + n, **content(rng)} for n in range(3000))
        ids(collection, nearest(content(rng)["v"], 1))
        eventually(lambda: not next(collection.list_search_indexes("vectors"))["statusDetail"][0]["merging"], "merges")
        queries = [content(rng)["v"] for _ in range(20)]
        both = [set(ids(collection, nearest(it, 10))) & set(ids(collection, nearest(it, 10, numCandidates=100))) for it in queries]
        assert sum(map(len, both)) >= 194


def test_hybrid_search(db: Database) -> None:
    collection = populate(db.c)
    wanted = collection.find_one({"_id": 7})
    inputs = {"words": [text(wanted["t"]), {"$limit": 5}], "meaning": [nearest(wanted["v"], 5)]}
    both = ids(collection, *inputs["words"], {"$unionWith": {"coll": "c", "pipeline": inputs["meaning"]}})
    assert len(both) == 10
    for stage, options in [("$rankFusion", {}), ("$scoreFusion", {"normalization": "sigmoid"})]:
        fused = ids(collection, {stage: {"input": {"pipelines": inputs, **options}}})
        assert fused[0] == 7 and sorted(fused) == sorted(set(both))


def test_privileges() -> None:
    with ReplicaSet(auth=True).start(1) as cluster, cluster.client() as root:
        populate(root.shop.secret), populate(root.shop.public)
        privilege = {"resource": {"db": "shop", "collection": "public"}, "actions": ["find", "createSearchIndexes"]}
        root.admin.command("createRole", "limited", privileges=[privilege], roles=[])
        root.admin.command("createUser", "user", pwd="secret", roles=["limited"])
        synonyms = [{"name": "s", "analyzer": "lucene.standard", "source": {"collection": "secret"}}]
        with cluster.client(username="user") as client:
            public, secret = client.shop.public, client.shop.secret
            assert_equals_scan(public)
            for denied in [
                lambda: ids(secret, text("w1")),
                lambda: ids(secret, {"$rankFusion": {"input": {"pipelines": {"a": [text("w1")]}}}}),
                lambda: ids(public, {"$unionWith": {"coll": "secret", "pipeline": [nearest([0.0] * DIMENSIONS, 1)]}}),
                lambda: ids(public, {"$lookup": {"from": "secret", "as": "a", "pipeline": [text("w1")]}}),
                lambda: secret.create_search_indexes(INDEXES),
                lambda: public.create_search_index({"name": "s", "definition": {"mappings": {"dynamic": True}, "synonyms": synonyms}}),
                lambda: public.update_search_index("default", {"mappings": {"dynamic": True}}),
                lambda: public.drop_search_index("default"),
                public.list_search_indexes,
            ]:
                with pytest.raises(OperationFailure, match="not authorized"):
                    denied()


def test_max_time_and_explain(db: Database) -> None:
    collection = populate(db.c, 20_000)
    assert_equals_scan(collection)
    clauses = [{"wildcard": {"path": "t", "query": f"*{n}*", "allowAnalyzedField": True}} for n in range(100)]
    with pytest.raises(OperationFailure, match="time limit"):
        ids(collection, {"$search": {"compound": {"should": clauses}}}, maxTimeMS=5)
    (stage,) = db.command("explain", {"aggregate": "c", "pipeline": [text("w1")], "cursor": {}})["stages"]
    assert stage["$search"] == text("w1")["$search"] and stage["nReturned"] == len(ids(collection, text("w1")))
