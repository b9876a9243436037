"""Requests that combine a large argument with one large document. The server's teardown fails after a stall."""

import math
import struct
from datetime import UTC, datetime
from functools import reduce
from random import Random

import pytest
from bson.raw_bson import RawBSONDocument
from observers import LIMIT
from operands import Document

from harness.server import Server

MAX_TIME_EXPIRED = 50
DOCUMENT_VALIDATION_FAILURE = 121


def fields(prefix: str, count: int, value: object) -> Document:
    return {f"{prefix}{number:x}": value for number in range(count)}


def widest_document() -> RawBSONDocument:
    """Returns a document with millions of null fields, whose names are empty."""
    body = b"\x10_id\0\1\0\0\0" + b"\x0a\0" * 5_000_000 + b"\0"
    return RawBSONDocument(struct.pack("<i", len(body) + 4) + body)


def arc(radius: float) -> Document:
    angles = [number / 5000 for number in range(30_000)]
    return {"type": "LineString", "coordinates": [[radius * math.cos(angle), radius * math.sin(angle)] for angle in angles]}


WIDE = fields("w", 30_000, None)
SORTED_PUSH = {"$push": {"list": {"$each": [WIDE, WIDE], "$sort": fields("p", 30_000, 1)}}}
VALIDATOR = {"$jsonSchema": {"properties": {"_id": {"type": "string"}} | fields("p", 25_000, {})}}
BRANCHES = [fields(f"p{branch}_", 8, 1) | fields(f"r{branch}_", 8, {"$gt": 1}) for branch in range(8)]
JOIN = {"from": "items", "let": fields("p", 10_000, 1), "pipeline": [{"$match": {"text": "$$p_" * 600_000}}], "as": "joined"}
# Each "0" is both a field name and an array index.
NESTED_ZEROS = reduce(lambda inner, _: {"0": [inner]}, range(60), {"0": []})
ZEROS_PATH = ".".join(["0"] * 130)
ZEROS_JOIN = {"from": "items", "localField": ZEROS_PATH, "foreignField": "_id", "as": "joined"}
REQUESTS = {
    "numeric path": {"count": "zeros", "query": {ZEROS_PATH: 5}},
    "numeric join path": {"aggregate": "zeros", "pipeline": [{"$lookup": ZEROS_JOIN}], "cursor": {}},
    "$push with $sort": {"update": "items", "updates": [{"q": {}, "u": SORTED_PUSH}]},
    "failed validation": {"insert": "validated", "documents": [{"_id": 1} | WIDE]},
    "index advice": {"quireAdviseIndex": {"find": "widest", "filter": {"$or": BRANCHES}}},
    "sort key": {"find": "widest", "sort": fields("p", 32, 1), "projection": {"_id": 1}},
    "long lines": {"count": "items", "query": {"line": {"$geoIntersects": {"$geometry": arc(0.999)}}}},
    "join variables": {"aggregate": "items", "pipeline": [{"$lookup": JOIN}], "cursor": {}},
}


@pytest.mark.tier2
@pytest.mark.parametrize("request_name", REQUESTS)
def test_request_does_not_stall(request_name: str) -> None:
    with Server(*LIMIT) as server, server.client() as client:
        client.hostile.items.insert_one({"line": arc(1)})
        client.hostile.zeros.insert_one(dict(NESTED_ZEROS))
        client.hostile.widest.insert_one(widest_document())
        client.hostile.create_collection("validated", validator=VALIDATOR)
        client.admin.command("setParameter", quireCpuStallMillis=500)

        reply = client.hostile.command(REQUESTS[request_name] | {"maxTimeMS": 1000}, check=False)
        codes = {outcome.get("code") for outcome in [reply, *reply.get("writeErrors", [])]}
        assert codes <= {None, MAX_TIME_EXPIRED, DOCUMENT_VALIDATION_FAILURE}


@pytest.mark.tier2
def test_wide_metadata_is_sorted_without_a_stall() -> None:
    names = [f"{number:x}" for number in range(1_500_000)]
    Random(1).shuffle(names)
    with Server("--memoryLimitGB=2") as server, server.client() as client:
        client.hostile.create_collection("series", timeseries={"timeField": "t", "metaField": "m"})
        client.admin.command("setParameter", quireCpuStallMillis=300)

        measurement = {"t": datetime.now(UTC), "m": dict.fromkeys(names)}
        client.hostile.command("insert", "series", documents=[measurement], maxTimeMS=200, check=False)
