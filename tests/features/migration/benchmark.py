"""`make bench WORKLOAD=migration`. QUIRE_RECORDS sets the number of documents."""

import os
import random
import re
import subprocess
import time
from pathlib import Path

import pytest
from deployments import Deployment
from migration import Migration
from pymongo import MongoClient
from workloads import APP_ROLES, Application, running

from harness.programs import mongod, quired, tool
from harness.waiting import eventually

RECORDS = int(os.environ.get("QUIRE_RECORDS", 500_000))


def test_copy_and_lag(migration: Migration) -> None:
    program = mongod("7.0.34")
    rng = random.Random(1)
    source, target = migration.source.replica_set(program), migration.target.replica_set(quired(), 1, "--wiredTigerCacheSizeGB", "0.5")
    orders = source.client.shop.orders
    orders.insert_many({"customer": rng.randrange(10**5), "n": 0, "note": rng.randbytes(200).hex()} for _ in range(RECORDS))
    orders.create_index("customer")
    tools = tool("mongo-tools")
    other = Deployment("root", "secret")
    try:
        uri, options = other.replica_set(program).uri, "--quiet --archive --authenticationDatabase admin"
        started = time.monotonic()
        pipe = f"{tools}/mongodump '{source.uri}' -d shop {options} | {tools}/mongorestore '{uri}' {options}"
        subprocess.run(pipe, shell=True, check=True)
        baseline = time.monotonic() - started
    finally:
        other.destroy()
    started = time.monotonic()
    migration.start()
    seconds = time.monotonic() - started
    peak = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{target.members[0].pid}/status").read_text())[1])
    print(f"\ncopy: {seconds:.1f} s, {baseline / seconds:.2f} times as fast as a dump; peak memory {peak >> 10} MiB")

    def write(rng: random.Random) -> None:
        first = rng.randrange(10**5)
        orders.update_many({"customer": {"$gte": first, "$lt": first + 100}}, {"$inc": {"n": 1}})
        orders.insert_many([{"n": 0} for _ in range(500)])

    lags, started = [], time.monotonic()
    with running(*[write] * 4):
        while time.monotonic() < started + 10:
            marker, written = orders.insert_one({}).inserted_id, time.monotonic()
            eventually(lambda: target.client.shop.orders.find_one(marker), "the marker")
            lags.append(time.monotonic() - written)
    print(f"lag: at most {max(lags):.2f} s at {migration.status()['changes'] / (time.monotonic() - started):.0f} changes/s")


@pytest.mark.parametrize("topology", ["replica_set", "sharded"])
def test_pause(migration: Migration, topology: str) -> None:
    sides = getattr(migration.source, topology)(mongod("7.0.34")), migration.target.replica_set(quired())
    sides[0].client.admin.command("createUser", "app", pwd="app", roles=APP_ROLES)
    migration.start()
    application = Application(*(MongoClient(it.uri_of("app", "app"), minPoolSize=64) for it in sides))
    application.sides[1].admin.command("ping")
    with running(*[application.write] * 64):
        for side, flag in enumerate(["--force", "--back"]):
            eventually(lambda: application.is_on(side), "writes")
            first = len(application.acknowledged) - 1
            migration.run("cutover", flag)
            eventually(lambda: application.is_on(1 - side), "writes")
            times = sorted(it[2] for it in application.acknowledged[first:])
            print(f"\n{topology}, cutover {flag}: no write for {max(b - a for a, b in zip(times, times[1:])):.2f} s")
