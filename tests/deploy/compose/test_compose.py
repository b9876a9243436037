"""Tests the unmodified deploy/docker-compose.yml, with and without a bucket: members fail while PyMongo writes."""

import pytest
from compose import MEMBERS, SET, Compose, until
from ledger import Ledger
from pymongo.errors import OperationFailure


def test_replica_set_initiates_itself(compose: Compose) -> None:
    configuration = compose.configuration()
    assert configuration["_id"] == SET
    hosts = [member["host"] for member in configuration["members"]]
    assert hosts == [f"{name}:{port}" for name, port in MEMBERS.items()]


def test_buckets_are_used_if_configured(compose: Compose) -> None:
    with compose.client() as client:
        run = client.admin.command
        assert ("bucket" in run("serverStatus")) == compose.has_bucket
        if compose.has_bucket:
            run("fsync")
            until("an upload", lambda: run("serverStatus")["bucket"]["remoteBytes"] > 0)
            until("the backup", lambda: run("serverStatus")["backup"]["state"] == "archiving")


def test_wrong_password_is_rejected(compose: Compose) -> None:
    with compose.client(username="root", password="a guess") as client:
        with pytest.raises(OperationFailure, match="Authentication failed"):
            client.admin.command("ping")


def test_the_server_does_not_run_as_root(compose: Compose) -> None:
    for name in MEMBERS:
        assert compose.inspect(name)["Config"]["User"] == "10001:10001"


def test_killed_primary_is_replaced_and_rejoins(compose: Compose, ledger: Ledger) -> None:
    primary = compose.primary()
    compose.kill(primary)
    ledger.wait_for_more()
    assert compose.primary() != primary
    compose.start(primary)


def test_writes_continue_without_a_secondary(compose: Compose, ledger: Ledger) -> None:
    secondary = next(name for name in MEMBERS if name != compose.primary())
    compose.kill(secondary)
    ledger.wait_for_more()
    compose.start(secondary)


@pytest.mark.parametrize("name", MEMBERS)
def test_writes_continue_after_a_restart(compose: Compose, ledger: Ledger, name: str) -> None:
    compose.compose("restart", name)
    ledger.wait_for_more()


def test_partitioned_primary_is_replaced(compose: Compose, ledger: Ledger) -> None:
    primary = compose.primary()
    compose.disconnect(primary)
    ledger.wait_for_more()
    assert compose.primary() != primary
    compose.reconnect(primary)


def test_paused_primary_is_replaced(compose: Compose, ledger: Ledger) -> None:
    primary = compose.primary()
    compose.pause(primary)
    try:
        ledger.wait_for_more()
        assert compose.primary() != primary
    finally:
        compose.unpause(primary)


def test_no_write_is_acknowledged_without_a_majority(compose: Compose, ledger: Ledger) -> None:
    primary = compose.primary()
    others = [name for name in MEMBERS if name != primary]
    for name in others:
        compose.disconnect(name)
    try:
        with pytest.raises(AssertionError, match="more acknowledged writes"):
            # Writes that were in flight during the partition may still be acknowledged.
            ledger.wait_for_more(count=20, within=5)
    finally:
        for name in others:
            compose.reconnect(name)


def test_wiped_member_resyncs(compose: Compose, ledger: Ledger) -> None:
    compose.wipe("quire1")
    ledger.wait_for_more()
    compose.up()


def test_configuration_survives_recreating_the_containers(compose: Compose, ledger: Ledger) -> None:
    before = compose.configuration()
    compose.compose("down")
    compose.up()
    compose.wait_until_healthy()
    assert compose.configuration()["settings"] == before["settings"]
    assert compose.configuration()["members"] == before["members"]
