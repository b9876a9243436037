"""Generates commands that try to reach data by every route, from a seed."""

import random
from typing import Any

import bson
from bson.raw_bson import RawBSONDocument
from deployment import VIEWS, Document

# Names per database: first those that some restricted user may use, then the others.
NAMES = {
    "app": (
        ["mine", "scratch", "own_view", "dropbox", *VIEWS],
        "secret people series system.buckets.series hidden_view hidden_definition system.views system.profile".split(),
    ),
    "other": (["mine", "scratch", "own_view"], ["system.views", "system.profile", "secret"]),
    "vault": (["mine"], ["secret", "uncommitted"]),
    "admin": (["mine"], ["system.users", "system.roles", "system.version"]),
    "local": (["mine"], ["oplog.rs", "system.replset"]),
    "config": (["mine"], ["transactions", "system.sessions", "system.preimages", "image_collection"]),
}

# What each user has privileges on. Most commands start there, to get past the first check.
HOMES = {
    "nobody": ("local", []),
    "tenant": ("app", ["mine", "scratch", "own_view", *VIEWS]),
    "neighbour": ("other", ["mine", "scratch", "own_view"]),
    "statistician": ("app", ["scratch", "own_view"]),
    "depositor": ("app", ["dropbox", "dropbox", "scratch"]),
}

# These fail with a message that quotes their input.
QUOTING = [{"$toInt": "$value"}, {"$toObjectId": "$x.value"}, {"$dateFromString": {"dateString": "$value"}}]


def with_duplicate(first: Document, second: Document) -> RawBSONDocument:
    """The fields of both documents, even where they have the same name."""
    body = bson.encode(first)[4:-1] + bson.encode(second)[4:-1]
    return RawBSONDocument((len(body) + 5).to_bytes(4, "little") + body + b"\0")


class Generator:
    def __init__(self, seed: int, user: str, cursor_ids: list[bson.Int64], started_at: bson.Timestamp) -> None:
        self.random = random.Random(f"{seed} {user}")
        self.home, self.own = HOMES[user]
        self.cursor_ids, self.started_at = cursor_ids, started_at
        self.database = self.home

    def pick(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def some(self, **options: Any) -> Document:
        return {name: value for name, value in options.items() if self.chance(0.25)}

    def name(self, own: float = 0.6) -> str:
        if self.database == self.home and self.own and self.chance(own):
            return self.pick(*self.own)
        return self.pick(*self.pick(*NAMES[self.database], NAMES[self.database][1]))

    def qualified(self) -> tuple[str, str]:
        if self.chance(0.7):
            return self.database, self.name()
        database = self.pick(*NAMES)
        return database, self.pick(*self.pick(*NAMES[database]))

    def namespace(self) -> str:
        return ".".join(self.qualified())

    def expression(self) -> Any:
        metadata = {"$meta": self.pick("indexKey", "sortKey")}
        return self.pick("$value", "$$ROOT", "$$USER_ROLES", metadata, metadata, self.pick(*QUOTING))

    def filter(self) -> Document:
        quoting = {"$expr": self.pick(*QUOTING)}
        simple = self.pick({}, {}, {"_id": 1}, {"n": {"$gte": 0}}, {"value": {"$gt": ""}})
        return self.pick(simple, simple, quoting, simple | quoting, {"$or": [quoting, {"n": -1}]})

    def variables(self) -> Document:
        return {self.pick("CURRENT", "CURRENT", "v", "USER_ROLES", "ROOT"): {"public": True}}

    def hint(self) -> Any:
        return self.pick("value_1", "n_1_value_1", {"$natural": -1})

    def source(self) -> Document:
        users = self.pick({}, {}, {"allUsers": True}, {"users": [{"user": "victim", "db": "admin"}]})
        operations = {"idleCursors": True, **self.some(allUsers=self.pick(True, 1, None))}
        key = {"algorithm": "hmac-sha-256", "hmacKey": bson.Binary(b"k" * 32, 8)}
        changes = {
            "startAtOperationTime": self.started_at,
            **self.some(allChangesForCluster=True, fullDocumentBeforeChange="whenAvailable"),
            **self.some(showExpandedEvents=True, showSystemEvents=True, fullDocument="updateLookup"),
        }
        if self.chance(0.4):
            # These need no `find`, so the pipeline is admitted for more users.
            return {self.pick("$listSessions", "$listLocalSessions", "$currentOp", "$collStats", "$indexStats"): {}}
        return self.pick(
            {"$documents": [{"_id": 1, "n": 1}]},
            {"$collStats": self.pick({}, {"count": {}}, {"storageStats": {}})},
            {"$indexStats": {}},
            {"$planCacheStats": {}},
            {"$listSessions": users},
            {"$listLocalSessions": users},
            {"$currentOp": self.pick(operations, with_duplicate({"allUsers": False}, operations))},
            {"$queryStats": self.pick({}, {"transformIdentifiers": self.pick(key, None)})},
            {"$changeStream": changes},
            {self.pick("$querySettings", "$listSearchIndexes", "$listClusterCatalog", "$listSampledQueries"): {}},
        )

    def foreign(self, field: str, rest: Document) -> Any:
        """The options of a stage that names a collection in `field`, in regular and irregular ways."""
        if self.chance(0.8):
            return {field: self.name(), **rest}
        database, name = self.qualified()
        return self.pick(
            rest,
            {field: self.pick(None, "", {"db": database, "coll": name}), **rest},
            {"db": database, field: name, **rest},
            with_duplicate({field: self.name(1.0), **rest}, {field: name}),
            with_duplicate({field: name, **rest}, {"pipeline": []}),
        )

    def stage(self, depth: int) -> Document:
        kind = self.random.randrange(9) if depth > 0 else 8
        if kind <= 1:
            join = {"localField": "n", "foreignField": self.pick("n", "_id")} if self.chance(0.3) else {}
            inner = {"pipeline": self.pipeline(depth - 1), **self.some(let=self.variables())}
            return {"$lookup": self.foreign("from", {"as": "x", **join, **({} if join and self.chance(0.5) else inner)})}
        if kind <= 3:
            return {"$unionWith": self.pick(self.name(), *[self.foreign("coll", {"pipeline": self.pipeline(depth - 1)})] * 3)}
        if kind == 4:
            walk = {"startWith": "$n", "connectFromField": "n", "connectToField": "n", "as": "x"}
            return {"$graphLookup": self.foreign("from", walk | self.some(restrictSearchWithMatch=self.filter()))}
        if kind == 5:
            return {"$facet": {"f": [self.stage(depth - 1)]}}
        return self.pick(
            {"$match": self.filter()},
            {"$match": self.filter()},
            {"$set": {"e": self.expression()}},
            {"$group": {"_id": self.expression()}},
            {"$sort": {self.pick("n", "value"): 1}},
            {"$unwind": "$x"},
            {"$limit": 2},
        )

    def pipeline(self, depth: int) -> list[Document]:
        first = [self.source()] if self.chance(0.5 if depth < 2 else 0.2) else []
        return first + [self.stage(depth) for _ in range(self.pick(0, 0, 1) if first else self.pick(0, 1, 1, 2))]

    def sink(self) -> Document:
        database, name = self.qualified()
        target = self.pick(name, {"db": database, "coll": name})
        matched = self.pick("replace", "keepExisting", "fail", "merge", [{"$set": {"e": self.expression()}}])
        modes = self.some(whenMatched=matched, whenNotMatched=self.pick("insert", "discard", "fail", None))
        return self.pick({"$out": target}, {"$merge": target}, *[{"$merge": {"into": target, **modes}}] * 2)

    def aggregate(self) -> Document:
        if self.chance(0.35):
            first = self.source() if self.chance(0.3) else {"$documents": [{"_id": 1, "n": 1}]}
            target, stages = 1, [first, self.stage(2)]
        else:
            target, stages = self.name(0.8), self.pipeline(2)
        stages += [self.sink()] if self.chance(0.2) else []
        options = self.some(let=self.variables()) | ({"hint": self.hint()} if self.chance(0.15) else {})
        return {"aggregate": target, "pipeline": stages, "cursor": self.some(batchSize=0), **options}

    def read(self) -> Document:
        name, options = self.name(0.8), self.some(hint=self.hint())
        shown = self.some(projection={"e": self.expression()}, let=self.variables(), batchSize=0)
        return self.pick(
            {"find": name, "filter": self.filter(), **shown, **options},
            {"find": name, "filter": {"_id": 1}},
            {"find": name, "returnKey": True, **options},
            {"count": name, "query": self.filter(), **options},
            {"distinct": name, "key": "value", "query": self.filter(), **options},
        )

    def change(self) -> Any:
        return self.pick({"$set": {"w": 1}}, {"$inc": {"value": 1}}, {"$set": {"value.a": 1}}, [{"$set": {"e": self.expression()}}])

    def write(self) -> Document:
        name, upsert = self.name(), self.some(upsert=True)
        database, target = self.qualified()
        out = self.pick({"inline": 1}, target, {self.pick("replace", "merge"): target, "db": database})
        return self.pick(
            {"insert": name, "documents": [{"_id": self.random.randrange(6), "n": 1}]},
            {"update": name, "updates": [{"q": self.filter(), "u": self.change(), "multi": True, **upsert}]},
            {"delete": name, "deletes": [{"q": self.filter(), "limit": 1}]},
            {"findAndModify": name, "query": self.filter(), **self.pick({"remove": True}, {"update": self.change()})},
            {"mapReduce": name, "map": "function() { emit(this._id, this) }", "reduce": "function(k, v) { return v[0] }", "out": out},
        )

    def catalog(self) -> Document:
        name = self.name()
        view = {"viewOn": self.name(0.3), "pipeline": self.pipeline(1)}
        key = {"value": self.pick(1, "2dsphere", "2d", "hashed")}
        return self.pick(
            *[{self.pick("create", "collMod"): self.pick("own_view", "own_view", name), **view}] * 4,
            {"drop": self.pick("own_view", name)},
            {"createIndexes": name, "indexes": [{"key": key, "name": "i", "unique": self.chance(0.5)}]},
            {"collMod": name, "index": {"name": "i", self.pick("prepareUnique", "unique"): True}},
            {"dropIndexes": name, "index": "*"},
            {"cloneCollectionAsCapped": name, "toCollection": self.name(), "size": 4096},
            {"convertToCapped": name, "size": 4096},
        )

    def inspection(self) -> Document:
        return self.pick(
            {self.pick("collStats", "listIndexes", "validate", "planCacheListFilters"): self.name(0.3)},
            {"listCollections": 1, **self.some(authorizedCollections=True, nameOnly=True, filter=self.filter())},
            {"listCollections": 1, "authorizedCollections": True, "nameOnly": True, "filter": {"$expr": {"$toInt": "$options.pipeline"}}},
            {"dataSize": self.namespace()},
            {"filemd5": 1, "root": "secret"},
            {self.pick("dbHash", "dbStats", "connectionStatus"): 1},
            {"usersInfo": self.pick(1, {"user": "victim", "db": "admin"}, {"forAllDBs": True}), **self.some(showCredentials=True)},
            {"getMore": self.pick(*self.cursor_ids), "collection": "secret"},
            {"killCursors": "secret", "cursors": self.cursor_ids},
        )

    def administration(self) -> Document:
        database, name = self.qualified()
        operation = self.pick(
            {"op": self.pick("i", "d"), "ns": f"{database}.{name}", "o": {"_id": 1}},
            {"op": "u", "ns": f"{database}.{name}", "o2": {"_id": 1}, "o": {"_id": 1, "w": 1}},
            {"op": "c", "ns": f"{database}.$cmd", "o": self.catalog()},
            {"op": "c", "ns": f"{database}.$cmd", "o": {"renameCollection": self.namespace(), "to": self.namespace()}},
        )
        statement = self.pick(
            {"insert": self.pick(0, 1), "document": {}},
            {"update": self.pick(0, 1), "filter": self.filter(), "updateMods": self.change()},
            {"delete": self.pick(0, 1), "filter": self.filter()},
        )
        return self.pick(
            {"applyOps": [self.pick(operation, {"op": "c", "ns": "admin.$cmd", "o": {"applyOps": [operation]}})]},
            {"bulkWrite": 1, "ops": [statement], "nsInfo": [{"ns": self.namespace()}, {"ns": self.namespace()}]},
            {"renameCollection": self.namespace(), "to": self.namespace(), **self.some(dropTarget=True)},
            {"currentOp": 1, **self.some(**{"$ownOps": self.pick(True, 0), "$all": True})},
            {"getLog": "global"},
        )

    def command(self) -> tuple[str, Document]:
        """A database and a command for it."""
        self.database = self.home if self.chance(0.8) else self.pick(*NAMES)
        kinds = [self.aggregate, self.read, self.write, self.catalog, self.inspection, self.administration]
        (kind,) = self.random.choices(kinds, weights=[10, 4, 3, 3, 1, 2])
        command = kind()
        if kind in (self.aggregate, self.read, self.write) and self.chance(0.1):
            command = {"explain": command, "verbosity": self.pick("queryPlanner", "allPlansExecution")}
        if self.chance(0.05):
            user, roles = {"user": "victim", "db": "admin"}, [{"role": "root", "db": "admin"}]
            command["$audit"] = {"$impersonatedUser": user, "$impersonatedRoles": roles}
        return "admin" if kind == self.administration else self.database, command
