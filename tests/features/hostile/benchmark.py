"""Prints the latency of point reads beside a hostile tenant: `make bench WORKLOAD=hostile`."""

import statistics
import time
from multiprocessing import get_context

import pytest
from observers import LIMIT
from operands import Document
from pymongo import MongoClient
from pymongo.errors import OperationFailure
from test_mechanisms import endless, script

from harness.server import Server

SECONDS = 10
CONNECTIONS = 40
LOADS = {
    "idle": None,
    "long computations": endless(1000),
    "short computations": endless(1000) | {"maxTimeMS": 5},
    "large allocations": endless(1_500_000),
    "scripts": script("while (true) {}"),
    "scripts in a joined view": {"aggregate": "items", "pipeline": [{"$unionWith": "scripted"}], "cursor": {}},
}


def repeat(uri: str, command: Document) -> None:
    database = MongoClient(uri).hostile
    while True:
        try:
            database.command(command)
        except OperationFailure:
            continue


@pytest.mark.parametrize("load", LOADS)
def test_point_reads(load: str) -> None:
    # The attackers are processes, so that they do not share the reader's interpreter lock.
    with get_context("fork").Pool(CONNECTIONS) as attackers, Server(*LIMIT) as server, server.client() as client:
        client.bystander.items.insert_one({"_id": 1})
        client.hostile.items.insert_one({})
        client.hostile.create_collection("scripted", viewOn="items", pipeline=LOADS["scripts"]["pipeline"][1:])
        if LOADS[load]:
            attackers.starmap_async(repeat, [(server.uri, LOADS[load])] * CONNECTIONS, chunksize=1)
            time.sleep(3)

        millis = []
        end = time.monotonic() + SECONDS
        while (start := time.monotonic()) < end:
            client.bystander.items.find_one({"_id": 1})
            millis.append((time.monotonic() - start) * 1000)
            time.sleep(0.005)

    percentiles = statistics.quantiles(millis, n=100, method="inclusive")
    print(f"{load}: {len(millis)} reads, median {percentiles[49]:.1f} ms, p99 {percentiles[98]:.1f} ms")
