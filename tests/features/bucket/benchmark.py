"""`make bench WORKLOAD=bucket`: QUIRE_GB of tables (default 10) with a tenth of that as cache, on S3 with 20 ms of latency.

The S3 server needs about three times that much disk space.
"""

import multiprocessing
import os
import random
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from pymongo import MongoClient

from harness.buckets import disk_bytes, settle, status
from harness.replica_set import ReplicaSet
from harness.waiting import eventually

GB = float(os.environ.get("QUIRE_GB", 10))
PAYLOAD, HOT, SECONDS = 4000, 2000, 5
COUNT = int(GB * 2**30 / PAYLOAD) // 10_000 * 10_000
MEMORY = ("--wiredTigerCacheSizeGB", "0.25", "--oplogSize", "500")


def load(items, ids: range) -> None:
    for first in ids[::1000]:
        items.insert_many({"_id": n, "payload": os.urandom(PAYLOAD)} for n in range(first, first + 1000))


def latencies(operation) -> list[float]:
    found, end = [], time.monotonic() + SECONDS
    while (started := time.monotonic()) < end:
        operation()
        found.append((time.monotonic() - started) * 1000)
    return found


def wait_for_compactions(server) -> None:
    before = -1
    while (now := server.cpu_seconds()) > before + 0.1:
        before = now
        time.sleep(3)


def read_cold(address: str, login: dict) -> None:
    items = MongoClient(address, directConnection=True, **login).shop.items
    with ThreadPoolExecutor(64) as pool:
        reads = pool.map(lambda _: len(latencies(lambda: items.find_one(random.randrange(COUNT)))), range(64))
    print(f"64 cold readers: {sum(reads) / SECONDS:.0f} reads/s", flush=True)


def add_reader(cluster: ReplicaSet, flags: list[str]) -> None:
    started, new = time.monotonic(), cluster.server(*flags)
    cluster.reconfigure(lambda old: [*old, {"_id": 1, "host": new.address, "votes": 0, "priority": 0}])
    eventually(lambda: cluster.direct(new).shop.items.find_one(1), "the new member")
    seconds, counters = time.monotonic() - started, status(cluster.direct(new))
    print(f"New member: {seconds:.1f} s; {counters['downloadedBytes'] >> 20} of {counters['remoteBytes'] >> 20} MiB downloaded")
    cluster.reconfigure(lambda old: old[:1])
    new.kill()


def test_benchmark(url):
    flags = [*MEMORY, "--bucketUrl", url, "--bucketCacheGB", str(GB / 10)]
    with ReplicaSet(auth=True).start(1, *flags) as tiered, ReplicaSet(auth=True).start(1, *MEMORY) as local:
        server, client = tiered.primary(), tiered.client()
        items, baseline = client.shop.items, local.client().shop.items
        load(baseline, range(COUNT // 10))
        for ids in (range(COUNT // 10), range(COUNT // 10, COUNT)):
            before = server.cpu_seconds()
            load(items, ids)
            print(f"\nOn disk after loading: {disk_bytes(server) >> 20} MiB; {(server.cpu_seconds() - before) / len(ids) * 1e6:.0f} µs of CPU per document")
            settle(client)
            wait_for_compactions(server)
            print(f"On disk after the uploads: {disk_bytes(server) >> 20} MiB; {status(client)}")
            add_reader(tiered, flags)
        before, misses = server.cpu_seconds(), status(client)["misses"]
        cold = latencies(lambda: list(items.find({"_id": {"$in": random.sample(range(COUNT), 100)}})))
        print(f"$in of 100 cold ids: {statistics.median(cold):.0f} ms")
        misses = status(client)["misses"] - misses
        print(f"{misses / len(cold) / 100:.2f} downloads per id, {(server.cpu_seconds() - before) / misses * 1e6:.0f} µs of CPU each")
        list(items.find({"_id": {"$lt": HOT}}))
        readers = multiprocessing.Process(target=read_cold, args=(server.address, tiered.login))
        readers.start()
        hot = statistics.quantiles(latencies(lambda: items.find_one(random.randrange(HOT))), n=100)
        readers.join()
        print(f"A cached read beside them: median {hot[49]:.2f} ms, p99 {hot[98]:.2f} ms")
        for name, run in [("reads", lambda it, n: it.find_one(n)), ("writes", lambda it, n: it.update_one({"_id": n}, {"$inc": {"n": 1}}))]:
            rates = []
            for process, collection in [(server, items), (local.primary(), baseline)]:
                before, count = process.cpu_seconds(), len(latencies(lambda: run(collection, random.randrange(HOT))))
                rates.append((count, count / (process.cpu_seconds() - before)))
            print(f"Hot {name}, bucket / local: {rates[0][0] / rates[1][0]:.2f} per second, {rates[0][1] / rates[1][1]:.2f} per CPU second")
