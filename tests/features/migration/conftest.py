"""Fixtures of the migration suite. QUIRE_LONG=1 adds MongoDB versions and faults."""

from collections.abc import Iterator

import pytest

pytest.register_assert_rewrite("migration")

from deployments import MONGODB_PASSWORD, Deployment  # noqa: E402
from migration import Migration  # noqa: E402


@pytest.fixture
def migration() -> Iterator[Migration]:
    """Two deployments, which the test starts."""
    source = Deployment("root", MONGODB_PASSWORD)
    target = Deployment("admin", "secret")
    yield Migration(source, target)
    source.destroy()
    target.destroy()
    assert MONGODB_PASSWORD not in target.logs()
    assert "panicked" not in target.logs()
