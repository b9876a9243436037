"""The guide's procedures, and the failures that it describes."""

import os
import re
import subprocess
import threading
from pathlib import Path

import pytest
from deployments import MONGODB_PASSWORD, Deployment
from migration import Migration
from pymongo import MongoClient, WriteConcern
from pymongo.errors import OperationFailure, PyMongoError
from workloads import APP_ROLES, fill, populate, random_write, running

from harness.certificates import Certificates
from harness.programs import REPOSITORY, mongod, quired
from harness.server import Server
from harness.waiting import TIMEOUT, eventually

GUIDE = REPOSITORY / "docs/src/operations/migrate.md"


@pytest.fixture
def source(migration: Migration) -> Deployment:
    migration.target.replica_set(quired(), 1, "--slowms", "-1", "--setParameter", "ttlMonitorSleepSecs=1")
    source = migration.source.replica_set(mongod("7.0.34"), 1, "--setParameter", "enableTestCommands=1")
    source.client.admin.command("createUser", "app", pwd="app", roles=APP_ROLES)
    source.client.shop.orders.insert_one({"_id": 1})
    return source


def restart(server: Server, flags: list[str]) -> None:
    server.stop(TIMEOUT)
    server.flags = flags
    server.start()


def test_guide(migration: Migration, source: Deployment, tmp_path: Path) -> None:
    text = GUIDE.read_text()
    roles = re.findall(r'"(\w+)"', re.search(r"roles: \[(.*?)\]", text, re.DOTALL)[1])
    source.client.admin.command("createUser", "migrate", pwd=MONGODB_PASSWORD, roles=roles)
    populate(source.client.shop, (7, 0))
    source.client.close()
    (tmp_path / "quired").symlink_to(quired())
    environment = os.environ | {
        "MONGODB": source.uri_of("migrate", MONGODB_PASSWORD),
        "QUIRE": migration.target.uri,
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
    }
    commands = re.findall(r"^quired migrate .*", text, re.MULTILINE)
    assert len(commands) >= 7
    for command in commands:
        if "--back" in command:
            populate(migration.target.client.later, (7, 0))
            migration.target.client.shop.load.delete_many({"load": 3})
            migration.target.client.later.command("createRole", "r", privileges=[], roles=[])
        subprocess.run(command, shell=True, env=environment, check=True)
    source.client = MongoClient(source.uri)
    migration.assert_equal()
    assert MONGODB_PASSWORD not in str(list(migration.target.client.local.oplog.rs.find()))
    assert "system.migration" not in migration.target.client.config.list_collection_names()


def test_failed_check_lists_everything_and_writes_nothing(migration: Migration, source: Deployment) -> None:
    new = migration.target.client
    source.client.shop.create_collection("odd", clusteredIndex={"key": {"_id": 1}, "unique": True}, collation={"locale": "de"})
    new.shop.orders.insert_one({"_id": "own"})
    report = migration.run("--from", source.uri_of("app", "app"), code=1)
    for finding in ("shop.odd: clustered", "shop.orders already exists", "local.oplog.rs", "admin.system.users", "setUserWriteBlockMode"):
        assert finding in report
    assert migration.status()["phase"] == "none"
    assert new.shop.list_collection_names() == ["orders"]
    for uri in (source.uri_of("unknown", MONGODB_PASSWORD), f"mongodb://root:{MONGODB_PASSWORD}/x@host"):
        migration.run("--from", uri, code=1)
    assert "the source is Quire" in migration.run("--from", migration.target.uri, code=1)


def test_filters_follow_renames(migration: Migration, source: Deployment) -> None:
    old, new = source.client, migration.target.client
    for collection in (old.shop.keep, old.shop.skip1, old.other.c):
        collection.insert_one({"_id": collection.name})
    migration.start("--include", "shop", "--exclude", "shop.skip*")
    old.shop.skip1.rename("entered")
    old.shop.keep.rename("skip2")
    migration.run("verify")
    assert sorted(new.shop.list_collection_names()) == ["entered", "orders"]
    assert new.shop.entered.find_one() == {"_id": "skip1"}
    assert "other" not in new.list_database_names()


def test_planted_differences_are_found_under_load(migration: Migration, source: Deployment) -> None:
    old, (member,) = source.client, source.members
    fill(old.busy, 30_000)
    old.shop.c.insert_many({"_id": n * 2, "a": 1, "b": 0.0} for n in range(45_000))
    old.shop.create_collection("gone")
    old.shop.orders.create_index("a")
    migration.start()

    # A standalone writes no oplog.
    replicated = member.flags
    at = replicated.index("--replSet")
    restart(member, replicated[:at] + replicated[at + 2 :])
    db = MongoClient(member.address, username="root", password=MONGODB_PASSWORD).shop
    # The ranges end at 39998 and 79996.
    changed = {0: {"a": 1.0, "b": 0.0}, 2: {"b": 0.0, "a": 1}, 39_998: {"a": 1, "b": -0.0}, 40_000: {"a": 2}, 79_996: {}}
    added, deleted = [-1, 39_999, 79_997, 90_001, "x"], [4, 39_996, 40_002, 79_998, 89_998]
    for key, document in changed.items():
        db.c.replace_one({"_id": key}, document)
    db.c.insert_many({"_id": it} for it in added)
    db.c.delete_many({"_id": {"$in": deleted}})
    db.gone.drop()
    db.create_collection("new")
    db.orders.drop_index("a_1")
    db.orders.create_index("b")
    db.command("collMod", "orders", validator={"a": 1})
    restart(member, replicated)
    old = source.client = MongoClient(source.uri)

    old.shop.command("profile", 2)
    assert old.shop.c.find_one({"a": 2}) and old.shop.c.count_documents({"_id": 10})
    with running(*[lambda rng: random_write(old.busy, rng, 30_000)] * 4):
        assert " 20 differences" in migration.run("verify", code=1)
    result = migration.status()["verification"]
    expected = [("shop.c", kind, str(it)) for kind, ids in [("changed", changed), ("missing", added), ("extra", deleted)] for it in ids]
    expected += [("shop.gone", "extraCollection", ""), ("shop.new", "missingCollection", "")]
    expected += [("shop.orders", kind, "") for kind in ("index", "index", "options")]
    assert sorted((it["ns"], it["kind"], it.get("id", "").strip('"')) for it in result["differences"]) == sorted(expected)
    assert sorted(it["result"] for it in result["queries"]) == ["different", "equal"]

    old.shop.c.update_one({"_id": "x"}, {"$set": {"a": 1}})
    assert "--recopy shop.c" in eventually(lambda: migration.status().get("error"), "the migration to stop")
    migration.run("resume", "--recopy", "shop.c,shop.gone,shop.new,shop.orders")
    migration.run("verify")
    migration.assert_equal()


def test_unknown_entry_stops_the_migration(migration: Migration, source: Deployment) -> None:
    old, new = source.client, migration.target.client
    migration.start()
    old.shop.create_collection("odd", clusteredIndex={"key": {"_id": 1}, "unique": True}, collation={"locale": "de"})
    old.shop.orders.insert_one({"_id": 2})
    assert "shop.odd" in eventually(lambda: migration.status().get("error"), "the migration to stop")
    assert "shop.odd" in migration.run("resume", code=1)
    assert "stopped" in migration.run("cutover", code=1)
    assert new.shop.orders.count_documents({}) == 1
    migration.run("resume", "--exclude", "shop.odd")
    migration.run("verify")
    assert new.shop.orders.count_documents({}) == 2


def test_failed_cutover_unblocks_the_source(migration: Migration, source: Deployment) -> None:
    migration.start()
    assert "admin.root is connected" in migration.run("cutover", code=1)
    failure = {"failCommands": ["appendOplogNote"], "errorCode": 2}
    source.client.admin.command("configureFailPoint", "failCommand", mode={"times": 1}, data=failure)
    assert "was undone" in migration.run("cutover", "--force", code=1)
    MongoClient(source.uri_of("app", "app")).shop.orders.insert_one({})
    with pytest.raises(OperationFailure, match="a migration is in progress"):
        migration.target.client.shop.command("createUser", "u", pwd="u", roles=[])
    migration.run("cutover", "--force")
    migration.assert_equal()


@pytest.mark.parametrize("w", [1, "majority"])
def test_lock_stops_users_who_bypass_the_write_block(migration: Migration, source: Deployment, w: int | str) -> None:
    orders = source.client.shop.get_collection("orders", write_concern=WriteConcern(w))
    migration.start()
    acknowledged = []

    def write() -> None:
        with pytest.raises(PyMongoError):
            while True:
                acknowledged.append(orders.insert_one({}).inserted_id)

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    assert "MongoDB is locked" in migration.run("cutover", "--lock")
    migration.run("resume", "--unlock")
    writer.join(60)
    assert set(migration.target.client.shop.orders.distinct("_id")) >= set(acknowledged)
    migration.assert_equal()


def test_without_authentication(migration: Migration) -> None:
    source, target = migration.source, migration.target
    old = source.spawn(mongod("7.0.34"), "--replSet", "rs0")
    with old.client(directConnection=True) as direct:
        direct.admin.command("replSetInitiate")
    for side, process in [(source, old), (target, target.spawn(quired()))]:
        side.uri = f"mongodb://{process.address}"
        side.client = MongoClient(side.uri)
    populate(source.client.shop, (7, 0))
    migration.start()
    migration.run("cutover")
    with pytest.raises(OperationFailure, match="blocked"):
        source.client.shop.types.insert_one({})
    populate(target.client.later, (7, 0))
    migration.run("cutover", "--back")
    migration.assert_equal()


def test_restored_backup_does_not_continue_by_itself(migration: Migration, tmp_path: Path) -> None:
    source, target = migration.source.replica_set(mongod("7.0.34")), migration.target
    backup, restored = tmp_path / "backup", tmp_path / "restored"
    (member,) = target.standalone(quired(), "--backupUrl", str(backup)).members
    populate(source.client.shop, (7, 0))
    migration.start()
    target.client.admin.command("quireBackup")
    subprocess.run([quired(), "restore", backup, "--dbpath", restored], check=True)
    member.stop()
    member.flags = ["--auth"]
    member.directory = str(restored)
    member.start()
    source.client.shop.load.delete_many({"host.b": 1})
    assert "restored" in eventually(lambda: migration.status().get("error"), "the migration to stop")
    assert "lacks the key" in migration.run("resume", code=1)
    migration.run("resume", "--from", source.uri)
    migration.run("cutover", "--force")
    migration.assert_equal()


def test_source_with_tls_and_x509(migration: Migration, tmp_path: Path) -> None:
    files = Certificates(tmp_path)
    flags = ["--tlsMode", "allowTLS", "--tlsCertificateKeyFile", str(files.server), "--tlsCAFile", str(files.authority)]
    source = migration.source.standalone(mongod("7.0.34"), *flags, "--setParameter", "enforceUserClusterSeparation=false")
    source.client["$external"].command("createUser", "CN=client,O=Quire", roles=[{"role": "backup", "db": "admin"}])
    source.client.shop.orders.insert_one({})
    migration.target.replica_set(quired())
    options = f"tls=true&tlsCAFile={files.authority}&tlsCertificateKeyFile={files.client}&authMechanism=MONGODB-X509"
    migration.run("--from", f"mongodb://{source.hosts}/?{options}")
    migration.assert_equal()
