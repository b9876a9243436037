"""No request of a logged-in user may crash the server, take superlinear time, or delay other clients.

QUIRE_LONG=1 grows each request to the maximum size of a command.
"""

import bson
import pytest
from monitored_server import IS_LONG, MIB, Cost, Document, ObservedServer

from harness.scaling_requests import EXPLOSIVE, INTERRUPTIBLE, LINEAR, Case

GROWTH = 8
WRITES = {"insert", "update", "delete", "findAndModify", "bulkWrite", "createIndexes", "collMod", "create", "createRole", "createUser"}
MAX_TIME_EXPIRED = 50


def full_size(case: Case) -> int:
    if not IS_LONG:
        return 32_000
    sample = 8000
    size = max(len(bson.encode(case.command(sample))), len(bson.encode(case.stored(sample))))
    # Numbers and array keys get longer as n grows.
    return min(11 * MIB * sample // size, 1_500_000)


def run(server: ObservedServer, case: Case, n: int, **options: int) -> Cost:
    server.client.drop_database(server.db)
    if case.index:
        server.db.c.create_index(list(case.index.items()))
    server.db.c.insert_one(dict(case.stored(n)))
    cost = server.run({**case.command(n), **options}, case.database)
    print(n, cost)  # Shown by `-rA`.
    # The server's limit is 256 MiB. One expression may use as much again, and freed memory is returned late.
    assert cost.added_bytes < 900 * MIB, cost
    assert cost.stall_seconds < 1, cost
    return cost


def restart_after_write(server: ObservedServer, case: Case) -> None:
    if next(iter(case.command(1))) in WRITES:
        server.restart()
        assert server.db.command("validate", "c")["valid"]
        server.db.c.insert_one({}, bypass_document_validation=True)


@pytest.mark.parametrize("name", LINEAR)
def test_cpu_time_grows_linearly(server: ObservedServer, name: str) -> None:
    case = LINEAR[name]
    n = full_size(case)
    for _ in range(3):
        small, large = run(server, case, n // GROWTH), run(server, case, n)
        # At full size, a limit may reject the request first.
        assert IS_LONG or (small.code, large.code) == (case.code, case.code), (small, large)
        # Quadratic work would take GROWTH² times as long.
        if IS_LONG and small.code != large.code or large.cpu_seconds < 3 * GROWTH * small.cpu_seconds + 0.05:
            break
    else:
        pytest.fail(f"{GROWTH} times the size: {small.cpu_seconds:.3f} s, then {large.cpu_seconds:.3f} s")
    restart_after_write(server, case)


@pytest.mark.parametrize("name", INTERRUPTIBLE)
def test_long_work_stops_at_max_time(server: ObservedServer, name: str) -> None:
    case = INTERRUPTIBLE[name]
    cost = run(server, case, full_size(case) * (1 if IS_LONG else 2), maxTimeMS=1000)
    assert IS_LONG or cost.code in (None, MAX_TIME_EXPIRED), cost
    assert cost.cpu_seconds < 3, cost


@pytest.mark.parametrize("name", EXPLOSIVE)
def test_depth_and_size_are_bounded(server: ObservedServer, name: str) -> None:
    case, codes = EXPLOSIVE[name]
    cost = run(server, case, 1)
    assert cost.code in codes, cost
    restart_after_write(server, case)


def test_views_that_read_views_do_not_overflow_the_stack(server: ObservedServer) -> None:
    server.client.drop_database(server.db)
    server.db.v0.insert_one({})
    for n in range(18):
        pipeline = [{"$unionWith": f"v{n}"}] + [{"$set": {"a": 1}}] * 990
        server.run({"create": f"v{n + 1}", "viewOn": "c", "pipeline": pipeline})
    assert server.run({"find": "v18"}).code == 7749501


@pytest.mark.parametrize(
    "validator",
    [{"$or": [{"a": 1}] * 10_000}, {"$jsonSchema": {"properties": {"a": {"anyOf": [{"type": "null"}] * 10_000}}}}],
    ids=["query", "schema"],
)
def test_explanation_of_a_validation_failure_is_bounded(server: ObservedServer, validator: Document) -> None:
    server.client.drop_database(server.db)
    server.db.create_collection("c", validator=validator)
    assert server.run({"insert": "c", "documents": [{"a": "x" * MIB}]}).code == 121
