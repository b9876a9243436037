"""Starts a MongoDB-compatible server for tests, and controls its data and clock."""

import json
import os
import subprocess
import threading
from collections import deque
from datetime import datetime
from pathlib import Path
from typing import IO, Any

__all__ = ["Control", "Quired", "binary"]

# The id of the log message "Waiting for connections".
WAITING_FOR_CONNECTIONS = '"id":23016,'


def binary() -> str:
    """Returns the path of the bundled server, or QUIRED_BIN if it is set."""
    return os.environ.get("QUIRED_BIN") or str(Path(__file__).parent / "bin" / "quired")


class Quired:
    """Starts a server, and waits until it accepts connections. The data is kept in memory unless `dbpath` is set.
    The server runs until `stop` is called, the `with` block ends, or this process exits."""

    def __init__(self, *args: str, port: int = 0, dbpath: str | os.PathLike[str] | None = None) -> None:
        storage = ["--dbpath", os.fspath(dbpath)] if dbpath else ["--storageEngine", "inMemory"]
        argv = [binary(), "--port", str(port), "--bind_ip", "127.0.0.1", "--nounixsocket", *storage]
        self._process = subprocess.Popen(
            [*argv, "--setParameter", "enableTestCommands=1", "--endWithInput", *args],
            # The server exits when this pipe closes, even if this process is killed.
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
        assert self._process.stdout is not None
        self.port = self._wait(self._process.stdout)
        self.uri = f"mongodb://127.0.0.1:{self.port}/"
        threading.Thread(target=self._drain, args=[self._process.stdout], daemon=True).start()

    def _wait(self, log: IO[str]) -> int:
        last: deque[str] = deque(maxlen=20)
        for line in log:
            if WAITING_FOR_CONNECTIONS in line:
                return int(json.loads(line)["attr"]["port"])
            last.append(line)
        code = self._process.wait()
        raise RuntimeError(f"quired exited during startup with code {code}:\n{''.join(last)}")

    @staticmethod
    def _drain(log: IO[str]) -> None:
        """Drain the log, or the server blocks when the pipe is full."""
        for _ in log:
            pass

    def stop(self) -> None:
        """Stops the server, and waits for it to exit."""
        if self._process.poll() is None:
            self._process.terminate()
        self._process.wait()

    def __enter__(self) -> Quired:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


class Control:
    """Runs the test commands (snapshots, clock, random seed) through a `MongoClient`."""

    def __init__(self, client: Any) -> None:
        self._run = client.admin.command

    def snapshot(self, name: str = "clean") -> None:
        """Saves the state of all databases as a named snapshot."""
        self._run("quireSnapshot", name)

    def restore(self, name: str = "clean", databases: list[str] | None = None) -> None:
        """Restores all databases, or only the named ones, from a snapshot."""
        self._run("quireRestore", name, databases=databases)

    def drop_snapshot(self, name: str = "clean") -> None:
        self._run("quireDropSnapshot", name)

    def fork(
        self, source: str, to: str, snapshot: str | None = None, drop_target: bool = False
    ) -> None:
        """Creates a copy-on-write copy of a database, from its current state or from a snapshot."""
        self._run("quireFork", source, to=to, snapshot=snapshot, dropTarget=drop_target)

    def advance(self, seconds: float) -> None:
        """Advances the server's clock. Data that expires by then is deleted before this returns."""
        self._run("quireClock", 1, advanceMS=int(seconds * 1000))

    def set_time(self, now: datetime, stands: bool = False) -> None:
        self._run("quireClock", 1, now=now, stands=stands)

    def reset_time(self) -> None:
        self._run("quireClock", 1, reset=True)

    def expire(self) -> int:
        """Deletes expired documents now, and returns their number."""
        return int(self._run("quireExpire", 1)["deleted"])

    def seed(self, number: int | None) -> None:
        """Seeds `$sample` and `$rand`, which makes them reproducible."""
        self._run("quireSeed", number)
