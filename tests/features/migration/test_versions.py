"""Every kind of data and change moves from each kind of source, and back."""

import pytest
from migration import IS_LONG, Migration
from pymongo import MongoClient
from pymongo.errors import OperationFailure
from workloads import APP_ROLES, Application, mutate, populate, running

from harness.programs import mongod, quired
from harness.waiting import eventually

# No 4.4 binary is available. With that feature compatibility version, 5.0 writes its oplog format.
SOURCES = [("replica_set", "5.0.3", "4.4"), ("replica_set", "8.3.7", "8.3"), ("sharded", "7.0.34", "7.0")]
if IS_LONG:
    SOURCES += [("replica_set", it, it[:3]) for it in ("5.0.3", "6.0.16", "8.0.23")]
    SOURCES += [("sharded", it, it[:3]) for it in ("6.0.16", "8.0.23")]


def shard(client: MongoClient, name: str) -> None:
    """Spreads a collection over both shards, and moves documents between them."""
    collection = client.spread[name]
    collection.insert_many({"_id": n, "k": n} for n in range(100))
    collection.create_index("k")
    client.admin.command("shardCollection", collection.full_name, key={"k": 1})
    client.admin.command("split", collection.full_name, middle={"k": 50})
    other = "s1" if client.config.databases.find_one("spread")["primary"] == "s0" else "s0"
    client.admin.command("moveChunk", collection.full_name, find={"k": 50}, to=other, _waitForDelete=True)
    for n in (1, 90):
        collection.update_one({"_id": n, "k": n}, {"$set": {"k": 100 - n}})
    with client.start_session() as session:
        session.with_transaction(lambda it: collection.update_many({}, {"$inc": {"n": 1}}, session=it))


@pytest.mark.parametrize(("topology", "binary", "compatibility"), SOURCES)
def test_round_trip(migration: Migration, topology: str, binary: str, compatibility: str) -> None:
    source = getattr(migration.source, topology)(mongod(binary))
    target = migration.target.replica_set(quired())
    old, new, version = source.client, target.client, (int(compatibility[0]), int(compatibility[2]))
    if not binary.startswith(compatibility):
        old.admin.command("setFeatureCompatibilityVersion", compatibility)
    old.admin.command("createRole", "writer", privileges=[], roles=APP_ROLES)
    old.admin.command("createUser", "app", pwd="app", roles=["writer"])
    populate(old.copied, version)
    if topology == "sharded":
        shard(old, "copied")

    migration.start()
    migration.assert_equal()
    with pytest.raises(OperationFailure, match="a migration is in progress"):
        new.copied.types.insert_one({})
    mutate(old.copied, version)
    populate(old.followed, version)
    if topology == "sharded":
        shard(old, "followed")
        old.spread.copied.rename("renamed")
    assert " 0 differences" in migration.run("verify")
    migration.assert_equal()

    application = Application(*(MongoClient(it.uri_of("app", "app")) for it in (source, target)))
    writers = [application.write] * (64 if version >= (6, 0) else 0)
    # The way back needs a write rate that MongoDB can sustain, and the 8.x binaries are debug builds.
    pause = 0.5 if old.server_info()["debug"] else 0.05
    with running(*writers, pause=pause):
        eventually(lambda: not writers or application.is_on(0), "writes to MongoDB")
        migration.run("cutover", "--force")
        eventually(lambda: not writers or application.is_on(1), "writes to Quire")
    assert set(new.app.orders.distinct("_id")) >= {it[0] for it in application.acknowledged}

    migration.run("resume", "--unlock")
    mutate(new.followed, version)
    populate(new.returned, version)
    new.spread.followed.update_many({}, {"$inc": {"k": 30}})
    new.admin.command("createRole", "reader", privileges=[], roles=["readAnyDatabase"])
    new.admin.command("createUser", "late", pwd="late", roles=["reader"])
    with running(*writers, pause=pause):
        migration.run("cutover", "--back")
        eventually(lambda: not writers or application.is_on(0), "writes to MongoDB")
    assert set(old.app.orders.distinct("_id")) >= {it[0] for it in application.acknowledged}
    assert MongoClient(source.uri_of("late", "late")).returned.types.find_one()
    migration.run("finish")
    for client in (old, new):
        client.drop_database("app")
    migration.assert_equal()


@pytest.mark.tier1
def test_copy_follow_and_cut_over(migration: Migration) -> None:
    shop = migration.source.replica_set(mongod("8.0.23")).client.shop
    migration.target.replica_set(quired())
    populate(shop, (8, 0))

    migration.start()
    mutate(shop, (8, 0))
    assert " 0 differences" in migration.run("verify")

    migration.run("cutover", "--force")
    migration.assert_equal()
    migration.target.client.shop.types.insert_one({})


def test_standalone_is_copied_once(migration: Migration) -> None:
    populate(migration.source.standalone(mongod("7.0.34")).client.shop, (7, 0))
    migration.target.replica_set(quired())
    assert "copied once" in migration.start()
    migration.run("verify")
    migration.run("cutover")
    migration.assert_equal()
    migration.target.client.shop.types.insert_one({})
    assert "not keeping MongoDB up to date" in migration.run("cutover", "--back", code=1)
