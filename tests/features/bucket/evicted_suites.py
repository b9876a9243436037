"""The long tier: the engine's conformance suite and the driver suites, on S3 with everything evicted."""

import os
import subprocess
from pathlib import Path

import pytest

RUN = Path(__file__).parents[2] / "run"

# Gives each data directory its own prefix.
WRAPPER = """#!/usr/bin/env bash
[[ $1 == --* && " $* " =~ \\ --dbpath\\ ([^ ]+) && "$*" != *inMemory* ]] || exec "{program}" "$@"
exec "{program}" "$@" --bucketUrl "{url}${{BASH_REMATCH[1]}}" --bucketCacheGB 0 --bucketStressTest
"""


def test_engine_conformance(url):
    command = "cargo test --locked --workspace --lib -- conformance::rocks_evicted".split()
    subprocess.run(command, env=os.environ | {"QUIRE_TEST_BUCKET": url}, check=True)


@pytest.mark.parametrize("suite", ["node", "django", "beanie", "mongosh", "python", "unified"])
def test_driver_suite(s3, url, tmp_path, suite):
    wrapper = tmp_path / "quired"
    wrapper.write_text(WRAPPER.format(program=os.environ["QUIRE_BIN"], url=url))
    wrapper.chmod(0o755)
    subprocess.run([RUN, suite], env=os.environ | {"QUIRE_BIN": str(wrapper)}, check=True)
    assert s3.list(url), "the suite did not use the bucket"
