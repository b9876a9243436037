"""Fixtures of the security suite. It uses the helpers of the Python driver suite."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest


from deployment import Deployment  # noqa: E402


@pytest.fixture(scope="session")
def deployment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    """A replica set with planted secrets and restricted users."""
    started = Deployment(tmp_path_factory.mktemp("key"))
    try:
        started.start()
        yield started
    finally:
        started.destroy()
