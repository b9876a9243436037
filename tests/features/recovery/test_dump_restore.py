"""mongodump and mongorestore between Quire and mongod, in every direction."""

import random
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

import dataset
import ddl
import pytest
from bson import ObjectId
from conftest import Servers
from dataset import CLERK, Writer, assert_same, image
from pymongo import MongoClient
from pymongo.errors import OperationFailure
from tools import run_tool

from harness.proxy import Proxy
from harness.replica_set import ReplicaSet
from harness.security import ROOT, SYSTEM
from harness.waiting import eventually


class Transfer:
    """A populated source and an empty target."""

    def __init__(self, source: ReplicaSet, target: ReplicaSet) -> None:
        self._target_cluster = target
        self.source_server, self.target_server = source.members[0], target.members[0]
        self.source, self.target = (
            source.direct(self.source_server),
            target.direct(self.target_server),
        )
        self.source.drop_database("ddl_early")
        self.source.drop_database("ddl_late")
        if "shop" not in self.source.list_database_names():
            dataset.populate(self.source)
        dataset.wipe(self.target)

    def dump(self, *flags: str) -> None:
        run_tool("mongodump", self.source_server.address, *flags)

    def dump_with_oplog(
        self, *flags: str, during: Callable[[dict[str, Any]], None], at_end: Callable[[], None]
    ) -> None:
        """Calls `during` before each request inside the oplog's window, and `at_end` before the window closes."""
        positions_read = 0

        def before(command: dict[str, Any]) -> None:
            nonlocal positions_read
            if command.get("find") == "oplog.rs" and command.get("sort") == {"$natural": -1}:
                positions_read += 1
                if positions_read == 2:
                    at_end()
            elif positions_read == 1:
                during(command)

        with Proxy(self.source_server.port, before_command=before) as proxy:
            run_tool("mongodump", proxy.address, "--oplog", "--numParallelCollections=1", *flags)
        assert positions_read == 2

    def restore(self, *flags: str, login: dict[str, str] = ROOT) -> None:
        run_tool("mongorestore", self.target_server.address, *flags, login=login)
        # The restore may have replaced the user, which ends its sessions.
        self._target_cluster.forget_clients()
        self.target = self._target_cluster.direct(self.target_server)

    def verify(self) -> None:
        assert_same(image(self.target), image(self.source))
        for name in ("orders", "weather", "ticks"):
            report = self.target.shop.command("validate", name)
            assert report["valid"] and not report.get("nNonCompliantDocuments"), report
        # mongod answers this from the bounds and the ids of buckets.
        recent = {"at": {"$gt": dataset.measurement(100)["at"]}, "x": {"$lt": 140}}
        assert self.target.shop.weather.count_documents(
            recent
        ) == self.source.shop.weather.count_documents(recent)
        with MongoClient(self.target_server.address, directConnection=True, **CLERK) as clerk:
            assert clerk.shop.orders.find_one()
            with pytest.raises(OperationFailure, match="not authorized"):
                clerk.shop.values.find_one()


@pytest.fixture(params=["quire-quire", "mongod-quire", "quire-mongod"])
def transfer(request: pytest.FixtureRequest, servers: Servers) -> Transfer:
    source, target = request.param.split("-")
    return Transfer(servers(source, "source"), servers(target, "target"))


@pytest.mark.tier1
def test_full_dump(transfer: Transfer, tmp_path: Path) -> None:
    transfer.dump(f"--out={tmp_path}")
    transfer.restore(f"--dir={tmp_path}")
    transfer.verify()


def test_archive_of_one_database_replaces_existing_data(transfer: Transfer, tmp_path: Path) -> None:
    common = (f"--archive={tmp_path}/dump", "--gzip", "--db=shop")
    transfer.target.shop.orders.insert_one({"stale": True})
    transfer.target.shop.create_collection("weather", timeseries={"timeField": "t"}).insert_one(
        {"t": dataset.START}
    )
    transfer.dump(*common, "--dumpDbUsersAndRoles")
    transfer.restore(*common, "--restoreDbUsersAndRoles", "--drop", "--preserveUUID")
    transfer.verify()
    original, restored = (
        next(c.shop.list_collections(filter={"name": "orders"}))
        for c in (transfer.source, transfer.target)
    )
    assert restored["info"]["uuid"] == original["info"]["uuid"]


@pytest.mark.parametrize("form", ["directory", "archive"])
def test_oplog_replay_with_concurrent_writes(transfer: Transfer, tmp_path: Path, form: str) -> None:
    writer = Writer(transfer.source)
    written = ("orders", "capped", "values", "system.buckets.weather", "system.buckets.ticks")

    def during(command: dict[str, Any]) -> None:
        if (
            command.get("find", command.get("collection")) in written
            or "listCollections" in command
        ):
            writer.advance()

    def at_end() -> None:
        writer.advance()
        writer.advance()
        writer.stop()

    archive = f"--archive={tmp_path}/dump"
    transfer.dump_with_oplog(
        archive if form == "archive" else f"--out={tmp_path}", during=during, at_end=at_end
    )
    assert writer.rounds >= 7
    if form == "archive":
        transfer.restore("--oplogReplay", archive, "--drop", "--preserveUUID", login=SYSTEM)
    else:
        transfer.restore("--oplogReplay", f"--dir={tmp_path}")
    transfer.verify()


def test_oplog_replay_with_ddl_and_user_changes(transfer: Transfer, tmp_path: Path) -> None:
    """The dump already has the effects in `ddl_early`, and only the oplog has those in `ddl_late`."""

    def during(command: dict[str, Any]) -> None:
        if "listDatabases" in command:
            for step in ddl.CREATE:
                ddl.run(transfer.source.ddl_early, step)

    def at_end() -> None:
        late = transfer.source.ddl_late
        for step in ddl.CREATE + ddl.MODIFY + ddl.DROP:
            ddl.run(late, step)
        late.series.insert_one(dataset.measurement(1))
        transfer.source.shop.command("updateUser", "clerk", customData={"desk": ObjectId()})

    transfer.dump_with_oplog(f"--out={tmp_path}", during=during, at_end=at_end)
    # On mongod, no built-in role may replay changes of views.
    transfer.restore(
        "--oplogReplay",
        f"--dir={tmp_path}",
        login=SYSTEM if transfer.target_server.is_mongod else ROOT,
    )
    assert {"ddl_early", "ddl_late"} <= set(transfer.target.list_database_names())
    transfer.verify()


@pytest.mark.parametrize("product", ["quire", "mongod"])
def test_time_series_replay_converges_from_every_overlap(servers: Servers, product: str) -> None:
    """Whenever a dump reads the buckets, replaying the whole oplog over them gives the final measurements."""
    transfer = Transfer(servers(product, "source"), servers("quire", "target"))
    source, target = transfer.source.ddl_late, transfer.target.ddl_late
    options = {"timeField": "at", "metaField": "of"}
    series, pick = (
        source.create_collection("series", timeseries=options),
        random.Random(1).randrange,
    )
    start = source.command("ping")["operationTime"]
    dumps = []
    for step in range(12):
        if step % 5 == 3:
            series.delete_many({"x": {"$lt": 30 * step}})
        elif step % 5 == 4:
            series.update_many({"of.sensor": 0}, {"$set": {"of.site": step}})
        else:
            values = [pick(2000) for _ in range(1 + pick(40))]
            series.insert_many(
                dataset.measurement(n) | {"_id": n % 4, f"y{n % 3}": str(n)}
                for n in values + values[:2]
            )
        dumps.append(list(source["system.buckets.series"].find()))
    # mongod logs some batches as applyOps.
    window = {"ts": {"$gt": start}, "ns": {"$in": ["ddl_late.system.buckets.series", "admin.$cmd"]}}
    oplog = list(
        transfer.source.local["oplog.rs"].find(window, {"op": 1, "ns": 1, "o": 1, "o2": 1})
    )
    for dump in dumps[:: 1 if product == "mongod" else 4]:
        target.series.drop()
        target.create_collection("series", timeseries=options)
        target["system.buckets.series"].insert_many(dump)
        transfer.target.admin.command("applyOps", oplog)
        restored, original = (
            sorted(repr(sorted(one.items())) for one in db.series.find()) for db in (target, source)
        )
        assert restored == original


def test_expired_and_very_large_measurements(servers: Servers, tmp_path: Path) -> None:
    transfer = Transfer(servers("quire", "source"), servers("quire", "target"))
    late = transfer.source.ddl_late
    late.create_collection("series", timeseries={"timeField": "at"})
    late.series.insert_many(
        [{"at": datetime(2000, 1, 1)}, {"at": datetime(2200, 1, 1), "x": "x" * 7_000_000}]
    )

    def expire() -> None:
        late.command("collMod", "series", expireAfterSeconds=1)
        eventually(lambda: late.series.count_documents({}) == 1, "the measurement to expire")
        late.command("collMod", "series", expireAfterSeconds="off")

    transfer.dump_with_oplog(f"--out={tmp_path}", during=lambda _: None, at_end=expire)
    transfer.restore("--oplogReplay", f"--dir={tmp_path}")
    transfer.verify()


def test_replay_onto_a_time_series_that_was_not_restored_is_rejected(servers: Servers) -> None:
    transfer = Transfer(servers("quire", "source"), servers("quire", "target"))
    bucket = transfer.source.shop["system.buckets.weather"].find_one()
    deletion = {"op": "d", "ns": "shop.system.buckets.weather", "o": {"_id": bucket["_id"]}}
    with pytest.raises(OperationFailure, match="Restore the dump again"):
        transfer.source.admin.command("applyOps", [deletion])
