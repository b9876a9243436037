"""Compares the server's answers with answers recorded from MongoDB.

QUIRE_ANSWERS names their folder, which is outside this repository and provides the runner (run.py).
The differences must match those listed in known_differences.json exactly.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from harness.programs import REPOSITORY
from harness.server import Server

# The default emulated version, and the version that the answers were recorded from.
VERSIONS = ["8.0", "8.2"]


@pytest.mark.skipif(not os.environ.get("QUIRE_ANSWERS"), reason="QUIRE_ANSWERS names no folder of recorded replies")
@pytest.mark.parametrize("version", VERSIONS)
def test_only_known_differences(version: str) -> None:
    folder = REPOSITORY / os.environ["QUIRE_ANSWERS"]
    flags = ["--standalone", "--storageEngine", "inMemory", "--emulateVersion", version]
    with tempfile.TemporaryDirectory() as scratch, Server(*flags) as server:
        # Run serially, because some cases inspect the whole server. The runner exits non-zero on
        # any difference.
        ask = [sys.executable, folder / "run.py", "--uri", server.uri, "--jobs", "1", "--failed"]
        for part in (folder, folder / "search"):
            files = [Path(scratch) / part.name, "--files", part / "*.jsonl.gz"]
            output = subprocess.run([*ask, *files], stdout=subprocess.PIPE, text=True, check=False).stdout
            print(f"emulating {version}, totals of {part.name}:", *output.splitlines()[-1:], flush=True)
            assert files[0].exists(), "the runner failed"
        judge = [sys.executable, Path(__file__).with_name("run"), scratch, "--shown", version]
        subprocess.run(judge, check=True)
