"""Starts the two deployments that the tests compare. They are shared by all tests."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from comparison import Comparison
from deployments import MongodDeployment, QuireDeployment


@pytest.fixture(scope="session")
def comparison() -> Iterator[Comparison]:
    with ExitStack() as cleanup:
        yield Comparison(MongodDeployment(cleanup), QuireDeployment(cleanup))
