"""The runbook's routine procedures, on one set with authentication and a long log, while an application writes."""

import base64
import json
import os
import shutil
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
from pymongo import MongoClient
from pymongo.errors import OperationFailure
from runbook import executes

from harness.disks import fill_disk, is_out_of_disk_space, small_disk
from harness.programs import reserve_port
from harness.replica_set import ReplicaSet
from harness.security import KEY, ROOT, SYSTEM
from harness.server import Server
from harness.shop import LONG_LOG_MEGABYTES, application, assert_replicated, write_long_log
from harness.waiting import eventually


@pytest.fixture(scope="module")
def shared() -> Iterator[ReplicaSet]:
    with ReplicaSet(auth=True) as cluster:
        write_long_log(cluster.start(3))
        yield cluster


@pytest.fixture
def cluster(shared: ReplicaSet) -> Iterator[ReplicaSet]:
    with application(shared):
        yield shared
    shared.wait_until_healthy()
    assert_replicated(shared)


def restart(cluster: ReplicaSet, member: Server, *flags: str) -> None:
    assert member.stop() == 0
    member.start(*flags)
    cluster.wait_until_healthy()


def replace(cluster: ReplicaSet, old: Server, new: Server) -> None:
    old.destroy()
    cluster.members.remove(old)
    cluster.reconfigure(
        lambda members: [member for member in members if member["host"] != old.address]
    )
    cluster.add(new)


def step_down(cluster: ReplicaSet) -> Server:
    former = cluster.primary()
    cluster.admin("replSetStepDown", 60)
    assert cluster.primary() is not former
    # Later tests may need this member as primary.
    cluster.direct(former).admin.command("replSetFreeze", 0)
    return former


@executes("Initiate a replica set")
def test_set_is_initiated_on_the_member_that_has_data() -> None:
    with Server(is_secured=False) as standalone, ReplicaSet(auth=True) as cluster:
        with standalone.client() as client:
            client.shop.before.insert_one({"_id": 1})
        standalone.stop()
        cluster.initiate(
            [cluster.server(directory=standalone.directory), cluster.server(), cluster.server()]
        )
        for member in cluster.members:
            assert cluster.direct(member).shop.before.find_one() == {"_id": 1}


@executes("Monitor a replica set", "Enable authentication")
def test_status_and_metrics(cluster: ReplicaSet) -> None:
    member, port = cluster.secondaries()[0], reserve_port()
    restart(cluster, member, "--httpPort", str(port))

    def get(path: str, login: str = "") -> str:
        headers = (
            {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"} if login else {}
        )
        request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers=headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as reply:
            return reply.read().decode()

    status = cluster.admin("replSetGetStatus")
    assert all(shown["health"] == 1 and shown["optimeDate"] for shown in status["members"])
    assert sorted(status["quire"]["voters"]) == sorted(shown["_id"] for shown in status["members"])
    get("/healthz")
    get("/readyz")
    with pytest.raises(urllib.error.HTTPError, match="401"):
        get("/metrics")
    cluster.admin(
        "createUser", "monitor", pwd="watch", roles=["clusterMonitor"], writeConcern={"w": 3}
    )
    metrics = get("/metrics", "monitor:watch")
    assert "quire_replica_set_state 2" in metrics
    assert (
        "quire_replica_set_member_lag_seconds" in metrics
        and "quire_oplog_window_seconds" in metrics
    )
    assert not [line for line in member.lines if '"s":"E"' in line or '"s":"F"' in line]


@executes("Restart or stop a member", "Safety rules")
def test_primary_is_stopped_and_killed(cluster: ReplicaSet) -> None:
    restart(cluster, cluster.primary())
    primary = cluster.primary()
    primary.kill()
    primary.start()


@executes("Upgrade the members")
def test_rolling_restart(cluster: ReplicaSet) -> None:
    for member in cluster.secondaries():
        restart(cluster, member)
    restart(cluster, step_down(cluster))


@executes("Replace a member")
def test_every_member_is_replaced_at_a_new_address(cluster: ReplicaSet) -> None:
    for old in list(cluster.members):
        if old is cluster.primary():
            step_down(cluster)
        replace(cluster, old, cluster.server())


def move(cluster: ReplicaSet, member: Server) -> None:
    old_address = member.address
    member.stop()
    member.port = reserve_port()
    member.start()
    cluster.reconfigure(
        lambda members: [
            m | {"host": member.address} if m["host"] == old_address else m for m in members
        ]
    )
    eventually(
        lambda: cluster.direct(member).admin.command("replSetStepUp"), "the moved member to be elected"
    )


@executes("Move a member to another address")
def test_moved_primary_adds_a_member(cluster: ReplicaSet) -> None:
    moved, other = cluster.secondaries()
    move(cluster, moved)
    cluster.wait_until_healthy()
    replace(cluster, other, cluster.server())


@executes("Move a member to another address")
def test_member_that_missed_a_move_catches_up() -> None:
    with ReplicaSet(auth=True) as cluster:
        moved, absent, *_ = cluster.start(5).secondaries()
        absent.stop()
        cluster.members.remove(absent)
        move(cluster, moved)
        cluster.members.append(absent.start())
        cluster.wait_until_healthy()
        cluster.direct(cluster.primary()).shop.command(
            "insert", "marks", documents=[{}], writeConcern={"w": 5}, maxTimeMS=60_000
        )


@executes("Recover a member that lost its disk", "Replace a member")
def test_wiped_member_returns_at_its_address(cluster: ReplicaSet) -> None:
    member = cluster.primary()
    member.kill()
    shutil.rmtree(member.directory)
    os.mkdir(member.directory)
    member.start()


@executes("Corrupt files")
def test_member_with_a_damaged_log_heals(cluster: ReplicaSet) -> None:
    member = cluster.secondaries()[0]
    member.stop()
    for segment in (path for path in Path(member.directory, "log").iterdir() if path.is_file()):
        with segment.open("r+b") as file:
            file.seek(5000)
            file.write(b"damage")
    member.start()


@executes("Inspect a member's data")
def test_member_is_opened_without_its_set(cluster: ReplicaSet) -> None:
    member = cluster.secondaries()[0]
    member.stop()
    with Server("--auth", directory=member.directory, is_secured=False) as alone:
        with alone.client(**ROOT) as client:
            assert client.shop.bulk.count_documents({}) == LONG_LOG_MEGABYTES * 10
            assert client.shop.command("validate", "bulk")["valid"]
            with pytest.raises(OperationFailure):
                client.shop.command("insert", "marks", documents=[{}])
        alone.stop()
    subprocess.run(
        [member.program, "--dbpath", member.directory, "--repair"], check=True, capture_output=True
    )
    member.start()


@executes("Disk full")
def test_full_primary_steps_down_and_catches_up(cluster: ReplicaSet, tmp_path: Path) -> None:
    with small_disk(tmp_path) as directory:
        small = cluster.server(directory=directory)
        replace(cluster, cluster.secondaries()[0], small)
        eventually(
            lambda: cluster.direct(small).admin.command("replSetStepUp"), "the member to be elected"
        )
        cluster.wait_until_healthy()
        fill_disk(tmp_path / "ballast", 30 << 20)

        eventually(lambda: is_out_of_disk_space(cluster.direct(small)), "OutOfDiskSpace")
        assert cluster.direct(small).shop.bulk.find_one()
        step_down(cluster)
        cluster.direct(cluster.primary()).shop.marks.insert_one({})
        (tmp_path / "ballast").unlink()
        cluster.direct(cluster.primary()).shop.command(
            "insert", "marks", documents=[{}], writeConcern={"w": 3}
        )
        replace(cluster, small, cluster.server())


@executes("Change or reset a password")
def test_lost_password_is_reset_with_the_key(cluster: ReplicaSet) -> None:
    cluster.admin("createUser", "owner", pwd="forgotten", roles=["root"])
    with cluster.client(**SYSTEM) as system:
        system.admin.command("updateUser", "owner", pwd="remembered")
    with cluster.client(username="owner", password="remembered") as owner:
        assert owner.shop.bulk.find_one()
    with (
        cluster.client(username="owner", password="forgotten") as owner,
        pytest.raises(OperationFailure),
    ):
        owner.shop.bulk.find_one()


@executes("Rotate the key")
def test_key_is_rotated_without_an_outage() -> None:
    new = "YW5vdGhlciBrZXk="
    with ReplicaSet(auth=True) as cluster:
        write_long_log(cluster.start(3))
        with application(cluster):
            for keys in ((KEY, new), (new, KEY), (new,)):
                cluster.key_file.write_text("".join(f"- {key}\n" for key in keys))
                for member in cluster.members:
                    restart(cluster, member)
            cluster.add(cluster.server())
        assert_replicated(cluster)
        with cluster.client(**SYSTEM) as with_old_key, pytest.raises(OperationFailure):
            with_old_key.shop.bulk.find_one()


@executes("Change or reset a password")
def test_lost_password_of_a_standalone_is_reset_without_authentication() -> None:
    server = Server(is_secured=False)
    try:
        with server.start("--auth").client() as first:
            first.admin.command("createUser", "root", pwd="forgotten", roles=["root"])
        server.stop()
        with server.start("--noauth").client() as anonymous:
            anonymous.admin.command("updateUser", "root", pwd=ROOT["password"])
        server.stop()
        with server.start("--auth").client(**ROOT) as root:
            root.shop.marks.insert_one({})
    finally:
        server.destroy()


@executes("Enable the audit log")
def test_audit_log_is_filtered_and_rotated(cluster: ReplicaSet, tmp_path: Path) -> None:
    member, path = cluster.secondaries()[0], tmp_path / "audit.json"
    kinds = '{ atype: { $in: ["authenticate", "authCheck", "createUser", "dropCollection"] } }'
    restart(
        cluster,
        member,
        "--auditDestination",
        "file",
        "--auditPath",
        str(path),
        "--auditFilter",
        kinds,
    )
    eventually(
        lambda: cluster.direct(member).admin.command("replSetStepUp"), "the member to be elected"
    )
    cluster.wait_until_healthy()
    shop = cluster.direct(member).shop
    shop.command("createUser", "audited", pwd="secret", roles=[])
    shop.create_collection("audited").drop()
    with MongoClient(
        member.address,
        directConnection=True,
        username="audited",
        password="secret",
        authSource="shop",
    ) as user:
        with pytest.raises(OperationFailure):
            user.shop.bulk.find_one()
    logged = {json.loads(line)["atype"] for line in path.read_text().splitlines()}
    assert logged == {"authenticate", "authCheck", "createUser", "dropCollection"}
    cluster.direct(member).admin.command("logRotate", "audit")
    assert "createUser" not in path.read_text() and len(list(tmp_path.iterdir())) == 2
