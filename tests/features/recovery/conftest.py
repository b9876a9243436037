"""Fixtures of the recovery suite, which builds on the helpers of the Python driver's suite."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from pathlib import Path

import pytest


from cluster import Cluster, quire  # noqa: E402
from mongod import Mongod  # noqa: E402

Servers = Callable[[str, str], Cluster]


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    """Returns a set of one member by product ("quire" or "mongod") and role, started at its first use."""
    with ExitStack() as stack:

        @cache
        def server(product: str, role: str) -> Cluster:
            make = {"quire": quire, "mongod": Mongod}[product]
            return stack.enter_context(Cluster(tmp_path_factory.mktemp(role), make)).start(
                1, "--setParameter", "ttlMonitorSleepSecs=1"
            )

        yield server
