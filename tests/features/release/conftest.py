"""Fixtures of the release suite."""

import sys
from pathlib import Path

import pytest


from certificates import Certificates  # noqa: E402


@pytest.fixture(scope="session")
def certificates(tmp_path_factory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("certificates"))
