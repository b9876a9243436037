"""Continuous writers that record which writes were attempted and which were acknowledged."""

import threading
import time
from typing import Any

from compose import MEMBERS, Compose, until
from pymongo import ReadPreference, WriteConcern
from pymongo.errors import PyMongoError
from pymongo.read_concern import ReadConcern

WRITERS = 4
DATABASE = "ledger"
COLLECTION = "entries"


class Ledger:
    """Inserts unique ids with majority write concern, and records the acknowledged ones."""

    def __init__(self, compose: Compose) -> None:
        self._compose = compose
        # Each writer has its own sets, so no lock is needed.
        self._tried: list[set[str]] = [set() for _ in range(WRITERS)]
        self._acknowledged: list[set[str]] = [set() for _ in range(WRITERS)]
        self._stopping = threading.Event()
        # Disable retries, so that the driver hides no errors.
        self._client = compose.client(retryWrites=False)
        self._threads = [
            threading.Thread(target=self._write, args=(number,), daemon=True)
            for number in range(WRITERS)
        ]

    def start(self) -> None:
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join()
        self._client.close()

    def acknowledged(self) -> set[str]:
        return set().union(*(own.copy() for own in self._acknowledged))

    def wait_for_more(self, count: int = 200, within: float = 60.0) -> float:
        """Waits for `count` more acknowledged writes, and returns the seconds that took."""
        wanted = sum(map(len, self._acknowledged)) + count
        return until(
            f"{count} more acknowledged writes",
            lambda: sum(map(len, self._acknowledged)) >= wanted,
            within,
        )

    def check(self) -> None:
        """Checks that all acknowledged writes exist, and that only attempted writes do."""
        acknowledged = self.acknowledged()
        with self._compose.client(socketTimeoutMS=30_000) as client:
            found = self._identifiers(client, ReadPreference.PRIMARY, ReadConcern("majority"))
        tried = set().union(*(own.copy() for own in self._tried))
        lost = acknowledged - found
        assert not lost, f"{len(lost)} of {len(acknowledged)} are lost: {sorted(lost)[:10]}"
        assert not found - tried, "found entries that were never written"

    def check_every_member(self) -> None:
        """Checks that every member eventually has all acknowledged writes. Stop the writers first."""
        for name in MEMBERS:
            self._check_member(name)

    def _check_member(self, name: str) -> None:
        acknowledged = self.acknowledged()

        def has_all() -> bool:
            try:
                with self._compose.direct(name, socketTimeoutMS=30_000) as client:
                    preference = ReadPreference.SECONDARY_PREFERRED
                    return acknowledged <= self._identifiers(client, preference, ReadConcern())
            except PyMongoError:
                return False

        until(f"{name} has all acknowledged writes", has_all)

    def _identifiers(self, client: Any, preference: Any, concern: ReadConcern) -> set[str]:
        entries = client[DATABASE].get_collection(
            COLLECTION, read_preference=preference, read_concern=concern
        )
        listed = [entry["_id"] for entry in entries.find({}, {"_id": 1})]
        assert len(listed) == len(set(listed)), "duplicate entry"
        return set(listed)

    def _write(self, number: int) -> None:
        entries = self._client[DATABASE].get_collection(
            COLLECTION, write_concern=WriteConcern("majority")
        )
        tried, acknowledged = self._tried[number], self._acknowledged[number]
        while not self._stopping.is_set():
            identifier = f"{number}-{len(tried)}"
            tried.add(identifier)
            try:
                entries.insert_one({"_id": identifier, "text": "x" * 100})
                acknowledged.add(identifier)
            except PyMongoError:
                # The outcome is unknown: the write may or may not have been applied.
                time.sleep(0.02)
