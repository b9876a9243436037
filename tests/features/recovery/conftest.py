"""Fixtures of the recovery suite."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache

import pytest

from harness.programs import mongod
from harness.replica_set import ReplicaSet

Servers = Callable[[str, str], ReplicaSet]


@pytest.fixture(scope="module")
def servers() -> Iterator[Servers]:
    """Returns a set of one member by product ("quire" or "mongod") and role, started at its first use."""
    with ExitStack() as stack:

        @cache
        def server(product: str, role: str) -> ReplicaSet:
            cluster = ReplicaSet(program=mongod() if product == "mongod" else None, auth=True)
            return stack.enter_context(cluster).start(1, "--setParameter", "ttlMonitorSleepSecs=1")

        yield server
