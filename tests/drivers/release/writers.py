"""Concurrent writers that tolerate no error beyond the driver's own retry."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from waiting import until


@contextmanager
def strict_writers(client, count):
    """Yields a function that waits for a write of each writer. Finally checks that each write took effect once."""
    done, acknowledged = threading.Event(), dict.fromkeys(range(count), 0)

    def write(writer):
        while not done.wait(0.02):
            client.shop.counters.update_one({"_id": writer}, {"$inc": {"n": 1}}, upsert=True)
            acknowledged[writer] += 1

    def wait_for_writes():
        before = dict(acknowledged)
        until(lambda: all(it.result() if it.done() else acknowledged[n] > before[n] + 1 for n, it in enumerate(writers)), "writes", 120)

    with ThreadPoolExecutor(count) as pool:
        writers = [pool.submit(write, n) for n in range(count)]
        try:
            wait_for_writes()
            yield wait_for_writes
        finally:
            done.set()
    assert not any(it.result() for it in writers)
    assert {it["_id"]: it["n"] for it in client.shop.counters.find()} == acknowledged
