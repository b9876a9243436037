"""Moving from mongod to Quire."""

import hashlib
import os
import subprocess
from pathlib import Path

import dataset
from runbook import executes
from tools import run_tool

from harness.programs import mongod
from harness.replica_set import ReplicaSet


def fingerprint(directory: str) -> dict[Path, tuple[int, str]]:
    paths = [Path(directory), *Path(directory).rglob("*")]
    digests = {
        path: hashlib.sha256(path.read_bytes()).hexdigest() for path in paths if path.is_file()
    }
    return {path: (path.stat().st_mtime_ns, digests.get(path, "")) for path in paths}


@executes("Migrate with a dump")
def test_mongod_directory_is_rejected_and_migrated_by_a_dump(tmp_path: Path) -> None:
    with ReplicaSet(program=mongod(), auth=True) as old, ReplicaSet(auth=True) as new:
        source = old.start(1).members[0]
        dataset.populate(old.direct(source))
        source.stop()
        before = fingerprint(source.directory)
        for flags in ([], ["--replSet", "rs0"], ["--repair"]):
            command = [
                os.environ["QUIRE_BIN"],
                "--dbpath",
                source.directory,
                "--port",
                "0",
                "--nounixsocket",
                *flags,
            ]
            done = subprocess.run(command, capture_output=True, text=True, timeout=30)
            assert done.returncode == 100
            assert "mongodump" in done.stderr and "mongorestore" in done.stderr
            assert fingerprint(source.directory) == before

        source.start()
        old.wait_until_healthy()
        run_tool("mongodump", source.address, "--oplog", f"--archive={tmp_path}/dump")
        run_tool(
            "mongorestore",
            new.start(3).primary().address,
            "--oplogReplay",
            f"--archive={tmp_path}/dump",
        )
        dataset.assert_same(
            dataset.image(new.direct(new.primary())), dataset.image(old.direct(source))
        )
