"""Upgrades between this build and one with the next format version, and data directories of past releases."""

import json
import os
import shutil
import subprocess
import tarfile
from datetime import datetime
from pathlib import Path

import pytest
from pymongo.errors import OperationFailure
from writers import strict_writers

from harness.buckets import assert_equal_states
from harness.replica_set import ReplicaSet
from harness.security import ROOT, SYSTEM
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually

OLD, NEW = os.environ["QUIRE_BIN"], os.environ["QUIRE_NEXT_BIN"]
FIXTURES = Path(__file__).parent / "fixtures"
NEED_DOWNGRADE = 62


def finalise(client):
    return client.admin.command("quireFinalizeUpgrade", confirm=True)


def format_of(client):
    return client.admin.command("serverStatus")["formatVersion"]["current"]


def restart(server, program):
    assert server.stop() == 0
    server.program = program
    server.start()


def test_rolling_upgrade_and_rollback(tmp_path):
    backup = tmp_path / "backup"
    flags = [*TEST_COMMANDS, f"--backupUrl={backup}", f"--bucketUrl={tmp_path}/bucket"]
    with ReplicaSet(auth=True).start(3, *flags) as cluster, cluster.client() as client:
        first = format_of(client)
        with strict_writers(64, cluster.members, ROOT["password"]) as wait_for_writes:
            for program in (NEW, OLD, NEW):
                for member in [cluster.primary(), *cluster.secondaries()]:
                    restart(member, program)
                    cluster.wait_until_healthy()
                    wait_for_writes()
                    # Directly after a rollback, the primary may not yet have heard the member's version.
                    if cluster.primary().program == program == NEW and any(it.program == OLD for it in cluster.members):
                        with pytest.raises(OperationFailure, match="upgrade or remove"):
                            finalise(client)
            eventually(lambda: client.admin.command("quireBackup"), "a base backup")
            before = client.admin.command("ping")["operationTime"]
            assert format_of(client) == first
            eventually(lambda: finalise(client), "finalising")
            wait_for_writes()
        assert_equal_states(cluster)
        assert {format_of(cluster.direct(it)) for it in cluster.members} == {first + 1}
        client.admin.command("quireBackup")

        def restore(program, name, *options):
            return subprocess.run([program, "restore", backup, "--dbpath", tmp_path / name, *options], capture_output=True, text=True)

        assert f"data format {first + 1}" in restore(OLD, "a").stderr
        restore(OLD, "b", "--to", f"Timestamp({before.time}, {before.inc})").check_returncode()
        restore(NEW, "c").check_returncode()


@pytest.mark.tier1
def test_old_release_acknowledges_nothing_after_finalising():
    with ReplicaSet(auth=True).start(1) as cluster, cluster.client() as client:
        server = cluster.primary()
        restart(server, NEW)
        eventually(lambda: finalise(client), "finalising")
        arbiter = cluster.server()
        restart(arbiter, NEW)
        client.admin.command("setDefaultRWConcern", defaultWriteConcern={"w": 1})
        cluster.reconfigure(lambda members: [*members, {"_id": 2, "host": arbiter.address, "arbiterOnly": True}])
        with arbiter.client(directConnection=True, **SYSTEM) as direct:
            eventually(lambda: format_of(direct) == format_of(client), "the arbiter's format version")
        eventually(lambda: cluster.reconfigure(lambda members: members[:1]) or True, "the arbiter's removal")
        old = cluster.server()
        cluster.reconfigure(lambda members: [*members, {"_id": 1, "host": old.address}])
        assert old.wait(120) == NEED_DOWNGRADE
        reply = client.shop.command("insert", "c", documents=[{}], writeConcern={"w": 2, "wtimeout": 200})
        assert "writeConcernError" in reply
        # After a kill only the log has the new format; after a shutdown the data has it too.
        for end in (server.kill, server.stop):
            end()
            server.program = OLD
            with pytest.raises(AssertionError, match=f"(?s)code {NEED_DOWNGRADE}.*format version"):
                server.start()
            server.program = NEW
            server.start()
            eventually(client.shop.c.find_one, "the data")


def content(client):
    shop = client.shop
    search = [{"$search": {"text": {"path": "name", "query": "paper"}}}]
    found = {name: list(shop[name].find()) for name in ("items", "capped", "series", "view")}
    found |= {"fork": list(client.fork.items.find()), "search": list(shop.items.aggregate(search)), "indexes": shop.items.index_information()}
    return json.dumps(found, default=str)


def create_fixture(archive):
    """Leaves half of the writes in table files, and half only in the log."""
    with Server(*TEST_COMMANDS) as server, server.client() as client:
        shop = client.shop
        client.admin.command("createUser", ROOT["username"], pwd=ROOT["password"], roles=["root"])
        shop.create_collection("capped", capped=True, size=4096, max=3)
        shop.create_collection("series", timeseries={"timeField": "t"})
        shop.create_collection("view", viewOn="items", pipeline=[{"$limit": 2}])
        shop.items.create_index("name", unique=True, collation={"locale": "de"})
        for key in [("name", "text"), ("name", "hashed"), ("at", "2dsphere"), ("$**", 1)]:
            shop.items.create_index([key])
        shop.items.create_search_index({"definition": {"mappings": {"dynamic": True}}})
        for half in range(2):
            client.admin.command("fsync")
            client.admin.command("quireFork", "shop", to="fork", dropTarget=True)
            shop.items.insert_many({"name": f"paper {half} {n}", "at": [n, half], "large": "x" * 70_000 * (n == 0)} for n in range(20))
            shop.series.insert_many({"t": datetime(2026, 1, 1 + half, n // 60, n % 60), "n": n} for n in range(300))
            shop.capped.insert_many({"n": n} for n in range(5))
            with client.start_session() as session, session.start_transaction():
                shop.items.update_many({}, {"$inc": {"n": 1}}, session=session)
        Path(server.directory, "expected.json").write_text(content(client))
        server.kill()
        with tarfile.open(archive, "w:xz") as tar:
            tar.add(server.directory, ".", filter=lambda it: None if "/LOG" in it.name else it)


@pytest.mark.parametrize("program", [OLD, NEW], ids=["this", "next"])
@pytest.mark.parametrize("release", ["1.0.0-rc.1"])
@pytest.mark.tier1
def test_data_directory_of_a_release(tmp_path, release, program):
    archive = FIXTURES / f"data-{release}.tar.xz"
    if os.environ.get("QUIRE_UPDATE") and not archive.exists():
        create_fixture(archive)
    shutil.unpack_archive(archive, tmp_path)
    server = Server("--auth", directory=str(tmp_path))
    server.program = program
    with server, server.client(**ROOT) as client:
        finalise(client)
        assert content(client) == (tmp_path / "expected.json").read_text()
        assert client.shop.command("validate", "items", full=True)["valid"]
