"""Records a PyMongo program and verifies that a replay produces the same replies."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from typing import Any

import pytest
from pymongo import MongoClient
from pymongo.errors import DuplicateKeyError, OperationFailure

from harness.server import Server

Document = dict[str, Any]


def program(client: MongoClient[Document]) -> None:
    """Uses values that differ on each run: ids, cursors, sessions, times and resume tokens."""
    orders = client["shop"]["orders"]
    orders.create_index("item")
    with orders.watch() as stream:
        made = orders.update_one({"item": "ink"}, {"$currentDate": {"at": True}}, upsert=True)
        assert next(stream)["documentKey"] == {"_id": made.upserted_id}
        token = stream.resume_token
    orders.insert_many([{"item": "paper", "sheets": sheets} for sheets in range(200)])
    with orders.watch(resume_after=token) as stream:
        assert next(stream)["fullDocument"]["sheets"] == 0
    with client.start_session() as session, session.start_transaction():
        orders.delete_many({"sheets": {"$gte": 150}}, session=session)
        assert orders.count_documents({}, session=session) == 151
    assert len(list(orders.find({"item": "paper"}, batch_size=60))) == 150
    with pytest.raises(DuplicateKeyError):
        orders.insert_one({"_id": made.upserted_id})
    with pytest.raises(OperationFailure):
        orders.aggregate([{"$project": {"s": {"$sigmoid": "$sheets"}}}])


def run(*words: str | Path) -> tuple[int, str]:
    command = [os.environ["QUIRE_BIN"], *words]
    finished = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)
    return finished.returncode, finished.stdout + finished.stderr


def test_recording_replays_and_shows_version_differences(tmp_path: Path) -> None:
    flags = ("--setParameter", "enableTestCommands=1", "--record", str(tmp_path))
    with Server(*flags) as server, server.client(appname="shop") as client:
        program(client)
    code, output = run("replay", tmp_path)
    assert code == 0, output
    code, output = run("lint", tmp_path, "--versions", "8.2")
    assert code == 1, output
    assert "8.2 differs from 8.0 on 1 of" in output, output
    assert "$sigmoid" in output, output
