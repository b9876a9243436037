"""Shapes for which the S2 library needs quadratic memory."""

from __future__ import annotations

import math
from collections.abc import Iterator

import pytest
from observers import LIMIT, OVERLOADED, TOLERATED_MIB, memory_mib
from pymongo.collection import Collection
from pymongo.errors import OperationFailure

from harness.server import Server

CANNOT_EXTRACT_GEO_KEYS = 16755
BORDER = [[0, 0], [30, 0], [30, 30], [0, 30], [0, 0]]


@pytest.fixture
def shapes() -> Iterator[Collection]:
    # S2 has no checkpoints, so only the allocator can stop it.
    with Server(*LIMIT, "--setParameter", "quireCpuStallMillis=60000") as server, server.client(retryReads=False) as client:
        yield client.hostile.shapes
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.mark.tier2
def test_line_with_a_huge_shape_index_is_rejected(shapes: Collection) -> None:
    long_edges = [[10.123, 20 + number % 2] for number in range(20_000)]
    short_edges = [[10.123, 20 + number / 200_000] for number in range(200_000)]
    shapes.insert_one({"shape": {"type": "LineString", "coordinates": long_edges + short_edges}})

    with pytest.raises(OperationFailure) as failure:
        shapes.create_index([("shape", "2dsphere")])
    assert failure.value.code == CANNOT_EXTRACT_GEO_KEYS


@pytest.mark.tier2
def test_crossings_of_two_shapes_obey_the_memory_limit(shapes: Collection) -> None:
    holes = 200
    center = [10, 10]

    def around_center(position: float, radius: float = 1) -> list[float]:
        angle = 2 * math.pi * position / holes
        return [10 + radius * math.cos(angle), 10 + radius * math.sin(angle)]

    # All holes touch in one point, through which the line passes again and again.
    rings = [[center, around_center(number), around_center(number + 0.5), center] for number in range(holes)]
    shapes.insert_one({"shape": {"type": "LineString", "coordinates": [center, around_center(0.75, 0.5)] * 42_000}})

    with pytest.raises(OperationFailure) as failure:
        shapes.find_one({"shape": {"$geoWithin": {"$geometry": {"type": "Polygon", "coordinates": [BORDER, *rings]}}}})
    assert failure.value.code == OVERLOADED
