"""One of each DDL command, in an order in which all of them succeed."""

from typing import Any

Command = dict[str, Any]


def index(collection: str, name: str, key: Command, **options: Any) -> Command:
    return {"createIndexes": collection, "indexes": [{"key": key, "name": name, **options}]}


def modify_index(collection: str, name: str, **options: Any) -> Command:
    return {"collMod": collection, "index": {"name": name, **options}}


RULE = {"a": {"$type": "int"}}
IMAGES = "changeStreamPreAndPostImages"

CREATE: list[Command] = [
    {"create": "plain"},
    {"create": "capped", "capped": True, "size": 5000, "max": 10},
    {
        "create": "clustered",
        "clusteredIndex": {"key": {"_id": 1}, "unique": True},
        "expireAfterSeconds": 10**9,
    },
    {
        "create": "validated",
        "validator": RULE,
        "validationLevel": "moderate",
        "validationAction": "warn",
    },
    {"create": "french", "collation": {"locale": "fr", "strength": 2}},
    {"create": "images", IMAGES: {"enabled": True}},
    {"create": "view", "viewOn": "plain", "pipeline": [{"$match": {"a": 1}}]},
    {"create": "french_view", "viewOn": "french", "collation": {"locale": "fr", "strength": 2}},
    {
        "create": "series",
        "timeseries": {"timeField": "at", "metaField": "of"},
        "expireAfterSeconds": 10**9,
    },
    {
        "create": "fixed",
        "timeseries": {
            "timeField": "at",
            "bucketMaxSpanSeconds": 100,
            "bucketRoundingSeconds": 100,
        },
    },
    {
        "create": "french_series",
        "timeseries": {"timeField": "at", "metaField": "of"},
        "collation": {"locale": "fr"},
    },
    {"insert": "implicit", "documents": [{"_id": 1, "a": 1}]},
    index("plain", "a", {"a": 1}),
    index("plain", "ttl", {"at": 1}, expireAfterSeconds=10**9),
    index("plain", "text", {"t": "text"}),
    index("implicit", "a", {"a": -1}, unique=True, partialFilterExpression={"a": {"$gt": 0}}),
    index("french", "a", {"a": 1}),
    index("indexed", "a", {"a": 1}, sparse=True),
    index("series", "time", {"of.site": 1, "at": -1}),
    index("series", "value", {"x": 1, "y": -1}, partialFilterExpression={"x": {"$gt": 1}}),
]

MODIFY: list[Command] = [
    {"collMod": "plain"},
    {"collMod": "plain", "validator": RULE},
    {"collMod": "plain", "validator": RULE, "validationLevel": "strict"},
    {"collMod": "plain", "validationAction": "warn", IMAGES: {"enabled": True}},
    {"collMod": "plain", "validator": {}, IMAGES: {"enabled": False}},
    {"collMod": "indexed", "validator": {}},
    {"collMod": "french", "validationLevel": "off"},
    {"collMod": "capped", "cappedSize": 9000},
    {"collMod": "capped", "cappedMax": 20},
    {"collMod": "clustered", "expireAfterSeconds": 10**9 + 1},
    {"collMod": "clustered", "expireAfterSeconds": "off"},
    {"collMod": "view", "viewOn": "implicit", "pipeline": []},
    {"collMod": "series", "expireAfterSeconds": 10**9 + 1},
    {"collMod": "series", "timeseries": {"granularity": "hours"}},
    {"collMod": "fixed", "timeseries": {"bucketMaxSpanSeconds": 200, "bucketRoundingSeconds": 200}},
    modify_index("plain", "ttl", expireAfterSeconds=10**9 + 1),
    modify_index("plain", "ttl", hidden=True),
    {
        "collMod": "plain",
        "index": {"keyPattern": {"at": 1}, "hidden": False},
        "validationLevel": "moderate",
    },
]

# mongorestore cannot replay these, also from mongod's oplog.
NOT_REPLAYABLE: list[Command] = [
    modify_index("plain", "ttl", hidden=False),
    modify_index("plain", "ttl", hidden=False, expireAfterSeconds=10**9 + 1),
    modify_index("plain", "a", prepareUnique=True),
    modify_index("plain", "a", prepareUnique=True),
    modify_index("plain", "a", unique=True, hidden=True, expireAfterSeconds=10**9),
    modify_index("plain", "a", unique=True),
    modify_index("plain", "a", forceNonUnique=True),
    modify_index("plain", "a", forceNonUnique=True),
    modify_index("series", "time", hidden=True),
    {"dropIndexes": "series", "index": "time"},
    {"create": "old"},
    {"renameCollection": "{db}.old", "to": "{db}.new"},
    {"create": "old"},
    {"renameCollection": "{db}.old", "to": "{db}.new", "dropTarget": True},
]

DROP: list[Command] = [
    {"dropIndexes": "plain", "index": "text"},
    {"dropIndexes": "french", "index": "*"},
    {"drop": "french_view"},
    {"drop": "french_series"},
    {"drop": "images"},
]


def run(database: Any, command: Command) -> None:
    if "renameCollection" in command:
        names = {
            field: command[field].format(db=database.name) for field in ("renameCollection", "to")
        }
        database.client.admin.command(command | names)
    else:
        database.command(command)
