"""Starts, stops, kills and restarts a `quired` process with its own data directory."""

from __future__ import annotations

import json
import os
import queue
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import security
from pymongo import MongoClient

WAITING_FOR_CONNECTIONS = 23016

# Default listen flags: loopback only, no Unix socket.
LOOPBACK = ("--bind_ip", "127.0.0.1", "--nounixsocket")


class Quired:
    """A server process. `port` and `uri` are valid once it has started."""

    def __init__(
        self,
        *flags: str,
        directory: str | None = None,
        listen: Sequence[str] = LOOPBACK,
        is_secured: bool = security.IS_ENABLED,
    ) -> None:
        self.program = os.environ["QUIRE_BIN"]
        self.flags = list(flags)
        self.is_secured = is_secured
        self.listen = listen
        self._own_directory = directory is None
        self.directory = directory or tempfile.mkdtemp(prefix="quire-test-")
        self.port = 0
        self.lines: list[str] = []
        self._process: subprocess.Popen[str] | None = None
        self._announced: queue.Queue[int | None] = queue.Queue()

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def uri(self) -> str:
        return security.uri(self.address, is_secured=self.is_secured)

    @property
    def pid(self) -> int:
        assert self._process is not None, "the server is not running"
        return self._process.pid

    def client(self, **options: Any) -> MongoClient[dict[str, Any]]:
        options.setdefault("serverSelectionTimeoutMS", 10_000)
        return MongoClient(self.uri, **options)

    def start(self, *more_flags: str, timeout: float = 30.0) -> Quired:
        """Starts the process and waits until it accepts connections.

        A restarted server reuses its port, so that clients can reconnect.
        """
        assert self._process is None, "the server is already running"
        self._announced = queue.Queue()
        command = [
            self.program,
            *("--dbpath", self.directory),
            *("--port", str(self.port)),
            *self.listen,
            *self.flags,
            *more_flags,
        ]
        environment = dict(os.environ)
        if self.is_secured:
            in_set = "--replSet" in self.flags
            command += security.flags(in_set=in_set)
            environment |= {} if in_set else security.root_user_environment()
        self._process = subprocess.Popen(
            command,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
        threading.Thread(target=self._read, args=(self._process,), daemon=True).start()
        try:
            port = self._announced.get(timeout=timeout)
        except queue.Empty:
            self.kill()
            raise AssertionError(f"the server did not start within {timeout} s:\n{self.log()}") from None
        if port is None:
            code = self._process.wait()
            self._process = None
            raise AssertionError(f"the server exited with code {code}:\n{self.log()}")
        self.port = port
        return self

    def stop(self, timeout: float = 30.0) -> int:
        """Sends SIGTERM and returns the exit code."""
        return self._end(signal.SIGTERM, timeout)

    def kill(self) -> None:
        """Sends SIGKILL."""
        self._end(signal.SIGKILL, 30.0)

    def wait(self, timeout: float = 30.0) -> int:
        """Waits for the process to exit and returns the exit code."""
        assert self._process is not None, "the server is not running"
        code = self._process.wait(timeout)
        self._process = None
        return code

    def destroy(self) -> None:
        if self._process is not None:
            self.kill()
        if self._own_directory:
            shutil.rmtree(self.directory, ignore_errors=True)

    def log(self, last: int = 50) -> str:
        return "\n".join(self.lines[-last:])

    def wait_for_log(self, log_id: int, timeout: float = 10.0) -> dict[str, Any]:
        """Waits for the first log line with this id and returns it parsed."""
        deadline = time.monotonic() + timeout
        while time.monotonic() < deadline:
            for line in list(self.lines):
                if f'"id":{log_id},' in line:
                    return json.loads(line)
            time.sleep(0.01)
        raise AssertionError(f"no log line with id {log_id}:\n{self.log()}")

    def data_files(self) -> list[Path]:
        return sorted(path for path in Path(self.directory).rglob("*") if path.is_file())

    def _end(self, number: int, timeout: float) -> int:
        assert self._process is not None, "the server is not running"
        self._process.send_signal(number)
        try:
            return self.wait(timeout)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
            self._process = None
            raise AssertionError(f"the server did not exit within {timeout} s:\n{self.log()}") from None

    def _read(self, process: subprocess.Popen[str]) -> None:
        assert process.stdout is not None
        announced = self._announced
        for line in process.stdout:
            self.lines.append(line.rstrip("\n"))
            if f'"id":{WAITING_FOR_CONNECTIONS},' in line:
                announced.put(int(json.loads(line)["attr"]["port"]))
        announced.put(None)

    def __enter__(self) -> Quired:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.destroy()
