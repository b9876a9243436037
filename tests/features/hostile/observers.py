"""What the tests watch during an attack: the servers' memory, and a client of another database."""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from pymongo.database import Database

from harness.server import Server

MIB = 1 << 20
LIMIT = ("--memoryLimitGB", "0.5")
TOLERATED_MIB = 512 * 1.1
OVERLOADED = 462


def status_mib(pid: int | str, field: str) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


def memory_mib(server: Server) -> float:
    """Returns the server's peak, or its current memory with that of its script workers if that is more."""
    total = status_mib(server.pid, "VmRSS")
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            parent = (process / "stat").read_text().partition("(quired-script)")[2].split()[1:2]
            if parent == [str(server.pid)]:
                total += status_mib(process.name, "RssAnon")
    return max(total, status_mib(server.pid, "VmHWM"))


class Bystander:
    """An ordinary application, which gets no retries from its driver."""

    DOCUMENTS = 500

    def __init__(self, database: Database) -> None:
        self.items = database.items
        self.items.insert_many({"_id": n, "group": n % 10, "count": 0, "text": "x" * 500} for n in range(self.DOCUMENTS))
        self.rounds = 0

    def work(self) -> None:
        with self.items.database.client.start_session() as session, session.start_transaction():
            self.items.update_one({"_id": 0}, {"$inc": {"count": 1}}, session=session)
        self.rounds += 1
        self.items.update_one({"_id": 1}, {"$set": {"text": str(self.rounds) * 20_000}})

        assert self.items.find_one({"_id": 0})["count"] == self.rounds
        assert len(list(self.items.find().sort("group"))) == self.DOCUMENTS
        assert len(list(self.items.aggregate([{"$group": {"_id": "$group", "all": {"$push": "$text"}}}]))) == 10


@contextmanager
def repeating(step: Callable[[], None]) -> Iterator[Future[None]]:
    """Repeats `step` on another thread during the block, and raises its exception afterwards."""
    done = threading.Event()

    def repeat() -> None:
        step()
        while not done.wait(0.2):
            step()

    with ThreadPoolExecutor(1) as thread:
        outcome = thread.submit(repeat)
        try:
            yield outcome
        finally:
            done.set()
        outcome.result()
