"""Data of every kind for a dump, writes of every kind beside it, and a comparable image of a server."""

import random
import re
import threading
from datetime import datetime, timedelta
from typing import Any

import bson
from bson import Binary, Code, Decimal128, Int64, MaxKey, MinKey, ObjectId, Timestamp
from pymongo import IndexModel

from harness.server import Client
from harness.waiting import TIMEOUT, until

START = datetime(2026, 1, 1)
CLERK = {"username": "clerk", "password": "pencil", "authSource": "shop"}
FOREVER = 10**9

VALUES = [
    None,
    True,
    1,
    Int64(1),
    -0.0,
    Decimal128("1.10"),
    "é",
    b"\0",
    Binary(b"1" * 16, 4),
    ObjectId(),
    START,
]
VALUES += [
    Timestamp(1, 2),
    re.compile("^a"),
    Code("f()"),
    MinKey(),
    MaxKey(),
    [1, [2]],
    {"a.b": {"$c": 1}},
]

INDEXES = [
    IndexModel([("n", 1), ("tags", -1)]),
    IndexModel("code", unique=True, sparse=True),
    IndexModel("n", name="partial", partialFilterExpression={"n": {"$gt": 5}}),
    IndexModel("at", expireAfterSeconds=FOREVER),
    IndexModel("name", collation={"locale": "de"}, hidden=True),
    IndexModel([("n", "hashed")]),
    IndexModel([("name", "text")], weights={"name": 3}, default_language="german"),
    IndexModel([("place", "2dsphere")]),
    IndexModel([("point", "2d")], min=-500, max=500),
    IndexModel("$**", wildcardProjection={"tags": 1}),
]


def measurement(n: int) -> dict[str, Any]:
    return {
        "at": START + timedelta(seconds=n),
        "of": {"sensor": n % 3},
        "x": n * 0.5,
        "nested": {"k": [n]},
    }


def populate(client: Client) -> None:
    shop = client.shop
    shop.orders.create_indexes(INDEXES)
    shop.orders.insert_many(
        {"_id": n, "n": n, "tags": [n], "name": f"order {n}", "place": [1, 2]} for n in range(300)
    )
    shop.values.insert_many({"_id": n, "value": value} for n, value in enumerate(VALUES))
    shop.create_collection("empty")
    shop.create_collection("capped", capped=True, size=100_000, max=20).insert_many(
        {"_id": -n} for n in range(30)
    )
    clustered = {"key": {"_id": 1}, "unique": True, "name": "by_id"}
    shop.create_collection(
        "clustered", clusteredIndex=clustered, expireAfterSeconds=FOREVER
    ).create_index("n")
    shop.clustered.insert_many({"_id": n, "n": n} for n in range(10))
    shop.create_collection("validated", validator={"$jsonSchema": {"required": ["n"]}}).insert_one(
        {"n": 1}
    )
    shop.create_collection("french", collation={"locale": "fr", "strength": 1}).insert_one(
        {"_id": "été"}
    )
    shop.create_collection("images", changeStreamPreAndPostImages={"enabled": True})
    shop.create_collection(
        "large_orders", viewOn="orders", pipeline=[{"$match": {"n": {"$gt": 290}}}]
    )
    shop.create_collection(
        "french_view", viewOn="french", collation={"locale": "fr", "strength": 1}
    )
    shop["system.js"].insert_one({"_id": "f", "value": Code("function () {}")})

    shop.create_collection(
        "weather", timeseries={"timeField": "at", "metaField": "of"}, expireAfterSeconds=FOREVER
    )
    shop.weather.create_index([("x", 1), ("at", -1)])
    shop.weather.insert_many(measurement(n) for n in range(300))
    shop.create_collection(
        "ticks",
        timeseries={"timeField": "at", "bucketMaxSpanSeconds": 5, "bucketRoundingSeconds": 5},
    )
    times = [START, START, datetime(1960, 1, 1, 0, 0, 0, 5000), datetime(2200, 1, 1)]
    shop.ticks.insert_many({"_id": 1, "at": at} for at in times)

    privileges = [{"resource": {"db": "shop", "collection": "orders"}, "actions": ["find"]}]
    shop.command("createRole", "viewer", privileges=privileges, roles=[])
    shop.command(
        "createUser",
        CLERK["username"],
        pwd=CLERK["password"],
        roles=["viewer"],
        customData={"desk": 7},
    )


def wipe(client: Client) -> None:
    client.shop.command("dropAllUsersFromDatabase")
    client.shop.command("dropAllRolesFromDatabase")
    for name in user_databases(client):
        client.drop_database(name)


def user_databases(client: Client) -> list[str]:
    return sorted(set(client.list_database_names()) - {"admin", "config", "local"})


def image(client: Client) -> dict[str, Any]:
    """Everything that a restore must preserve."""
    found: dict[str, Any] = {
        "users": client.shop.command("usersInfo", 1, showCredentials=True)["users"],
        "roles": client.shop.command("rolesInfo", 1, showPrivileges=True)["roles"],
    }
    for database in map(client.get_database, user_databases(client)):
        for listed in database.list_collections(
            filter={"name": {"$not": re.compile(r"^system\.(views|buckets)")}}
        ):
            collection = database[listed["name"]]
            documents = list(collection.find())
            if listed["type"] == "timeseries":
                # Buckets do not preserve the order of fields.
                documents = [dict(sorted(document.items())) for document in documents]
            encoded = [bson.encode(document) for document in documents]
            name = collection.full_name
            found[f"{name} documents"] = (
                encoded if listed["options"].get("capped") else sorted(encoded)
            )
            found[f"{name} options"] = (listed["type"], listed["options"])
            if listed["type"] != "view":
                indexes = database.command("listIndexes", collection.name)["cursor"]["firstBatch"]
                found[f"{name} indexes"] = {
                    index["name"]: index | {"key": list(index["key"].items())} for index in indexes
                }
    return found


def assert_same(restored: dict[str, Any], original: dict[str, Any]) -> None:
    assert sorted(restored) == sorted(original)
    for name, expected in original.items():
        if name.endswith("documents") and restored[name] != expected:
            missing = [
                bson.decode(document) for document in expected if document not in restored[name]
            ]
            extra = [
                bson.decode(document) for document in restored[name] if document not in expected
            ]
            message = f"{name}: {len(restored[name])} of {len(expected)}, missing {missing[:3]}, extra {extra[:3]}"
            raise AssertionError(message)
        assert restored[name] == expected, f"{name}: {restored[name]} != {expected}"


class Writer:
    """A thread that writes to the data of `populate`, in rounds."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.rounds = 0
        self.first = 1000 + client.shop.validated.count_documents({})
        self._random = random.Random(self.first)
        self._allowed = threading.Semaphore(0)
        self._failure: BaseException | None = None
        self._done = False
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def advance(self) -> None:
        """Waits for a round, and lets another one run concurrently with the caller."""
        target = self.rounds + 1
        self._allowed.release(2)
        until(
            lambda: self.rounds >= target or not self._thread.is_alive(),
            "a round of writes",
            TIMEOUT,
        )

    def stop(self) -> None:
        self._done = True
        self._allowed.release()
        self._thread.join()
        if self._failure:
            raise self._failure

    def _run(self) -> None:
        try:
            while self._allowed.acquire() and not self._done:
                self._round(self.first + self.rounds)
                self.rounds += 1
        except BaseException as failure:
            self._failure = failure

    def _round(self, n: int) -> None:
        shop, pick = self.client.shop, self._random.randrange
        shop.orders.insert_one({"_id": n, "n": n, "tags": [], "code": n})
        shop.orders.update_many(
            {"_id": {"$in": [n - 1, pick(300)]}}, {"$inc": {"n": 1}, "$push": {"tags": n}}
        )
        shop.orders.delete_one({"_id": n - 2 if n % 2 else pick(300)})
        # An old diff then meets a newer value of another type.
        shapes = [
            {"$set": {"shape": {"a": [1]}}},
            {"$push": {"shape.a": 2}},
            {"$set": {"shape": n}},
        ]
        shop.values.update_one({"_id": 0}, shapes[self.rounds % 3])
        shop.capped.insert_one({"_id": n * 7919 % 10007})
        shop.clustered.replace_one({"_id": n % 15}, {"n": n}, upsert=True)
        with self.client.start_session() as session, session.start_transaction():
            shop.validated.insert_one({"n": n}, session=session)
            shop.french.update_one({"_id": "ETE"}, {"$inc": {"count": 1}}, session=session)

        shop.weather.insert_many(measurement(n * 10 + k) for k in range(6))
        shop.weather.insert_one(measurement(pick(300)) | {"late": n})
        shop.weather.insert_one(measurement(n) | {"of": {"sensor": f"new {n}"}})
        shop.ticks.insert_one({"_id": 1, "at": START})
        if n % 2:
            shop.weather.update_many({"of.sensor": f"new {n - 1}"}, {"$set": {"of.site": n}})
            shop.weather.delete_many({"x": {"$in": [pick(300) * 0.5, (n - 1) * 5.0]}})
        if n % 3 == 0:
            shop.weather.delete_many({"of.sensor": f"new {n - 2}"})
