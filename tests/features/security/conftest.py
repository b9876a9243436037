"""Fixtures of the security suite."""

from collections.abc import Iterator

import pytest
from deployment import Deployment


@pytest.fixture(scope="session")
def deployment() -> Iterator[Deployment]:
    """A replica set with planted secrets and restricted users."""
    started = Deployment()
    try:
        started.start()
        yield started
    finally:
        started.destroy()
