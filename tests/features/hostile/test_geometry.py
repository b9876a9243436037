"""Shapes that need quadratic time or memory, or exact arithmetic."""

import math
from collections.abc import Iterator
from contextlib import suppress

import pytest
from observers import LIMIT, TOLERATED_MIB, memory_mib
from operands import Document
from pymongo.collection import Collection
from pymongo.errors import ExecutionTimeout, OperationFailure

from harness.server import Server

BORDER = [[0, 0], [30, 0], [30, 30], [0, 30], [0, 0]]


@pytest.fixture
def shapes() -> Iterator[Collection]:
    with Server(*LIMIT) as server, server.client(retryReads=False) as client:
        yield client.hostile.shapes
        assert memory_mib(server) <= TOLERATED_MIB


def within(*rings: list[list[float]]) -> Document:
    return {"shape": {"$geoWithin": {"$geometry": {"type": "Polygon", "coordinates": list(rings)}}}}


@pytest.mark.tier2
def test_line_with_long_edges_beside_short_ones_is_indexed_and_found(shapes: Collection) -> None:
    long_edges = [[10.123, 20 + number % 2] for number in range(20_000)]
    short_edges = [[10.123, 20 + number / 200_000] for number in range(200_000)]
    shapes.insert_one({"shape": {"type": "LineString", "coordinates": long_edges + short_edges}})
    assert shapes.count_documents(within(BORDER)) == 1

    index = shapes.create_index([("shape", "2dsphere")])
    assert shapes.count_documents(within(BORDER), hint=index) == 1


@pytest.mark.tier2
def test_line_with_millions_of_crossings_obeys_the_time_limit(shapes: Collection) -> None:
    holes = 100
    center = [10, 10]

    def around_center(position: float, radius: float = 1) -> list[float]:
        angle = 2 * math.pi * position / holes
        return [10 + radius * math.cos(angle), 10 + radius * math.sin(angle)]

    # All holes touch in one point, through which the line passes again and again.
    rings = [[center, around_center(number), around_center(number + 0.5), center] for number in range(holes)]
    shapes.insert_one({"shape": {"type": "LineString", "coordinates": [center, around_center(0.75, 0.5)] * 150_000}})

    with pytest.raises(ExecutionTimeout):
        shapes.count_documents(within(BORDER, *rings), maxTimeMS=1000)


def test_query_fails_instead_of_skipping_a_too_complex_polygon(shapes: Collection) -> None:
    teeth = [[1 + number / 100_000, 5 + number % 2 * 10] for number in range(50_000)]
    shapes.insert_one({"shape": {"type": "Polygon", "coordinates": [[*teeth, [2, 1], teeth[0]]]}})

    with pytest.raises(OperationFailure, match="too many overlapping edges"):
        shapes.delete_many({"$nor": [within(BORDER)]})
    assert shapes.count_documents({}) == 1


def polygon(ring: list[list[float]]) -> Document:
    return {"type": "Polygon", "coordinates": [[*ring, ring[0]]]}


def comb(teeth: int, spacing: float) -> Document:
    zigzag = [[number % 2 * 20 - 10, (number + 1) * spacing] for number in range(teeth)]
    return polygon([*zigzag, [11, (teeth + 5) * spacing], [11, -1], [-10, -1]])


EXPENSIVE_SHAPES = {
    "ring_at_pole": lambda: polygon([[number * 0.12 - 180, 90] for number in range(3000)]),
    "thin_ring_at_pole": lambda: polygon([*([number * 2e-15, 90] for number in range(1, 3000)), [5, 80], [0, 80]]),
    "many_thin_combs": lambda: {"type": "GeometryCollection", "geometries": [comb(251, 1e-14)] * 1000},
    "long_comb": lambda: comb(50_001, 1e-5),
    "line_along_meridian": lambda: {"type": "LineString", "coordinates": [[45, number * 37 % 178 - 89] for number in range(400_000)]},
}


@pytest.mark.tier2
@pytest.mark.parametrize("name", EXPENSIVE_SHAPES)
def test_expensive_shape_is_rejected_without_a_stall(shapes: Collection, name: str) -> None:
    shape = EXPENSIVE_SHAPES[name]()
    shapes.create_index([("shape", "2dsphere")])
    with pytest.raises(OperationFailure, match="index entries of one document"):
        shapes.insert_one({"shape": shape})

    with suppress(OperationFailure):
        shapes.count_documents({"shape": {"$geoIntersects": {"$geometry": shape}}}, maxTimeMS=2000)
