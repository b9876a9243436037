"""Fixtures: the shared replica set, and writers that run throughout a test."""

from collections.abc import Iterator

import pytest
from compose import MEMBERS, Compose
from ledger import Ledger


@pytest.fixture(scope="session", params=["local", "bucket"])
def compose(request: pytest.FixtureRequest) -> Iterator[Compose]:
    compose = Compose(has_bucket=request.param == "bucket")
    if compose.has_bucket and not compose.pull_seaweedfs():
        pytest.skip("cannot pull the SeaweedFS image")
    try:
        compose.up()
        try:
            compose.wait_until_healthy()
            yield compose
        finally:
            for name in MEMBERS:
                # Shown by pytest when something failed.
                print(f"---- {name}\n{compose.log(name)}")
    finally:
        compose.destroy()


@pytest.fixture
def ledger(compose: Compose) -> Iterator[Ledger]:
    """Writes throughout a test, and then checks that no acknowledged write was lost."""
    with compose.client() as client:
        client.drop_database("ledger")
    ledger = Ledger(compose)
    ledger.start()
    try:
        ledger.wait_for_more()
        yield ledger
        ledger.wait_for_more()
    finally:
        ledger.stop()
    compose.wait_until_healthy()
    ledger.check()
    ledger.check_every_member()
