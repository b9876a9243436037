"""A long name or value that the server repeats for each item of a long list must not exhaust its memory."""

import pytest
from monitored_server import MIB, Document, ObservedServer
from pymongo.errors import OperationFailure

from harness.scaling_requests import TOO_LARGE, Case, fields, find, index, numbers, update

LONG = "x" * 1_000_000
COMPOUND = {"a": 1, "b": 1}
CANNOT_CREATE_INDEX, MAX_TIME_EXPIRED, TYPE_MISMATCH, VALIDATION_FAILURE = 67, 50, 14, 121


def case(command: Document, stored: Document | None = None, **options: object) -> Case:
    return Case(lambda n: command, lambda n: stored or {"a": 1}, **options)  # type: ignore[arg-type]


CASES = {
    "index prefix": case(find({"a": LONG * 4, "b": {"$in": numbers(5000)}}), index=COMPOUND),
    "index suffix": case(find({"a": {"$in": numbers(4000)}, "b": LONG * 4}), index=COMPOUND),
    "union bounds": case(find({"a": LONG * 4, "$or": [{"b": i, "c": i} for i in range(2000)]}), index=COMPOUND),
    "merged scans": case(find({"a": {"$in": numbers(200)}, "b": {"$gt": LONG * 8}}, sort={"b": 1}), index=COMPOUND),
    "path of each $all value": case({"explain": find({LONG: {"$all": numbers(700)}})}, code=TOO_LARGE),
    "projection prefix": case(find({}, projection={LONG: fields(10_000)}), index=COMPOUND),
    "wildcardProjection prefix": case(index({"$**": 1}, wildcardProjection={LONG: fields(5000)}), code=CANNOT_CREATE_INDEX),
    "new name in each element": case(update({"$inc": {f"a.$[].{LONG}": 1}}), {"a": [{}] * 10_000}, code=TOO_LARGE),
    "update errors": case(
        {"update": "c", "ordered": False, "updates": [{"q": {}, "u": {"$inc": {"_id": 1}}}] * 1500}, {"_id": LONG}, code=TYPE_MISMATCH
    ),
    "sort keys": case(find({}, sort={"b": 1, "a": 1}, maxTimeMS=200), {"a": numbers(100_000), "b": LONG * 4}, code=MAX_TIME_EXPIRED),
}


@pytest.fixture(autouse=True)
def empty_database(server: ObservedServer) -> None:
    server.client.drop_database(server.db)


@pytest.mark.parametrize("name", CASES)
def test_repeated_values_are_bounded(server: ObservedServer, name: str) -> None:
    request = CASES[name]
    if request.index:
        server.db.c.create_index(list(request.index.items()))
    server.db.c.insert_one(dict(request.stored(1)))
    cost = server.run(request.command(1))
    assert cost.code == request.code, cost
    assert cost.added_bytes < 900 * MIB, cost
    assert cost.code != MAX_TIME_EXPIRED or cost.cpu_seconds < 3, cost


def test_insert_errors_are_bounded(server: ObservedServer) -> None:
    server.db.create_collection("c", validator={"a": {"$in": [LONG]}})
    cost = server.run({"insert": "c", "ordered": False, "documents": [{}] * 1500})
    assert cost.code == VALIDATION_FAILURE, cost
    assert cost.added_bytes < 300 * MIB, cost


def test_the_catalogue_record_of_a_collection_is_bounded(server: ObservedServer) -> None:
    condition = {"c": LONG * 9}
    server.db.c.create_index("a", partialFilterExpression=condition)
    with pytest.raises(OperationFailure) as failure:
        server.db.c.create_index("b", partialFilterExpression=condition)
    assert failure.value.code == TOO_LARGE
    with server.client.start_session() as session, session.start_transaction():
        server.db.d.create_index("a", partialFilterExpression=condition, session=session)
        with pytest.raises(OperationFailure) as failure:
            server.db.d.create_index("b", partialFilterExpression=condition, session=session)
        session.abort_transaction()
    assert failure.value.code == TOO_LARGE
