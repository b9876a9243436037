"""Discovery, failover and two Raft scenarios on three members, as an application sees them."""

import pymongo
import pytest
from pymongo import MongoClient
from pymongo.errors import AutoReconnect, NotPrimaryError, PyMongoError

from harness.fail_points import fail_point
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually

INTERRUPTED_DUE_TO_STATE_CHANGE = 11602


@pytest.fixture
def cluster():
    """A set that holds elections only on request."""
    with ReplicaSet() as cluster:
        servers = [cluster.server(*TEST_COMMANDS) for _ in range(3)]
        cluster.initiate(servers, settings={"electionTimeoutMillis": 60_000})
        with cluster.client(w=3) as client:
            client.test.counter.insert_one({"_id": 1, "n": 0})
        yield cluster


def add_to_counter(member: Server, amount: int) -> None:
    with member.client(directConnection=True, retryWrites=False) as client:
        client.test.counter.update_one({"_id": 1}, {"$inc": {"n": amount}})


def wait_for_counter(cluster: ReplicaSet, members: list[Server], expected: int) -> None:
    for member in members:
        counter = cluster.direct(member).test.counter
        eventually(lambda: counter.find_one()["n"] == expected, f"the value {expected} on {member.address}")


def test_any_seed_discovers_the_set_and_follows_a_failover() -> None:
    """Follows "Connecting to a Replica Set" in PyMongo's manual."""
    with ReplicaSet().start(3) as cluster:
        addresses = {("127.0.0.1", member.port) for member in cluster.members}
        for seed in cluster.members:
            with MongoClient(seed.uri) as client:
                client.test.seeds.insert_one({})
                eventually(lambda: client.nodes == addresses, "the discovery of all members")

        old_primary = cluster.primary()
        # With polling, the client learns of the crash from its next read.
        with MongoClient(old_primary.uri, retryReads=False, serverMonitoringMode="poll") as client:
            assert client.test.seeds.count_documents({}) == 3
            old_primary.kill()
            with pytest.raises(AutoReconnect):
                client.test.seeds.find_one()

            assert eventually(lambda: client.test.seeds.count_documents({}), "a new primary") == 3
            assert client.primary[1] != old_primary.port


def test_isolated_primary_discards_its_uncommitted_write(cluster: ReplicaSet) -> None:
    old_primary = cluster.primary()
    successor = cluster.secondaries()[0]

    with fail_point(cluster.direct(old_primary), "quirePeerTraffic", "alwaysOn", action="drop"):
        with pytest.raises(PyMongoError) as unacknowledged, pymongo.timeout(1):
            cluster.direct(old_primary).test.counter.update_one({"_id": 1}, {"$inc": {"n": 100}})
        assert unacknowledged.value.timeout

        eventually(lambda: cluster.direct(successor).admin.command("replSetStepUp"), "an election")
        eventually(lambda: cluster.hello(successor)["isWritablePrimary"], "the new primary")
        add_to_counter(successor, 1)

    wait_for_counter(cluster, cluster.members, 1)


def test_write_that_the_primary_fails_to_apply_takes_effect_once(cluster: ReplicaSet) -> None:
    primary = cluster.primary()
    secondaries = cluster.secondaries()

    with fail_point(cluster.direct(primary), "quireFailApply", "alwaysOn"):
        with pytest.raises(NotPrimaryError) as unknown_outcome:
            add_to_counter(primary, 1)
        assert unknown_outcome.value.details["code"] == INTERRUPTED_DUE_TO_STATE_CHANGE
        wait_for_counter(cluster, secondaries, 1)

    wait_for_counter(cluster, [primary], 1)
    add_to_counter(primary, 10)
    wait_for_counter(cluster, cluster.members, 11)
