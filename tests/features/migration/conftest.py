"""Fixtures of the migration suite. QUIRE_LONG=1 adds MongoDB versions and faults."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.register_assert_rewrite("migration")

from deployments import MONGODB_PASSWORD, Deployment  # noqa: E402
from migration import Migration  # noqa: E402


@pytest.fixture
def migration(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Migration]:
    """Two deployments, which the test starts."""
    source = Deployment(tmp_path_factory.mktemp("mongodb"), "root", MONGODB_PASSWORD)
    target = Deployment(tmp_path_factory.mktemp("quire"), "admin", "secret")
    yield Migration(source, target)
    source.destroy()
    target.destroy()
    assert MONGODB_PASSWORD not in target.logs()
    assert "panicked" not in target.logs()
