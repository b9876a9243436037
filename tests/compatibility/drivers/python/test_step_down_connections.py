"""Connections survive a primary step-down, and shutdown errors clear the pool.

Verified by the client's pool events and by the server's `connections.totalCreated`.
"""

from collections.abc import Iterator

import pytest
from pymongo.write_concern import WriteConcern

from harness.connection_counter import ConnectionCounter
from harness.replica_set import ReplicaSet
from harness.waiting import until

NOT_WRITABLE_PRIMARY = 10107
SHUTDOWN_IN_PROGRESS = 91
INTERRUPTED_AT_SHUTDOWN = 11600


@pytest.fixture
def counter(members: ReplicaSet) -> Iterator[ConnectionCounter]:
    counter = ConnectionCounter(members)
    yield counter
    counter.close()


def test_cursor_and_connection_survive_step_down(
    counter: ConnectionCounter, members: ReplicaSet
) -> None:
    majority = counter.things.with_options(write_concern=WriteConcern("majority"))
    majority.insert_many([{"_id": number} for number in range(5)])
    cursor = counter.things.find(batch_size=2)
    first = [next(cursor)["_id"] for _ in range(2)]
    cleared, created = counter.pools.cleared, counter.pools.created
    try:
        assert counter.client.admin.command("replSetStepDown", 5, force=True)["ok"] == 1
        # The first batch is exhausted, so this sends a getMore.
        assert first + [next(cursor)["_id"]] == [0, 1, 2]
        assert (counter.pools.cleared, counter.pools.created) == (cleared, created)
        assert [document["_id"] for document in cursor] == [3, 4]
    finally:
        members.wait_until_healthy()


def test_not_primary_error_keeps_pool(counter: ConnectionCounter) -> None:
    before, created = counter.total_created(), counter.pools.created
    counter.fail_one_insert(NOT_WRITABLE_PRIMARY)
    counter.things.insert_one({"test": 1})
    assert (counter.pools.cleared, counter.pools.created) == (0, created)
    assert counter.total_created() == before


@pytest.mark.parametrize("code", [SHUTDOWN_IN_PROGRESS, INTERRUPTED_AT_SHUTDOWN])
def test_shutdown_error_clears_pool(counter: ConnectionCounter, code: int) -> None:
    before, created = counter.total_created(), counter.pools.created
    counter.fail_one_insert(code)
    until(lambda: counter.pools.cleared == 1, "the pool to be cleared")
    counter.things.insert_one({"test": 1})
    assert counter.pools.created == created + 1
    assert counter.total_created() == before + 1
