"""Starts, stops, kills and restarts a Quire or MongoDB process with its own data directory."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from pymongo import MongoClient

from harness import security
from harness.programs import quired, reserve_port
from harness.waiting import TIMEOUT

Client = MongoClient[dict[str, Any]]

WAITING_FOR_CONNECTIONS = 23016
CPU_STALL = 7148001
TEST_COMMANDS = ("--setParameter", "enableTestCommands=1")

# Default listen flags: loopback only, no Unix socket.
LOOPBACK = ("--bind_ip", "127.0.0.1", "--nounixsocket")


class Server:
    """A server process, which a `with` block starts and destroys.

    `program` selects a `mongod` or `mongos` instead of the Quire under test, and is exempt from QUIRE_SECURED.
    A test may change `program`, `flags`, `directory` and `port` while the server is stopped.
    """

    def __init__(
        self,
        *flags: str,
        program: Path | None = None,
        directory: str | None = None,
        listen: Sequence[str] = LOOPBACK,
        is_secured: bool = security.IS_ENABLED,
    ) -> None:
        self.program = str(program or quired())
        self.flags = list(flags)
        self.is_secured = is_secured and program is None
        self.listen = listen
        self._temporary_directory = None if directory else tempfile.mkdtemp(prefix="quire-test-")
        self.directory = directory or self._temporary_directory
        self.port = reserve_port()
        self.lines: list[str] = []
        self._process: subprocess.Popen[str] | None = None
        self._reader: threading.Thread | None = None

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def uri(self) -> str:
        return security.uri(self.address, is_secured=self.is_secured)

    @property
    def is_mongod(self) -> bool:
        return Path(self.program).name == "mongod"

    @property
    def pid(self) -> int:
        assert self._process is not None, "the server is not running"
        return self._process.pid

    def cpu_seconds(self) -> float:
        """Returns the user and system time of the process."""
        fields = Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def client(self, **options: Any) -> Client:
        options.setdefault("serverSelectionTimeoutMS", 10_000)
        return MongoClient(self.uri, **options)

    def start(self, *more_flags: str, timeout: float = TIMEOUT) -> Server:
        """Starts the process and waits until it accepts connections.

        A restarted server reuses its port, so that clients can reconnect.
        """
        assert self._process is None, "the server is already running"
        environment = dict(os.environ)
        if self.is_secured and "--replSet" not in self.flags:
            environment |= security.root_user_environment()
        self._process = subprocess.Popen(
            [*self._command(), *more_flags],
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )

        listening = threading.Event()
        self._reader = threading.Thread(target=self._read_log, args=(self._process, listening), daemon=True)
        self._reader.start()

        deadline = time.monotonic() + timeout
        while not listening.wait(0.02):
            if self._process.poll() is not None:
                code = self.wait()
                raise AssertionError(f"the server exited with code {code}:\n{self.log()}")
            if time.monotonic() > deadline:
                self.kill()
                raise AssertionError(f"the server did not start within {timeout} s:\n{self.log()}")
        return self

    def _command(self) -> list[str]:
        command = [self.program, "--port", str(self.port), *self.listen, *self.flags]
        if Path(self.program).name != "mongos":
            command += ["--dbpath", self.directory]
        if self.is_secured:
            command += security.flags(in_set="--replSet" in self.flags)

        # By default, mongod waits 15 seconds before a shutdown, and takes half of the memory.
        if self.is_mongod:
            command += ["--setParameter", "shutdownTimeoutMillisForSignaledShutdown=0"]
            if "--wiredTigerCacheSizeGB" not in command:
                command += ["--wiredTigerCacheSizeGB", "0.25"]
        return command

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

        # Collect the last log lines.
        self._reader.join(timeout)
        return code

    def destroy(self) -> None:
        """Kills the server and removes its data. Fails if it has reported a CPU stall."""
        if self._process is not None:
            self.kill()
        if self._temporary_directory:
            shutil.rmtree(self._temporary_directory, ignore_errors=True)

        stalls = [line for line in self.lines if f'"id":{CPU_STALL},' in line]
        assert not stalls, "the server stalled a CPU:\n" + "\n".join(stalls)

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

    def data_files(self, pattern: str) -> dict[Path, os.stat_result]:
        """Returns the files whose paths end with `pattern`. Unlike `Path.rglob`, tolerates concurrent deletions."""
        found = {}
        for directory, _, names in os.walk(self.directory):
            for path in (Path(directory, name) for name in names):
                if path.match(pattern):
                    with suppress(FileNotFoundError):
                        found[path] = path.stat()
        return found

    def peak_memory_kib(self) -> int:
        lines = Path(f"/proc/{self.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM"))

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

    def _read_log(self, process: subprocess.Popen[str], listening: threading.Event) -> None:
        with process.stdout as log:
            for line in log:
                self.lines.append(line.rstrip("\n"))
                if f'"id":{WAITING_FOR_CONNECTIONS},' in line:
                    listening.set()

    def __enter__(self) -> Server:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.destroy()
