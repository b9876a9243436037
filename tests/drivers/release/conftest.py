"""Fixtures of the release suite."""

import sys
from pathlib import Path

import pytest

sys.path += [str(Path(__file__).parent.parent / suite) for suite in ("python", "recovery", "bucket", "scaling")]

from certificates import Certificates  # noqa: E402


@pytest.fixture(scope="session")
def certificates(tmp_path_factory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("certificates"))
