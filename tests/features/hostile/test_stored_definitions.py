"""Requests whose cost is the product of two sizes, of which one is usually stored in the catalog.

The server's teardown fails after a CPU stall, or if it has exceeded its memory limit.
"""

import struct
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import datetime
from pathlib import Path

import pytest
from bson.raw_bson import RawBSONDocument
from observers import LIMIT, TOLERATED_MIB, memory_mib
from operands import Document
from pymongo.database import Database
from pymongo.errors import DuplicateKeyError, OperationFailure

from harness.scaling_requests import fields
from harness.server import Server

INDEX_NOT_FOUND = 27
MAX_TIME_EXPIRED = 50
INVALID_OPTIONS = 72
EXCEEDED_MEMORY_LIMIT = 146

LARGE_OPTIONS = {"validator": {"$comment": "x" * 12_000_000}, "validationLevel": "off"}


@pytest.fixture
def server() -> Iterator[Server]:
    with Server(*LIMIT) as started:
        yield started
        assert memory_mib(started) <= TOLERATED_MIB


@pytest.fixture
def db(server: Server) -> Iterator[Database[Document]]:
    with server.client(retryReads=False, retryWrites=False) as client:
        yield client.hostile


def code_of(db: Database[Document], command: Document, **options: object) -> int | None:
    return db.command(command | options, check=False).get("code")


def test_coll_mod_evaluates_no_stored_validator(db: Database[Document]) -> None:
    # The array is long only for a parser that does not know the time.
    length = {"$cond": [{"$gt": ["$$NOW", datetime(2000, 1, 1)]}, 1, 500_000]}
    db.create_collection("items", validator={"$and": [{"$expr": {"$eq": ["$a", {"$range": [0, length]}]}}] * 20})
    db.command("collMod", "items", validationAction="warn")


def test_duplicate_key_errors_with_a_long_index_name(db: Database[Document]) -> None:
    db.items.create_index("a", name="n" * 1_000_000, unique=True)
    db.items.insert_one({"a": 1})
    assert len(db.command("insert", "items", documents=[{"a": 1}] * 1000, ordered=False)["writeErrors"]) == 1000


@pytest.mark.tier2
def test_duplicate_key_error_for_expensive_keys() -> None:
    with Server("--memoryLimitGB", "2") as server, server.client() as client:
        client.hostile.items.create_index("a", unique=True, collation={"locale": "en", "strength": 1})
        client.hostile.items.insert_one({"a": "a"})
        with pytest.raises(DuplicateKeyError) as failure:
            client.hostile.items.insert_one({"a": ["\ufdfa" * 3] * 400_000 + ["a"]})
        assert failure.value.details["keyValue"] == {"a": "a"}


def test_comparison_of_partial_indexes_can_be_interrupted(db: Database[Document]) -> None:
    def indexes(numbers: range, condition: Document) -> list[Document]:
        return [{"key": {"a": 1}, "name": str(number), "partialFilterExpression": {"z": number} | condition} for number in numbers]

    db.command("createIndexes", "items", indexes=indexes(range(10), fields(1000)))
    assert code_of(db, {"createIndexes": "items"}, indexes=indexes(range(10, 5000), {}), maxTimeMS=500) == MAX_TIME_EXPIRED


@pytest.mark.parametrize(
    "options",
    [
        {"timeseries": {"timeField": "t" * 1025}},
        {"timeseries": {"timeField": "t", "metaField": "m" * 1025}},
        {"clusteredIndex": {"key": {"_id": 1}, "unique": True, "name": "n" * 1025}},
    ],
)
def test_names_in_collection_options_are_limited(db: Database[Document], options: Document) -> None:
    assert code_of(db, {"create": "items"} | options) == INVALID_OPTIONS


def test_commit_does_not_read_the_options_for_each_change(server: Server, db: Database[Document]) -> None:
    db.create_collection("items", **LARGE_OPTIONS)
    db.command("createIndexes", "items", indexes=[{"key": {f"{index}_{field}": 1 for field in range(32)}, "name": str(index)} for index in range(63)])
    with db.client.start_session() as session, session.start_transaction():
        # Each of these makes one more field of every index multikey.
        db.items.insert_many(({f"{index}_{field}": [1] for index in range(63)} for field in range(32)), session=session)
        before = server.cpu_seconds()
    assert server.cpu_seconds() - before < 1

    db.items.drop_indexes()
    with db.client.start_session() as session, session.start_transaction():
        db.items.insert_many(({} for _ in range(5000)), session=session)


def test_concurrent_transactions_share_the_catalog_quota(db: Database[Document]) -> None:
    with ExitStack() as held:
        first, second = sessions = [held.enter_context(db.client.start_session()) for _ in range(2)]
        for number, session in enumerate(sessions):
            session.start_transaction()
            db.command("create", f"items{number}", session=session, **LARGE_OPTIONS)

        first.commit_transaction()
        with pytest.raises(OperationFailure) as failure:
            second.commit_transaction()
    assert failure.value.code == EXCEEDED_MEMORY_LIMIT
    assert db.list_collection_names() == ["items0"]


def test_expanded_wildcard_paths_count_for_the_catalog_quota(db: Database[Document]) -> None:
    with pytest.raises(OperationFailure) as failure:
        for number in range(20):
            db[f"items{number}"].create_index("$**", wildcardProjection={"p" * 10_000: fields(100)})
    assert failure.value.code == EXCEEDED_MEMORY_LIMIT


def test_field_names_with_many_dots_under_wildcard_indexes(server: Server, db: Database[Document]) -> None:
    indexes = [{"key": {"$**": 1}, "name": str(number), "wildcardProjection": fields(60) | {f"p{number}": 1}} for number in range(63)]
    db.command("createIndexes", "items", indexes=indexes)

    before = server.cpu_seconds()
    db.items.insert_one({"." * 1000 + str(number): None for number in range(500)})
    assert server.cpu_seconds() - before < 1


def test_large_view_is_not_searched_for_each_request(server: Server, db: Database[Document]) -> None:
    db.command("create", "view", viewOn="items", pipeline=[{"$match": {"$comment": "$a" * 5_000_000}}])

    before = server.cpu_seconds()
    for _ in range(100):
        db.command("ping", "view")
    assert server.cpu_seconds() - before < 1


def test_long_index_filter_can_be_interrupted(server: Server, db: Database[Document]) -> None:
    db.command("createIndexes", "items", indexes=[{"key": {"a": 1, f"b{number}": 1}, "name": str(number)} for number in range(63)])
    db.command("planCacheSetFilter", "items", query={"a": 1}, indexes=[{"a": 1}] * 50_000)

    before = server.cpu_seconds()
    for _ in range(20):
        assert code_of(db, {"find": "items"}, filter={"a": 1}, maxTimeMS=5) == MAX_TIME_EXPIRED
    assert server.cpu_seconds() - before < 1.5


def test_expanded_shapes_count_for_the_limit_on_index_filters(db: Database[Document]) -> None:
    db.create_collection("items")
    with pytest.raises(OperationFailure, match="index filters"):
        for number in range(20):
            db.command("planCacheSetFilter", "items", query={str(number) + "p" * 60: {"$all": [None] * 2000}}, indexes=["a"])


def test_deletes_with_a_bucket_do_not_list_all_text_weights(tmp_path: Path) -> None:
    with Server(*LIMIT, "--bucketUrl", tmp_path.as_uri()) as server, server.client() as client:
        client.hostile.items.create_index({"text": "text"}, weights=fields(90_000))
        client.hostile.items.insert_many({"text": "word"} for _ in range(300))

        before = server.cpu_seconds()
        client.hostile.items.delete_many({})
        assert server.cpu_seconds() - before < 1
        assert client.hostile.command("validate", "items")["valid"]


def test_lookup_of_a_long_key_pattern(db: Database[Document]) -> None:
    db.command("createIndexes", "items", indexes=[{"key": {f"a{number}": 1}, "name": str(number)} for number in range(63)])
    nulls = b"\x0a\0" * 4_000_000
    pattern = RawBSONDocument(struct.pack("<i", len(nulls) + 5) + nulls + b"\0")
    assert code_of(db, {"dropIndexes": "items"}, index=pattern) == INDEX_NOT_FOUND


def test_lookup_of_many_users_beside_a_long_name(db: Database[Document]) -> None:
    db.command("createUser", "é" * 20_000, pwd="x", roles=[])
    assert db.command("usersInfo", ["a"] * 400_000)["users"] == []


@pytest.mark.tier2
def test_resolution_of_large_roles_can_be_interrupted(db: Database[Document]) -> None:
    privileges = [{"resource": {"db": db.name, "collection": str(number)}, "actions": ["find"]} for number in range(3000)]
    roles = [f"role{number}" for number in range(10)]
    users = [f"user{number}" for number in range(40)]
    for role in roles:
        db.command("createRole", role, roles=[], privileges=privileges)
    for user in users:
        db.command("createUser", user, pwd="x", roles=roles, mechanisms=["SCRAM-SHA-1"])
    assert code_of(db, {"usersInfo": users}, showPrivileges=True, maxTimeMS=50) == MAX_TIME_EXPIRED


def test_index_paths_through_a_long_string_are_limited(db: Database[Document]) -> None:
    indexes = [{"key": {f"text.k{index}_{field}": 1 for field in range(32)}, "name": f"i{index}"} for index in range(63)]
    db.command("createIndexes", "items", indexes=indexes)

    db.items.insert_one({"text": "aé€😀" * 10_000})
    with pytest.raises(OperationFailure, match="index"):
        db.items.insert_one({"text": "aé€😀" * 1_500_000})
    assert db.items.count_documents({}) == 1
