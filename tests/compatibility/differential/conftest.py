"""Starts the two deployments that the tests compare. They are shared by all tests."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest


from comparison import Comparison  # noqa: E402
from deployments import MongodDeployment, QuireDeployment  # noqa: E402


@pytest.fixture(scope="session")
def comparison() -> Iterator[Comparison]:
    with ExitStack() as cleanup:
        yield Comparison(MongodDeployment(cleanup), QuireDeployment(cleanup))
