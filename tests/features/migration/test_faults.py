"""Kills and elections on both sides change nothing in the result."""

import random
import time
from contextlib import suppress

from deployments import Deployment
from migration import IS_LONG, Migration
from pymongo import MongoClient
from pymongo.errors import PyMongoError
from pymongo.read_concern import ReadConcern
from workloads import ACCOUNTS, APP_ROLES, fill, populate, random_ddl, random_write, running

from harness.programs import mongod, quired
from harness.waiting import eventually

FORWARD_FAULTS, REVERSE_FAULTS = (100, 20) if IS_LONG else (8, 4)
ITEMS = 60_000


def disturb(side: Deployment, rng: random.Random) -> None:
    primary = side.primary()
    if rng.random() < 0.5:
        with suppress(PyMongoError):
            side.client.admin.command("replSetStepDown", 1, secondaryCatchUpPeriodSecs=1, force=True)
    else:
        primary.kill()
        primary.start()
    side.primary()
    time.sleep(rng.uniform(0.2, 1.2))


def test_faults_during_copy_writes_and_ddl(migration: Migration) -> None:
    source = migration.source.replica_set(mongod("7.0.34"), 3)
    target = migration.target.replica_set(quired(), 3)
    source.client.admin.command("createUser", "app", pwd="app", roles=APP_ROLES)
    populate(source.client.shop, (7, 0))
    fill(source.client.shop, ITEMS)
    rng, copies = random.Random(1), 0

    def sees_whole_transactions(_: random.Random) -> None:
        accounts = target.client.shop.accounts.with_options(read_concern=ReadConcern("snapshot"))
        balances = [it["balance"] for it in accounts.find()]
        assert len(balances) < ACCOUNTS or sum(balances) == 0

    def load(side: Deployment) -> object:
        # With w: 1, a killed MongoDB primary rolls writes back.
        db = MongoClient(side.uri_of("app", "app"), w=1, timeoutMS=5000).shop
        return running(*[lambda it: random_write(db, it, ITEMS)] * 2, lambda it: random_ddl(db, it), sees_whole_transactions)

    with load(source):
        assert target.client.admin.command("quireMigrate", "start", sourceUri=source.uri)["passed"]
        for n in range(FORWARD_FAULTS):
            status = migration.status()
            assert "error" not in status
            copies += status["phase"] == "copying"
            disturb(source if n % 4 == 1 else target, rng)
            if n % 20 == 10:
                # Verify first, because the new copy would hide a difference.
                migration.run("verify")
                eventually(lambda: target.client.admin.command("quireMigrate", "resume", recopy=["*"]), "a new copy")
        migration.run("verify")
    assert copies
    migration.run("cutover", "--force")
    migration.assert_equal()

    with load(target):
        for n in range(REVERSE_FAULTS):
            disturb(source if n % 4 == 1 else target, rng)
    migration.run("resume")
    migration.run("cutover", "--back")
    migration.assert_equal()
