"""Step-down behaviour with an older driver that supports MongoDB 4.0, against a server that
emulates 4.0.
"""

from collections.abc import Iterator

import pytest

from harness.connection_counter import ConnectionCounter
from harness.replica_set import ReplicaSet
from harness.waiting import until

NOT_WRITABLE_PRIMARY = 10107


@pytest.fixture
def members() -> Iterator[ReplicaSet]:
    flags = ["--emulateVersion", "4.0", "--setParameter", "enableTestCommands=1"]
    with ReplicaSet(heartbeat_millis=10_000).start(3, *flags) as members:
        yield members


def test_not_primary_error_clears_pool(members: ReplicaSet) -> None:
    counter = ConnectionCounter(members)
    try:
        assert counter.client.server_info()["version"].startswith("4.0.")
        before, created = counter.total_created(), counter.pools.created
        counter.fail_one_insert(NOT_WRITABLE_PRIMARY)
        until(lambda: counter.pools.cleared == 1, "the pool to be cleared")
        counter.things.insert_one({"test": 1})
        assert counter.pools.created == created + 1
        assert counter.total_created() == before + 1
    finally:
        counter.close()
