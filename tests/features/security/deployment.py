"""A replica set with authentication, secrets planted throughout, and users who may read none of them."""

import datetime
import re
from typing import Any

import bson
from pymongo import MongoClient

from harness.replica_set import ReplicaSet
from harness.server import Server
from harness.waiting import until

Document = dict[str, Any]

PASSWORD = "password"
MARKER = "s3cr3t"
EVERYWHERE = {"w": 2}

# Views in `app` that show part of `people`. The tenant may read them, but not `people`.
IS_AUDITOR = {"$in": ["auditor", "$$USER_ROLES.role"]}
IS_TENANT = {"$in": ["tenant", "$$USER_ROLES.role"]}
JOIN = {"from": "people", "pipeline": [{"$project": {"name": 1}}], "as": "joined"}
KEEP_PUBLIC = [{"$unwind": "$x"}, {"$match": {"x.public": True}}]
VIEWS: dict[str, tuple[str, list[Document]]] = {
    "projected": ("people", [{"$project": {"name": 1, "n": 1}}]),
    "sorted": ("people", [{"$sort": {"value": 1}}, {"$unset": "value"}]),
    "filtered": ("people", [{"$match": {"public": True}}]),
    "filtered_by_expression": ("people", [{"$match": {"$expr": {"$eq": ["$public", True]}}}]),
    "filtered_late": ("people", [{"$set": {"visible": {"$eq": ["$public", True]}}}, {"$match": {"visible": True}}]),
    "unwinding": ("mine", [{"$lookup": {"from": "people", "pipeline": [], "as": "x"}}, *KEEP_PUBLIC]),
    "redacted": ("people", [{"$redact": {"$cond": ["$public", "$$KEEP", "$$PRUNE"]}}]),
    "shown_to_role": ("people", [{"$set": {"value": {"$cond": [IS_AUDITOR, "$value", "-"]}}}]),
    "hidden_from_role": ("people", [{"$set": {"value": {"$cond": [IS_TENANT, "-", "$value"]}}}]),
    "stacked": ("filtered", [{"$set": {"stacked": True}}]),
    "joining": ("mine", [{"$lookup": JOIN}]),
    "joining_in_facet": ("mine", [{"$facet": {"f": [{"$limit": 1}, {"$lookup": JOIN}]}}]),
    "uniting": ("mine", [{"$unionWith": {"coll": "people", "pipeline": [{"$match": {"public": True}}]}}]),
    "statistics": ("people", [{"$collStats": {"count": {}}}]),
}

STATISTICS = ["collStats", "indexStats", "planCacheRead", "listIndexes"]
WRITING = ["insert", "update", "remove", "createIndex", "dropIndex", "collMod"]
OWNING = [*WRITING, *STATISTICS, "find", "createCollection", "dropCollection", "convertToCapped", "changeStream"]


def grant(database: str, collection: str, actions: list[str]) -> Document:
    return {"resource": {"db": database, "collection": collection}, "actions": actions}


def on_cluster(*actions: str) -> Document:
    return {"resource": {"cluster": True}, "actions": list(actions)}


# Each user has a role of the same name, with these privileges and inherited roles.
USERS: dict[str, tuple[list[Document], list[Document]]] = {
    "nobody": ([], []),
    "tenant": (
        [grant("app", name, OWNING) for name in ("mine", "scratch", "own_view")]
        + [grant("app", name, ["find"]) for name in VIEWS],
        [],
    ),
    "neighbour": ([on_cluster("applyOps")], [{"role": role, "db": "other"} for role in ("readWrite", "dbAdmin")]),
    "statistician": (
        [grant("app", "", STATISTICS), grant("local", "", STATISTICS), on_cluster("queryStatsReadTransformed")]
        + [grant("app", name, STATISTICS) for name in ("system.views", "system.buckets.series")]
        + [grant("app", name, OWNING) for name in ("scratch", "own_view")],
        [],
    ),
    # May change `dropbox` but not read it.
    "depositor": ([grant("app", "dropbox", WRITING), grant("app", "scratch", OWNING)], []),
}

# No restricted user may change these.
PROTECTED = [
    *(("app", name) for name in ("secret", "people", "series", "hidden_view", "secret.chunks", *VIEWS)),
    ("vault", "secret"),
    ("admin", "system.users"),
    ("admin", "system.roles"),
]


def secret(location: str) -> str:
    return f"{MARKER}_{location}"


class Deployment:
    def __init__(self) -> None:
        self._cluster = ReplicaSet(auth=True)
        self._cluster.login["password"] = PASSWORD
        self._clients: dict[tuple[str, int], MongoClient[Document]] = {}
        self._kept: list[Any] = []
        self._pattern = re.compile(b"")
        self.cursor_ids: list[bson.Int64] = []

    def client(self, user: str, member: Server | None = None) -> MongoClient[Document]:
        """A direct connection, by default to the primary."""
        member = member or self.primary
        if (user, member.port) not in self._clients:
            self._clients[user, member.port] = MongoClient(
                member.address, directConnection=True, username=user, password=PASSWORD
            )
        return self._clients[user, member.port]

    @property
    def root(self) -> MongoClient[Document]:
        return self.client("root")

    def start(self) -> None:
        flags = ["--slowms", "0"]
        for parameter in ("internalQueryStatsRateLimit=-1", "transactionLifetimeLimitSeconds=3600"):
            flags += ["--setParameter", parameter]
        self.primary = self._cluster.server(*flags)
        self.secondary = self._cluster.server(*flags)
        self.members = [self.primary, self.secondary]

        # The secondary cannot take over, however busy the machine is.
        hosts = [{"_id": 0, "host": self.primary.address}, {"_id": 1, "host": self.secondary.address, "priority": 0}]
        self._cluster.initiate(self.members, members=hosts)

        self.started_at = self.root.admin.command("ping")["operationTime"]
        self._plant_data()
        self._create_users()
        self._plant_activity()
        keys = [
            credentials[key]
            for user in self.root.admin.system.users.find()
            for credentials in user["credentials"].values()
            for key in ("storedKey", "serverKey")
        ]
        self._pattern = re.compile("|".join([MARKER + r"\w*", *map(re.escape, keys)]).encode(), re.IGNORECASE)

    def destroy(self) -> None:
        for client in self._clients.values():
            client.close()
        self._cluster.destroy()

    def secrets_in(self, value: Document | list[Document] | str) -> set[str]:
        data = value.encode() if isinstance(value, str) else bson.encode({"value": value})
        return {found.decode() for found in self._pattern.findall(data)}

    def replicate(self) -> None:
        """Waits until the secondary has every write."""
        self.root.admin.command("appendOplogNote", data={"barrier": 1}, writeConcern=EVERYWHERE)

    def protected_state(self) -> list[Any]:
        """The documents, options and indexes of everything that no restricted user may change."""
        state: list[Any] = []
        for database, name in PROTECTED:
            db = self.root[database]
            listed = list(db.list_collections(filter={"name": name}))
            state.append(listed)
            if listed and listed[0]["type"] != "view":
                state += [list(db[name].find()), list(db[name].list_indexes())]
        return state

    def log_positions(self) -> list[int]:
        """The length of each member's log, after all lines of finished commands have arrived."""
        token = str(bson.ObjectId())
        for member in self.members:
            self.client("root", member).admin.command("logApplicationMessage", token)
            until(lambda lines=member.lines: any(token in line for line in lines[-200:]), "the log", timeout=30.0)
        return [len(member.lines) for member in self.members]

    def reset_writable(self) -> None:
        """Restores the collections that restricted users may change."""
        app = self.root.app
        for collection in (app.mine, app.scratch, app.own_view, app.dropbox):
            collection.drop()
        self.root.drop_database("other")
        for collection in (app.mine, app.scratch, self.root.other.mine):
            collection.insert_many([{"_id": n, "n": n, "name": f"name {n}"} for n in range(3)])
        # Copied, so that the command that is logged does not contain the secrets.
        self.root.vault.dropbox.aggregate([{"$out": {"db": "app", "coll": "dropbox"}}])
        self.replicate()

    def _plant_data(self) -> None:
        app, vault = self.root.app, self.root.vault

        def rows(location: str) -> list[Document]:
            return [{"_id": n, "n": n, "name": f"name {n}", "value": secret(location)} for n in range(3)]

        app.create_collection("secret", changeStreamPreAndPostImages={"enabled": True})
        app.secret.insert_many([*rows("collection"), {"_id": 9, "value": secret("preimage")}])
        app.secret.create_index("value")
        app.secret.delete_one({"_id": 9})
        app.secret.chunks.insert_one({"files_id": 1, "n": 0, "data": b"", "value": secret("chunk")})
        app.people.insert_many([*rows("view_source"), {"_id": 3, "n": 3, "value": "shown", "public": True}])
        app.people.create_index("value")
        app.people.create_index([("n", 1), ("value", 1)])
        app.create_collection("series", timeseries={"timeField": "time", "metaField": "name"})
        app.series.insert_one({"time": datetime.datetime(2020, 1, 1), "name": "a", "value": secret("series")})
        app.create_collection("hidden_view", viewOn="secret", pipeline=[])
        app.create_collection("hidden_definition", viewOn="mine", pipeline=[{"$set": {"v": secret("definition")}}])
        for name, (source, pipeline) in VIEWS.items():
            app.create_collection(name, viewOn=source, pipeline=pipeline)
        vault.secret.insert_many(rows("other_database"))
        vault.dropbox.insert_many(rows("dropbox"))
        vault.deleted.insert_one({"value": secret("oplog")})
        vault.deleted.drop()
        # A retryable findAndModify keeps its reply with the session.
        vault.secret.find_one_and_update({"_id": 0}, {"$set": {"retried": secret("session_record")}})

    def _create_users(self) -> None:
        admin = self.root.admin
        admin.command("createRole", "auditor", privileges=[], roles=[])
        admin.command("createUser", "victim", pwd=PASSWORD, roles=["root"], customData={"v": secret("user")})
        for name, (privileges, roles) in USERS.items():
            admin.command("createRole", name, privileges=privileges, roles=roles)
            admin.command("createUser", name, pwd=PASSWORD, roles=[name])
        self.reset_writable()

    def _plant_activity(self) -> None:
        """Secrets in the profiler, in query statistics, and in another user's cursors and transaction."""
        victim = self.client("victim")
        victim.app.command("profile", 2)
        victim.app.mine.find_one({"name": secret("profiler")})
        victim.app.command("profile", 0)
        for member in self.members:
            vault = self.client("victim", member).vault
            vault.secret.find_one({secret("query_shape"): 1})
            cursor = vault.secret.find(comment=secret("cursor"), batch_size=2, no_cursor_timeout=True)
            next(cursor)
            self.cursor_ids.append(bson.Int64(cursor.cursor_id))
            self._kept.append(cursor)
        self.root.vault.create_collection("uncommitted")
        session = victim.start_session()
        session.start_transaction()
        victim.vault.uncommitted.insert_one({"value": secret("transaction")}, session=session)
        self._kept.append(session)
