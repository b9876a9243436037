"""Large queries against collections with many or large indexes. Planning must not cost the product of their sizes
between two checkpoints.

The server's teardown fails after a CPU stall.
"""

import os
from collections.abc import Callable
from functools import cache

import bson
import pytest
from bson.raw_bson import RawBSONDocument
from observers import LIMIT, TOLERATED_MIB, memory_mib
from operands import Document

from harness.scaling_requests import fields, numbers
from harness.server import Server

IS_LONG = os.environ.get("QUIRE_LONG") == "1"
INTERNAL_ERROR = 1
MAX_TIME_MILLIS = 1000
COLLATION = {"locale": "en"}

INDEXES: dict[str, list[Document]] = {
    "one": [{"key": {"a": 1, "b": 1}}],
    "many": [{"key": {"a": 1, f"b{number}": 1}} for number in range(60)],
    "geospatial": [{"key": {"a": "2dsphere", f"b{number}": 1}} for number in range(60)],
    "wildcard": [{"key": {"$**": 1, f"b{number}": 1}, "wildcardProjection": {f"b{number}": 0}} for number in range(40)],
    "long projection": [{"key": {"$**": 1}, "wildcardProjection": {f"a{number:06}": 1 for number in range(250_000)}}],
    "long name": [{"key": {"a": 1, "b": 1}, "name": "n" * 2_000_000}],
    "long pattern": [{"key": {"a": 1, "k" * 1990: 1}}],
    "partial": [{"key": {"a": 1}, "partialFilterExpression": {"$or": [{f"p{number}": 1} for number in range(1000)] + [{"z": {"$gt": 0}}]}}],
    "collated": [{"key": {"a": 1, "b": 1}, "collation": COLLATION}],
}


def branches(count: int) -> Document:
    return {"$or": [{"a": number, "c": number} for number in range(count)]}


# Each filter has the indexes with which it is most expensive. QUIRE_LONG=1 combines it with all others too.
FILTERS: dict[str, tuple[str, Callable[[], Document]]] = {
    "long value": ("many", lambda: {"a": "x" * 12_000_000}),
    "long residual": ("many", lambda: {"a": 1, "z": "x" * 6_000_000}),
    "long list": ("many", lambda: {"a": {"$in": numbers(200_000)}}),
    "list and ranges": ("one", lambda: {"$and": [{"a": {"$in": numbers(100_000)}}] + [{"a": {"$gt": -number}} for number in range(990)]}),
    "list and long bound": ("one", lambda: {"a": {"$in": numbers(20_000), "$gt": "x" * 4_000_000}}),
    "skewed list": ("one", lambda: {"a": {"$in": [f"a{number}" for number in range(100_000)] + ["a5" + "é" * 4_000_000]}}),
    "repeated suffixes": ("one", lambda: {"$or": [{"a": {"$in": numbers(2000)}, "b": str(number) + "x" * 12_000} for number in range(40)]}),
    "long array paths": ("one", lambda: {letter * 900_000: {"$elemMatch": fields(64)} for letter in "abcdefghijkl"}),
    "circles": ("geospatial", lambda: {"$and": [{"a": {"$geoWithin": {"$centerSphere": [[1, 1], 0.1 + number / 1e4]}}} for number in range(1000)]}),
    "long paths": ("wildcard", lambda: {letter * 800_000: 1 for letter in "cdefghijklmnopqr"}),
    "unindexed fields": ("long projection", lambda: {f"b{number:06}": 1 for number in range(1000)}),
    "two unions": ("long name", lambda: {"$and": [branches(600), branches(601)]}),
    "long union": ("long pattern", lambda: {"$or": [{"a": {"$gt": number}} for number in range(130_000)]}),
    "fields and union": ("partial", lambda: {"a": 1, **fields(900), "$or": [{"z": {"$gt": number + 1}} for number in range(1000)]}),
    "list and unions": ("partial", lambda: {"$and": [{"$or": [{"q": {"$in": numbers(100_000)}}, {"q": -1}]}] + [branches(2)] * 3000}),
    "merged ranges": ("collated", lambda: {"a": {"$in": numbers(100)}, "b": {"$gt": "x" * 400_000}}),
}

PIPELINES: dict[str, Callable[[], list[Document]]] = {
    "long name": lambda: [{"$sort": {"a": {"$meta": "randVal"}}}] * 450 + [{"$project": {"p" * 4_000_000: 1}}],
    "many names": lambda: [{"$unset": "a"}] * 990 + [{"$project": fields(100_000)}],
    "many exclusions": lambda: [{"$unset": [f"{stage}_{number}" for number in range(200)]} for stage in range(990)],
}


@cache
def encoded_filter(name: str) -> RawBSONDocument:
    _, build = FILTERS[name]
    return RawBSONDocument(bson.encode(build()))


def run_all(indexes: list[Document], commands: dict[str, Document]) -> None:
    with Server(*LIMIT) as server, server.client() as client:
        client.hostile.command("createIndexes", "items", indexes=[{"name": str(number)} | index for number, index in enumerate(indexes)])
        for name, command in commands.items():
            reply = client.hostile.command(command | {"maxTimeMS": MAX_TIME_MILLIS}, check=False)
            assert reply.get("code") != INTERNAL_ERROR, name
            assert client.admin.command("serverStatus")["isolation"]["cpuStalls"] == 0, name
            assert memory_mib(server) <= TOLERATED_MIB, name


@pytest.mark.tier2
@pytest.mark.parametrize("indexes", INDEXES)
def test_planning_obeys_the_limits(indexes: str) -> None:
    options = {"collation": COLLATION, "sort": {"b": 1}} if indexes == "collated" else {}
    commands = {}
    for name, (worst_indexes, _) in FILTERS.items():
        if IS_LONG or indexes == worst_indexes:
            commands[name] = {"find": "items", "filter": encoded_filter(name)} | options
            commands[f"explain of {name}"] = {"explain": commands[name], "verbosity": "queryPlanner"}
    run_all(INDEXES[indexes], commands)


@pytest.mark.tier2
def test_dependency_analysis_obeys_the_limits() -> None:
    run_all(INDEXES["one"], {name: {"aggregate": "items", "pipeline": build(), "cursor": {}} for name, build in PIPELINES.items()})
