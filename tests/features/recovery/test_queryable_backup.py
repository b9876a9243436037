"""`--queryableBackupMode`: a read-only server on a backup."""

import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

import bson
import pytest
from dataset import assert_same, image, measurement, populate
from pymongo.errors import OperationFailure, PyMongoError
from runbook import executes
from tools import run_tool

from harness.replica_set import ReplicaSet
from harness.security import ROOT
from harness.server import Server
from harness.waiting import eventually

NOTES = 3000
# Enough megabytes that readahead from other collections cannot cache all of them.
COLD = 30
SEARCH = [{"$search": {"text": {"query": "needle", "path": "text"}}}]


@dataclass
class Backup:
    path: Path
    time: str
    image: dict[str, Any]


def serving(backup: Path, *flags: str, directory: str | None = None) -> Server:
    return Server("--queryableBackupMode", "--backupUrl", str(backup), *flags, directory=directory, is_secured=False)


def files(directory: Path) -> dict[Path, int]:
    return {path: path.stat().st_mtime_ns for path in directory.rglob("*")}


@pytest.fixture(scope="module")
def backup(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Backup]:
    """A replica set's backup, with a time between two base backups. No test may modify it."""
    path = tmp_path_factory.mktemp("backup")
    with ReplicaSet(auth=True) as cluster:
        cluster.start(1, "--backupUrl", str(path), "--setParameter", "ttlMonitorEnabled=false")
        client = cluster.direct(cluster.primary())
        populate(client)
        app = client.app
        app.notes.insert_many({"_id": n, "text": "hay", "pad": bytes(4000)} for n in range(NOTES))
        app.notes.create_search_index({"definition": {"mappings": {"dynamic": True}}})
        app.create_collection("series", timeseries={"timeField": "at", "metaField": "of"})
        app.series.insert_many(map(measurement, range(2000)))
        app.expired.create_index("at", expireAfterSeconds=1)
        app.expired.insert_one({"at": datetime(2000, 1, 1)})
        app.dropped.insert_one({})
        eventually(lambda: cluster.admin("quireBackup"), "a base backup")
        app.notes.update_one({"_id": 7}, {"$set": {"text": "needle"}})
        app.notes.delete_one({"_id": 8})
        app.series.insert_many(map(measurement, range(2000, 2500)))
        at, expected = app.command("drop", "dropped")["operationTime"], image(client)
        app.notes.update_one({"_id": 9}, {"$set": {"text": "needle"}})
        app.cold.insert_many({"pad": bytes(1 << 20)} for _ in range(COLD))
        cluster.admin("quireBackup")
    before = files(path)
    yield Backup(path, f"{at.time}:{at.inc}", expected)
    assert files(path) == before


@executes("Query a backup without restoring it")
@pytest.mark.tier1
def test_serves_a_past_state(backup: Backup, tmp_path: Path) -> None:
    with serving(backup.path, "--auth", "--backupTime", backup.time) as server:
        with server.client() as anonymous, pytest.raises(OperationFailure, match="authentication"):
            anonymous.app.notes.find_one()
        with server.client(**ROOT) as client:
            assert_same(image(client), backup.image)
            assert client.app.series.count_documents({}) == 2500
        run_tool("mongodump", server.address, "--out", str(tmp_path))
        assert len(bson.decode_all((tmp_path / "app/notes.bson").read_bytes())) == NOTES - 1


def test_restart_at_another_time_rebuilds_search_indexes(backup: Backup) -> None:
    with serving(backup.path) as server, server.client() as client:

        def found() -> set[int]:
            return {note["_id"] for note in client.app.notes.aggregate(SEARCH)}

        eventually(lambda: found() == {7, 9}, "the latest results")
        assert server.stop() == 0
        server.start("--backupTime", backup.time)
        eventually(lambda: found() == {7}, "the earlier results")
        server.kill()
        with pytest.raises(AssertionError, match="temporary files of --queryableBackupMode"):
            Server(directory=server.directory, is_secured=False).start()
        server.start()


def test_data_never_changes(backup: Backup) -> None:
    with serving(backup.path, "--setParameter", "ttlMonitorSleepSecs=1") as server, server.client() as client:
        for command in [
            {"insert": "notes", "documents": [{}]},
            {"dropDatabase": 1},
            {"aggregate": "notes", "pipeline": [{"$out": "copy"}], "cursor": {}},
            {"createUser": "new", "pwd": "secret", "roles": []},
        ]:
            with pytest.raises(OperationFailure, match="read-only mode: this server reads a backup"):
                client.app.command(command)
        with pytest.raises(OperationFailure):
            client.admin.command("quireBackup", takeOver=True)
        time.sleep(2.5)
        assert client.app.expired.count_documents({}) == 1


def test_existing_data_directory_is_untouched(backup: Backup, tmp_path: Path) -> None:
    Server(directory=str(tmp_path), is_secured=False).start().stop()
    before = files(tmp_path)
    with pytest.raises(AssertionError, match="requires an empty --dbpath"):
        serving(backup.path, directory=str(tmp_path)).start()
    assert files(tmp_path) == before


@pytest.mark.parametrize(
    ("flag", "error"),
    [
        ("--replSet=rs0", "conflicts with --replSet"),
        ("--bucketUrl=/unused", "conflicts with --bucketUrl"),
        ("--discardLogFrom=5", "conflicts with --discardLogFrom"),
        ("--backupTime=Tuesday", "Bad value for --backupTime"),
        ("--backupTime=2001-01-01T00:00:00Z", "the oldest restorable time"),
    ],
)
def test_invalid_options_are_rejected(backup: Backup, tmp_path: Path, flag: str, error: str) -> None:
    with pytest.raises(AssertionError, match=error):
        serving(backup.path, flag, directory=str(tmp_path)).start()


def test_reads_an_encrypted_backup_without_first_keys(tmp_path: Path) -> None:
    fixture = Path(__file__).parents[2] / "system/backup/fixtures/format-1"
    key = tmp_path / "key"
    key.write_text("a" * 32)
    for at, expected in map(str.split, (fixture / "expected.txt").read_text().splitlines()):
        with serving(fixture, "--backupKeyFile", str(key), "--backupTime", at) as server, server.client() as client:
            assert client.shop.command("dbHash")["md5"] == expected
            assert client.shop.command("validate", "orders")["valid"]


@pytest.mark.parametrize(("is_outage", "error"), [(True, "object storage is unavailable"), (False, "has expired")])
def test_failed_download_can_be_retried(backup: Backup, tmp_path: Path, is_outage: bool, error: str) -> None:
    copy = shutil.copytree(backup.path, tmp_path / "backup")
    chunks, hidden = copy / "chunks", tmp_path / "hidden"
    with serving(copy, "--auth") as server, server.client(**ROOT) as client:
        client.admin.command("ping")
        chunks.rename(hidden)
        if is_outage:
            chunks.symlink_to(chunks)
        with pytest.raises(PyMongoError, match=error):
            list(client.app.cold.find())
        chunks.unlink(missing_ok=True)
        hidden.rename(chunks)
        assert len(list(client.app.cold.find())) == COLD
