"""Asks the server the questions whose answers were recorded from MongoDB: ask.py FOLDER.

The folder is no part of this repository, and brings the program that asks (run.py). What differs has to be
decided in tests/answers/decided.json, and what is decided there has to differ.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
from pathlib import Path

TESTS = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TESTS / "drivers" / "python"))

from quired import Quired  # noqa: E402

# What the server shows unless it is told otherwise, and what gave the answers.
VERSIONS = ["8.0", "8.2"]


def is_as_decided(folder: Path, version: str) -> bool:
    flags = ["--standalone", "--storageEngine", "inMemory", "--emulateVersion", version]
    with tempfile.TemporaryDirectory() as scratch, Quired(*flags) as server:
        failed = Path(scratch) / "failed.jsonl"
        # One after the other: some cases ask about the whole server. It fails whenever an answer differs.
        ask = [sys.executable, folder / "run.py", "--uri", server.uri, "--jobs", "1", "--failed", failed]
        told = subprocess.run(ask, stdout=subprocess.PIPE, text=True, check=False).stdout
        print(f"as {version}: passed, failed and unjudged of", *told.splitlines()[-1:], flush=True)
        judge = [sys.executable, TESTS / "answers" / "run", failed, "--shown", version]
        return subprocess.run(judge, check=False).returncode == 0


if __name__ == "__main__":
    verdicts = [is_as_decided(Path(sys.argv[1]), version) for version in VERSIONS]
    sys.exit(0 if all(verdicts) else 1)
