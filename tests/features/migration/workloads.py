"""Data and writers that work on MongoDB and on Quire."""

import random
import struct
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta

from bson import Binary, Code, Decimal128, Int64, MaxKey, MinKey, ObjectId, Regex, Timestamp
from bson.raw_bson import RawBSONDocument
from pymongo import MongoClient
from pymongo.database import Database
from pymongo.errors import PyMongoError

APP_ROLES = ["readWriteAnyDatabase", "dbAdminAnyDatabase"]
EPOCH = datetime(2026, 1, 1)
ACCOUNTS = 20
IDS = [MinKey(), None, -1.5, 1, Int64(2**40), Decimal128("7.10"), "", "ü", {"a": 1}, Binary(b"x", 128), ObjectId(), True, EPOCH, Timestamp(1, 2), MaxKey()]


def measurement(n: int) -> dict:
    return {"at": EPOCH + timedelta(seconds=n), "host": {"b": n % 3, "a": 1}, "load": n / 2}


def populate(db: Database, version: tuple[int, int]) -> None:
    """Creates every kind of collection and index."""
    db.types.insert_many([{"_id": it, "v": [it, Regex("a", "i"), float("nan"), -0.0]} for it in IDS])
    fields = b"".join(b"\x10" + name + b"\0" + struct.pack("<i", 77) for name in (b"_id", b"a", b"a"))
    db.types.insert_one(RawBSONDocument(struct.pack("<i", len(fields) + 5) + fields + b"\0"))
    db.create_collection("people", collation={"locale": "de", "strength": 2}, validator={"age": {"$gte": 0}})
    db.people.insert_many([{"_id": name, "age": n, "mail": name} for n, name in enumerate(["a", "Ä", "B", "c"])])
    db.people.insert_one({"_id": "invalid", "age": -1}, bypass_document_validation=True)
    db.people.create_index("mail", unique=True, sparse=True)
    db.people.create_index("age", collation={"locale": "simple"}, partialFilterExpression={"age": {"$gt": 1}})
    db.places.insert_one({"name": "old town", "at": [1, 2], "tags": {"a": [1, 2]}})
    for key in [("name", "text"), ("at", "2d"), ("name", "hashed"), ("tags.$**", 1)]:
        db.places.create_index([key])
    db.places.create_index([("at", "2dsphere")], hidden=True)
    db.places.create_index("seen", expireAfterSeconds=3600)
    db.create_collection("log", capped=True, size=4096, max=5)
    for n in (9, 3, 7, 1, 8, 2):
        db.log.insert_one({"_id": n})
    db.create_collection("adults", viewOn="people", pipeline=[{"$match": {"age": {"$gt": 1}}}])
    db.system.js.insert_one({"_id": "one", "value": Code("function () { return 1; }")})
    if version >= (5, 0):
        db.types.insert_one({"_id": "names", "$price": 1, "a.b": {"$c": 2}})
        db.create_collection("load", timeseries={"timeField": "at", "metaField": "host"})
        db.load.insert_many([measurement(n) for n in range(3300)], ordered=False)
        db.load.create_index([("host.b", 1), ("at", -1)])
    if version >= (6, 0):
        db.create_collection("events", clusteredIndex={"key": {"_id": 1}, "unique": True})
        db.events.insert_many([{"_id": n} for n in (3, 1, 2)])
        db.load.create_index("load")


def mutate(db: Database, version: tuple[int, int]) -> None:
    """Changes a populated database in every way."""
    db.types.update_many({"a": None}, {"$set": {"z.y": 1, "m": "x" * 5000}, "$push": {"v": 1}})
    db.types.update_one({"_id": 1}, {"$unset": {"z": 1}, "$inc": {"n": 1}})
    db.types.update_one({"_id": ""}, [{"$set": {"v": {"$slice": ["$v", 1]}}}])
    db.types.replace_one({"_id": None}, {"diff": {"u": 1}})
    db.types.delete_one({"_id": True})
    db.create_collection("large")

    def swap(session: object) -> None:
        for name, mail in [("a", "x"), ("B", "a"), ("a", "B")]:
            db.people.update_one({"_id": name}, {"$set": {"mail": mail}}, session=session)
        db.large.insert_many([{"_id": n, "pad": "x" * 1_000_000} for n in range(18)], session=session)

    with db.client.start_session() as session:
        session.with_transaction(swap)
    for n in (6, 4):
        db.log.insert_one({"_id": n})
    db.command("collMod", "people", validator={"age": {"$gte": -5}})
    db.command("collMod", "places", index={"name": "seen_1", "expireAfterSeconds": 7200})
    db.command("collMod", "adults", viewOn="people", pipeline=[{"$match": {"age": 2}}])
    db.places.drop_index("name_hashed")
    db.places.rename("towns")
    for _ in range(2):
        db.people.aggregate([{"$sort": {"age": 1}}, {"$out": "copy"}])
    db.command("convertToCapped", "copy", size=4096)
    db.client.scratch.c.insert_one({})
    db.client.scratch.create_collection("v", viewOn="c", pipeline=[])
    db.client.drop_database("scratch")
    if version >= (5, 0):
        for n in range(3300, 3310):
            db.load.insert_one(measurement(n))
        db.command("collMod", "load", timeseries={"granularity": "minutes"})
    if version >= (6, 0):
        db.load.update_many({"host.b": 1}, {"$set": {"host.a": 2}})
        db.load.delete_many({"host.b": 2})
    if version >= (7, 0):
        db.load.delete_many({"load": {"$in": [3, 1653]}})
        db.load.aggregate([{"$match": {"load": {"$lt": 9}}}, {"$out": {"db": db.name, "coll": "low", "timeseries": {"timeField": "at"}}}])


def fill(db: Database, count: int) -> None:
    """Creates the collections of `random_write`. Large counts span several ranges of the copy."""
    db.items.insert_many({"_id": n if n % 3 else str(n), "n": 0, "list": [], "pad": "x" * 200} for n in range(count))
    db.items.create_index("n")
    db.accounts.insert_many({"_id": n, "balance": 0} for n in range(ACCOUNTS))
    db.create_collection("ring", capped=True, size=1 << 30)
    db.ring.insert_many({"_id": -n, "n": 0} for n in range(count // 2))


def random_write(db: Database, rng: random.Random, count: int) -> None:
    """Makes a write whose repetition or loss would change the result."""
    n = rng.randrange(count)
    item = {"_id": n if n % 3 else str(n)}

    def transfer() -> None:
        with db.client.start_session() as session, session.start_transaction():
            for amount in (n, -n):
                db.accounts.update_one({"_id": rng.randrange(ACCOUNTS)}, {"$inc": {"balance": amount}}, session=session)

    rng.choice([
        lambda: db.items.update_one(item, {"$inc": {"n": 1}, "$push": {"list": n}}, upsert=True),
        lambda: db.items.update_many({"_id": {"$gte": n, "$lt": n + 20}}, {"$inc": {rng.choice("abc"): 1}}),
        lambda: db.items.update_one(item, {"$unset": {rng.choice("abc"): 1}}),
        lambda: db.items.delete_one(item),
        lambda: db.ring.insert_one({"_id": rng.random()}),
        lambda: db.ring.update_one({"_id": -n // 2}, {"$inc": {"n": 1}}),
        lambda: db.load.insert_one(measurement(3300 + n % 1000)),
        transfer,
    ])()


def random_ddl(db: Database, rng: random.Random) -> None:
    a, b = rng.sample(["t0", "t1", "t2"], 2)
    time.sleep(0.1)
    db[a].insert_one({"k": rng.random()})
    rng.choice([
        lambda: db[a].drop(),
        lambda: db[a].rename(b, dropTarget=True),
        lambda: db[a].create_index("k", unique=True, commitQuorum="majority"),
        lambda: db[a].drop_indexes(),
        lambda: db[a].aggregate([{"$out": b}]),
        lambda: db.command("collMod", a, validator={"k": {"$ne": rng.random()}}),
        lambda: db.create_collection("view", viewOn=a, pipeline=[]),
        lambda: db.view.drop(),
    ])()


@contextmanager
def running(*steps: Callable[[random.Random], object], pause: float = 0.005) -> Iterator[None]:
    """Repeats each step on its own thread, ignoring the errors that faults cause."""
    stop, failures = threading.Event(), []

    def repeat(seed: int, step: Callable[[random.Random], object]) -> None:
        rng = random.Random(seed)
        while not stop.wait(rng.uniform(0, 2 * pause)):
            try:
                step(rng)
            except PyMongoError:
                pass
            except BaseException as error:
                failures.append(error)

    threads = [threading.Thread(target=repeat, args=it, daemon=True) for it in enumerate(steps)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]


class Application:
    """Writers that move to the other side whenever theirs rejects a write."""

    def __init__(self, *sides: MongoClient) -> None:
        self.sides, self.side = sides, 0
        self.acknowledged: list[tuple[ObjectId, int, float]] = []

    def write(self, _: random.Random) -> None:
        side = self.side
        try:
            written = self.sides[side].app.orders.insert_one({}).inserted_id
            self.acknowledged.append((written, side, time.monotonic()))
        except PyMongoError:
            self.side = 1 - side

    def is_on(self, side: int) -> bool:
        return [it[1] for it in self.acknowledged[-200:]] == [side] * 200
