"""Drives `quired migrate`, and compares both sides independently of it."""

import hashlib
import os
import subprocess
from dataclasses import dataclass
from typing import Any

import bson
from bson.raw_bson import DEFAULT_RAW_BSON_OPTIONS
from deployments import MONGODB_PASSWORD, Deployment
from pymongo import MongoClient

from harness.programs import quired
from harness.waiting import eventually

IS_LONG = bool(os.environ.get("QUIRE_LONG"))
INTERNAL = {"admin", "config", "local", "quire_migration"}


@dataclass
class Migration:
    source: Deployment
    target: Deployment

    def run(self, *arguments: str, code: int = 0) -> str:
        command = [quired(), "migrate", *arguments, "--to", self.target.uri]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300)
        assert done.returncode == code, done.stdout
        assert MONGODB_PASSWORD not in done.stdout
        return done.stdout

    def start(self, *arguments: str, code: int = 0) -> str:
        return self.run("--from", self.source.uri, *arguments, code=code)

    def status(self) -> dict[str, Any]:
        return eventually(lambda: self.target.client.admin.command("quireMigrationStatus"), "the status")

    def assert_equal(self) -> None:
        theirs, ours = (eventually(lambda: fingerprint(it.client), "a scan") for it in (self.source, self.target))
        assert ours == theirs


def fingerprint(client: MongoClient) -> dict[str, Any]:
    """Returns each collection's document count, content hash, index names and main options."""
    found = {}
    for name in set(client.list_database_names()) - INTERNAL:
        database = client.get_database(name, DEFAULT_RAW_BSON_OPTIONS)
        for entry in client[name].list_collections():
            if entry["name"].startswith("system.") and entry["name"] != "system.js":
                continue
            collection, options = database[entry["name"]], entry["options"]
            documents = [bytes(it.raw) for it in collection.find()]
            if entry["type"] == "timeseries":
                documents = [bson.encode(dict(sorted(bson.decode(it).items()))) for it in documents]
            digest = hashlib.md5(b"".join(documents if options.get("capped") else sorted(documents)))
            indexes = [] if entry["type"] == "view" else sorted(client[name][entry["name"]].index_information())
            main = [options.get(it) for it in ("validator", "pipeline", "capped", "timeseries")]
            found[collection.full_name] = (len(documents), digest.hexdigest(), indexes, main)
    return found
