"""A temporary PostgreSQL server with pgvector, the baseline of the benchmark."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg

from harness.programs import REPOSITORY

# Data and index builds fit in memory, and a query runs in one process, whose CPU time can be measured.
SETTINGS = "-c shared_buffers=1GB -c maintenance_work_mem=1GB -c work_mem=64MB -c max_parallel_workers_per_gather=0 -c jit=off"


@contextmanager
def running_postgres() -> Iterator[psycopg.Connection]:
    install = [REPOSITORY / "deploy/tool", "postgresql"]
    environment = dict(os.environ)
    # PostgreSQL does not run as root.
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="quire-postgres-") as directory:
        if user:
            # Other users may be unable to read root's cache, and an installation cannot be moved.
            environment["QUIRE_TOOLS"] = directory
            shutil.chown(directory, user)
        programs = Path(subprocess.check_output(install, env=environment, text=True).strip())

        def run(program: str, *arguments: str) -> None:
            subprocess.run([programs / program, "-D", "data", *arguments], cwd=directory, user=user, stdout=subprocess.DEVNULL, check=True)

        run("initdb", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync")
        run("pg_ctl", "start", "-o", f"-h '' -k {directory} {SETTINGS}")
        try:
            with psycopg.connect(host=directory, user="postgres", autocommit=True) as connection:
                connection.execute("CREATE EXTENSION vector")
                yield connection
        finally:
            run("pg_ctl", "stop", "--mode=immediate")
