"""Transactions through the callback API, which retries until the commit succeeds."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from pymongo.client_session import ClientSession

from harness.replica_set import ReplicaSet

WRITERS = 4
TIMES = 10
NAMES = ["left", "right"]


def test_concurrent_transactions_lose_no_updates(members: ReplicaSet) -> None:
    with members.client() as client:
        counts = client["transactions"]["counts"]
        counts.drop()
        counts.insert_many([{"_id": name, "n": 0} for name in NAMES])

        def look(session: ClientSession) -> list[int]:
            found: list[Any] = [counts.find_one({"_id": name}, session=session) for name in NAMES]
            return [count["n"] for count in found]

        def count(session: ClientSession) -> None:
            left, right = look(session)
            assert left == right
            for name in NAMES:
                counts.update_one({"_id": name}, {"$set": {"n": left + 1}}, session=session)

        def work() -> None:
            with client.start_session() as session:
                for _ in range(TIMES):
                    session.with_transaction(count)

        with ThreadPoolExecutor(WRITERS) as pool:
            working = [pool.submit(work) for _ in range(WRITERS)]
            while not all(one.done() for one in working):
                with client.start_session() as session:
                    left, right = session.with_transaction(look)
                assert left == right
        assert [one.result() for one in working] == [None] * WRITERS
        assert [count["n"] for count in counts.find()] == [WRITERS * TIMES] * 2
