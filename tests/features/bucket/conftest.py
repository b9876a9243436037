"""Fixtures of the object storage suite."""


import pytest

from harness.s3 import S3Server


@pytest.fixture(scope="session")
def s3():
    with S3Server() as server:
        yield server.start()


@pytest.fixture
def url(s3: S3Server) -> str:
    return s3.new_url()
