"""Compares the server's answers with answers recorded from MongoDB. Usage: ask.py FOLDER

The folder is outside this repository and provides the runner (run.py). The differences must
match those listed in tests/compatibility/answers/known_differences.json exactly.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
from pathlib import Path

TESTS = Path(__file__).resolve().parents[2]

from quired import Quired  # noqa: E402

# The default emulated version, and the version that the answers were recorded from.
VERSIONS = ["8.0", "8.2"]


def has_only_known_differences(folder: Path, version: str) -> bool:
    flags = ["--standalone", "--storageEngine", "inMemory", "--emulateVersion", version]
    with tempfile.TemporaryDirectory() as scratch, Quired(*flags) as server:
        # Run serially, because some cases inspect the whole server. The runner exits non-zero on
        # any difference.
        ask = [sys.executable, folder / "run.py", "--uri", server.uri, "--jobs", "1", "--failed"]
        for part in (folder, folder / "search"):
            files = [Path(scratch) / part.name, "--files", part / "*.jsonl.gz"]
            output = subprocess.run([*ask, *files], stdout=subprocess.PIPE, text=True, check=False).stdout
            print(f"emulating {version}, totals of {part.name}:", *output.splitlines()[-1:], flush=True)
            assert files[0].exists(), "the runner failed"
        judge = [sys.executable, TESTS / "compatibility" / "answers" / "run", scratch, "--shown", version]
        return subprocess.run(judge, check=False).returncode == 0


if __name__ == "__main__":
    verdicts = [has_only_known_differences(Path(sys.argv[1]), version) for version in VERSIONS]
    sys.exit(0 if all(verdicts) else 1)
