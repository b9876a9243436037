"""Sessions, running operations, time limits, diagnostics and server parameters."""

import threading
import time
from datetime import datetime
from typing import Any

import pytest
from assertions import rejected
from pymongo import MongoClient
from pymongo.collection import Collection
from pymongo.errors import ExecutionTimeout, OperationFailure

from harness import security
from harness.server import Server
from harness.waiting import until

Document = dict[str, Any]
Client = MongoClient[Document]
Things = Collection[Document]

# A filter that is slow per document and takes seconds in total on any machine.
SLOW: Document = {
    "$expr": {
        "$lt": [
            {
                "$reduce": {
                    "input": {"$range": [0, 200_000]},
                    "initialValue": 0,
                    "in": {"$add": ["$$value", "$$this"]},
                }
            },
            0,
        ]
    }
}


def test_session_supports_reads_and_writes(client: Client, collection: Things) -> None:
    with client.start_session() as session:
        collection.insert_one({"_id": 1}, session=session)
        assert collection.find_one({}, session=session) == {"_id": 1}
        cursor = collection.find({}, session=session, batch_size=1)
        assert list(cursor) == [{"_id": 1}]


def test_end_refresh_and_kill_sessions(client: Client) -> None:
    session = client.admin.command("startSession")
    assert session["timeoutMinutes"] == 30
    for command in ("refreshSessions", "endSessions", "killSessions"):
        assert client.admin.command(command, [session["id"]])["ok"] == 1
    assert client.admin.command("killAllSessions", [])["ok"] == 1
    assert client.admin.command("killAllSessionsByPattern", [])["ok"] == 1


def test_kill_all_sessions_kills_cursors(server: Server, collection: Things) -> None:
    collection.insert_many([{"_id": number} for number in range(10)])
    cursor = collection.find(batch_size=2)
    next(cursor)
    with server.client() as other:
        other.admin.command("killAllSessions", [])
    with pytest.raises(OperationFailure) as failure:
        list(cursor)
    assert failure.value.code in (43, 11601, 237)


def test_max_time_ms_stops_query(collection: Things) -> None:
    collection.insert_many([{"_id": number} for number in range(300)])
    began = time.monotonic()
    with pytest.raises(ExecutionTimeout) as failure:
        list(collection.find(SLOW).max_time_ms(200))
    assert failure.value.code == 50
    assert failure.value.details is not None
    assert failure.value.details["codeName"] == "MaxTimeMSExpired"
    assert time.monotonic() - began < 10


def test_max_time_ms_stops_update(collection: Things) -> None:
    collection.insert_many([{"_id": number} for number in range(300)])
    slow = [{"$set": {"sum": SLOW["$expr"]}}]
    began = time.monotonic()
    with rejected(50):
        collection.database.command(
            "update", "things", updates=[{"q": {}, "u": slow, "multi": True}], maxTimeMS=200
        )
    assert time.monotonic() - began < 4
    assert collection.count_documents({"sum": {"$exists": False}}) > 0


def test_negative_max_time_ms_is_rejected(collection: Things) -> None:
    with rejected(2):
        collection.database.command("find", "things", maxTimeMS=-1)


def test_current_op_and_kill_op(server: Server, collection: Things) -> None:
    collection.insert_many([{"_id": number} for number in range(300)])
    failures: list[OperationFailure] = []

    def query() -> None:
        with server.client() as own:
            things = own[collection.database.name].things
            try:
                list(things.find(SLOW).comment("to be killed"))
            except OperationFailure as failure:
                failures.append(failure)

    running = threading.Thread(target=query)
    running.start()
    admin = collection.database.client.admin

    def shown() -> list[Document]:
        operations = admin.aggregate([{"$currentOp": {}}])
        return [
            one for one in operations if one.get("command", {}).get("comment") == "to be killed"
        ]

    until(shown, "the operation to appear in currentOp")
    (operation,) = shown()
    assert operation["ns"] == collection.full_name
    assert operation["op"] == "query"
    listed = admin.command("currentOp")["inprog"]
    assert operation["opid"] in [one["opid"] for one in listed]
    reply = admin.command("killOp", op=operation["opid"])
    assert reply["info"] == "attempting to kill op"
    running.join(10)
    assert [failure.code for failure in failures] == [11601]


def test_client_disconnect_interrupts_query(server: Server, collection: Things) -> None:
    collection.insert_many([{"_id": number} for number in range(300)])
    impatient = server.client(socketTimeoutMS=300, retryReads=False)
    with pytest.raises(Exception, match="timed out"):
        list(impatient[collection.database.name].things.find(SLOW).comment("left alone"))
    impatient.close()
    admin = collection.database.client.admin

    def gone() -> bool:
        operations = admin.aggregate([{"$currentOp": {}}])
        return all(one.get("command", {}).get("comment") != "left alone" for one in operations)

    until(gone, "the operation to end", timeout=10)


def test_unknown_command_error_names_command(client: Client) -> None:
    with rejected(59, "no such command: 'nothing'"):
        client.test.command("nothing")


def test_server_status_has_standard_sections(client: Client) -> None:
    status = client.admin.command("serverStatus")
    for section in ("connections", "opcounters", "network", "mem", "metrics", "storageEngine"):
        assert section in status, section
    assert status["process"] == "mongod"
    assert status["connections"]["current"] >= 1
    assert status["repl"]["isWritablePrimary"] is True


def test_opcounters_count_operations(client: Client, collection: Things) -> None:
    before = client.admin.command("serverStatus")["opcounters"]
    collection.insert_many([{"_id": number} for number in range(5)])
    collection.update_one({"_id": 1}, {"$set": {"a": 1}})
    collection.delete_one({"_id": 2})
    list(collection.find())
    after = client.admin.command("serverStatus")["opcounters"]
    counted = {name: after[name] - before[name] for name in ("insert", "update", "delete", "query")}
    assert counted == {"insert": 5, "update": 1, "delete": 1, "query": 1}


def test_build_host_and_connection_info(client: Client) -> None:
    build = client.admin.command("buildInfo")
    assert build["version"].startswith("8.0.")
    assert build["versionArray"][:2] == [8, 0]
    assert build["maxBsonObjectSize"] == 16 * 1024 * 1024
    assert build["modules"] == []
    assert client.admin.command("hostInfo")["system"]["numCores"] >= 1
    known = client.admin.command("connectionStatus")["authInfo"]["authenticatedUsers"]
    assert [one["user"] for one in known] == ([security.USER] if security.IS_ENABLED else [])
    assert client.admin.command("whatsmyuri")["you"].startswith("127.0.0.1:")


def test_get_and_set_parameters(client: Client) -> None:
    options = client.admin.command("getCmdLineOpts")
    assert "--dbpath" in options["argv"]
    assert options["parsed"]["setParameter"]["enableTestCommands"] in ("1", 1, True)
    everything = client.admin.command("getParameter", "*")
    assert everything["enableTestCommands"] is True
    assert client.admin.command("getParameter", featureCompatibilityVersion=1)[
        "featureCompatibilityVersion"
    ] == {"version": "8.0"}
    with rejected(72, "no option found to get"):
        client.admin.command("getParameter", nothing=1)
    changed = client.admin.command("setParameter", cursorTimeoutMillis=600_001)
    assert changed["was"] == 600_000
    client.admin.command("setParameter", cursorTimeoutMillis=600_000)
    with rejected(72):
        client.admin.command("setParameter", nothing=1)


def test_get_log_returns_lines(client: Client) -> None:
    assert client.admin.command("getLog", "*")["names"] == ["global", "startupWarnings"]
    log = client.admin.command("getLog", "global")
    assert log["totalLinesWritten"] >= 1
    assert log["log"][0].startswith("{")


def test_admin_command_requires_admin_database(client: Client) -> None:
    with rejected(13, "may only be run against the admin database"):
        client.test.command("getLog", "global")


def test_profiler_records_operations(database: Any) -> None:
    before = database.command("profile", -1)
    assert (before["was"], before["slowms"], before["sampleRate"]) == (0, 100, 1.0)
    assert database.command("profile", 2)["was"] == 0
    database.things.insert_one({"_id": 1})
    list(database.things.find({"_id": 1}).comment("profiled"))
    assert database.command("profile", 0)["was"] == 2
    (entry,) = database["system.profile"].find({"op": "query", "ns": f"{database.name}.things"})
    assert entry["command"]["comment"] == "profiled"
    assert entry["nreturned"] == 1
    assert "millis" in entry
    assert "ts" in entry


def test_profiler_records_comments(collection: Things) -> None:
    database = collection.database
    collection.insert_one({"_id": 1})
    database.command("profile", 2)
    collection.update_one({"_id": 1}, {"$set": {"a": 1}}, comment="change")
    collection.delete_one({"_id": 1}, comment={"why": "remove"})
    database["system.profile"].find_one({}, comment="read")
    database.command("profile", 0)
    comments = [entry["command"].get("comment") for entry in database["system.profile"].find()]
    assert comments == ["change", {"why": "remove"}, "read"]


def test_lower_ttl_interval_applies_immediately() -> None:
    with Server("--setParameter", "ttlMonitorSleepSecs=86400") as server, server.client() as client:
        client.db.events.create_index("at", expireAfterSeconds=0)
        client.db.events.insert_one({"at": datetime(2000, 1, 1)})
        client.admin.command("setParameter", ttlMonitorSleepSecs=1)
        until(lambda: client.db.events.count_documents({}) == 0, "expiry", timeout=60.0)


def test_current_op_lists_idle_connections_on_request(server: Server, client: Client) -> None:
    def idle(options: Document) -> list[Document]:
        match = {"$match": {"appName": "idler", "active": False}}
        return list(client.admin.aggregate([{"$currentOp": {"allUsers": True, **options}}, match]))

    with server.client(appName="idler") as idler:
        idler.admin.command("ping")
        assert idle({"idleConnections": True}) != []
        assert idle({}) == []


def test_diagnostic_commands_accept_what_mongod_accepts(client: Client, collection: Things) -> None:
    collection.insert_one({})
    client.admin.command("hello", fieldOfANewerDriver=1)
    assert collection.name in collection.database.command("dbhash")["collections"]
    assert len(list(collection.aggregate([{"$collStats": {"storageStats": {"unknown": 1}}}]))) == 1


def test_cluster_catalog_lists_one_database_or_all(client: Client, collection: Things) -> None:
    collection.insert_one({})
    pipeline = [{"$listClusterCatalog": {}}, {"$match": {"db": collection.database.name}}]
    for database in collection.database, client.admin:
        (entry,) = database.aggregate(pipeline)
        assert (entry["ns"], entry["type"], entry["sharded"]) == (collection.full_name, "collection", False)
