"""Endless background work in one database delays no other, and can be ended."""

import datetime
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from operands import Document
from pymongo.collection import Collection
from pymongo.errors import ExecutionTimeout
from test_stalls import send

from harness.server import Client, Server
from harness.waiting import eventually

TASKS = ["ttl", "capped-trim", "index-builds"]
ABANDONED_TASK = "7148202"
LONG_JOB = 7148203
EXPIRED = datetime.datetime(2020, 1, 1)
LEVELS = 60

# Each "0" is tried as an array index and as a field name, so matching `nested()` takes exponential time.
# Deletes evaluate the filter too, as soon as the build has started.
ENDLESS_INDEX = {"key": {"x": 1}, "name": "endless", "partialFilterExpression": {"a" + ".0" * LEVELS: 5}}


def nested() -> Document:
    value: object = 1
    for _ in range(LEVELS):
        value = [{"0": value}]
    return {"a": value}


def tasks(client: Client) -> list[Document]:
    statuses = client.admin.command("serverStatus")["backgroundTasks"]
    return [statuses[name] for name in TASKS]


def builds(collection: Collection) -> list[str]:
    return collection.database.command("collStats", collection.name)["indexBuilds"]


def create_capped(collection: Collection, special: Document) -> None:
    collection.database.create_collection(collection.name, capped=True, size=10_000_000)
    collection.insert_many([*({} for _ in range(1500)), special, *({} for _ in range(500))])


def shrink(collection: Collection) -> None:
    """The insert evicts 1,000 documents, and leaves the rest to the background task."""
    collection.database.command("collMod", collection.name, cappedMax=1)
    collection.insert_one({})


@pytest.fixture
def busy() -> Iterator[Server]:
    """Returns a server on which each of the tasks computes endlessly for the database `hostile`."""
    with Server() as server, ExitStack() as held:
        hostile = held.enter_context(server.client()).hostile
        hostile.client.admin.command("setParameter", ttlMonitorEnabled=False)
        hostile.expiring.insert_one(nested() | {"at": EXPIRED})
        hostile.expiring.create_index("at", expireAfterSeconds=1)
        create_capped(hostile.capped, nested())

        for collection in [hostile.expiring, hostile.capped]:
            send(server, held, {"createIndexes": collection.name, "indexes": [ENDLESS_INDEX]}, 1)
        eventually(lambda: builds(hostile.expiring) and builds(hostile.capped), "the builds to start")
        server.kill()

        client = held.enter_context(server.start("--setParameter", "ttlMonitorSleepSecs=1").client())
        shrink(client.hostile.capped)
        eventually(lambda: all(task["runningMillis"] > 1500 for task in tasks(client)), "all tasks to be busy")
        yield server


@pytest.mark.tier2
def test_other_database_is_maintained_and_a_drop_ends_the_work(busy: Server) -> None:
    with busy.client() as client:
        other = client.other
        other.expiring.insert_one({"at": EXPIRED})
        other.expiring.create_index("at", expireAfterSeconds=1)
        create_capped(other.capped, {})
        shrink(other.capped)
        other.indexed.insert_one(nested())
        with pytest.raises(ExecutionTimeout):
            other.command("createIndexes", "indexed", indexes=[ENDLESS_INDEX], maxTimeMS=1000)

        eventually(lambda: other.expiring.count_documents({}) == 0, "the document to expire")
        eventually(lambda: other.capped.count_documents({}) == 1, "the capped collection to be trimmed")
        eventually(lambda: not builds(other.indexed), "the cancelled build to be dropped")

        for database in ["hostile", "other"]:
            client.drop_database(database)
        eventually(lambda: all(task["instances"] == 1 for task in tasks(client)), "the tasks of the databases to end")


@pytest.mark.tier2
def test_long_job_is_logged_and_releases_the_tombstones_of_later_drops(busy: Server) -> None:
    assert busy.wait_for_log(LONG_JOB, timeout=120)["attr"]["namespace"].startswith("hostile.")

    with busy.client() as client:
        indexes = [{"key": {f"field{number}": 1}, "name": f"index{number}"} for number in range(60)]
        for _ in range(400):
            client.other.command("createIndexes", "items", indexes=indexes)
            client.other.items.insert_one({})
            client.other.items.drop()
        eventually(lambda: all(task["failures"] > 0 for task in tasks(client)), "the jobs to be cancelled")


@pytest.mark.tier2
def test_shutdown_ends_the_work(busy: Server) -> None:
    assert busy.stop(timeout=120) == 0
    assert ABANDONED_TASK not in busy.log()
