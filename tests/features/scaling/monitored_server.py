"""Runs requests against a real server and measures what they cost.

All limits are in CPU time of the server process, so that they hold on a busy machine.
"""

import os
import socket
import struct
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

import bson
from pymongo import MongoClient
from pymongo.errors import ConnectionFailure, OperationFailure

from harness import security
from harness.server import Server
from harness.wire import BODY_OFFSET, op_msg

IS_LONG = os.environ.get("QUIRE_LONG") == "1"
MIB = 1 << 20

# The observer kills a server that exceeds these, to protect the machine.
RESIDENT_BYTES_MAX = 3000 * MIB
CPU_SECONDS_MAX = 300 if IS_LONG else 30

Document = dict[str, Any]


@dataclass
class Cost:
    """The outcome of one request. `code` is None if it succeeded."""

    code: int | None = None
    message: str = ""
    cpu_seconds: float = 0.0
    added_bytes: int = 0
    # The most CPU time that the server used while another client waited for one ping.
    stall_seconds: float = 0.0


class ObservedServer:
    """A server with one worker thread, so that a request which blocks it delays every other client."""

    def __init__(self, *flags: str) -> None:
        limits = ("--requestMemoryGB", "0.25", "--wiredTigerCacheSizeGB", "0.25")
        self.process = Server("--auth", *limits, *flags, is_secured=False)

    def __enter__(self) -> ObservedServer:
        self._start()
        return self

    def __exit__(self, *_: object) -> None:
        self.client.close()
        self.process.destroy()

    def _start(self) -> None:
        with mock.patch.dict(os.environ, {**security.root_user_environment(), "TOKIO_WORKER_THREADS": "1"}):
            self.process.start(timeout=CPU_SECONDS_MAX * 4)
        self.client: MongoClient[Document] = self.process.client(
            username=security.USER, password=security.PASSWORD, retryReads=False, retryWrites=False
        )
        self.db = self.client.scaling
        self.client.admin.command("ping")

    def restart(self) -> None:
        """Kills the process, so that the next start replays the log."""
        # Closing the client of a dead server would wait for the server selection timeout.
        self.client.close()
        self.process.kill()
        self._start()

    def ensure_running(self) -> None:
        if not self._status_bytes("VmRSS"):
            self.client.close()
            self.process.destroy()
            self.process = Server(*self.process.flags, is_secured=False)
            self._start()

    def cpu_seconds(self) -> float:
        # The clock that clock_getcpuclockid(3) returns: like /proc/PID/stat, but in nanoseconds.
        return time.clock_gettime((~self.process.pid << 3) | 2)

    def _status_bytes(self, name: str) -> int:
        try:
            lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        except (OSError, AssertionError):
            return 0
        return sum(int(line.split()[1]) << 10 for line in lines if line.startswith(name))

    def connect(self) -> socket.socket:
        """Opens a connection that has not logged in."""
        return socket.create_connection(("127.0.0.1", self.process.port))

    def run(self, command: Document, database: str = "scaling") -> Cost:
        """Runs a command as the root user while another client pings. Fails if the server dies."""
        cost, done = Cost(), threading.Event()
        Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")
        resident, started = self._status_bytes("VmRSS"), self.cpu_seconds()
        watchers = [
            threading.Thread(target=self._ping, args=(cost, done)),
            threading.Thread(target=self._enforce_limits, args=(cost, done, started)),
        ]
        for watcher in watchers:
            watcher.start()
        try:
            reply = self.client[database].command(command)
            for error in reply.get("writeErrors", [])[:1]:
                cost.code, cost.message = error["code"], error["errmsg"][:200]
        except OperationFailure as error:
            cost.code, cost.message = error.code, str(error)[:200]
        except ConnectionFailure:
            log = "\n".join(line[:200] for line in self.process.lines[-3:])
            raise AssertionError(f"the server died. {cost.message}\n{log}") from None
        finally:
            done.set()
            for watcher in watchers:
                watcher.join()
        cost.cpu_seconds = self.cpu_seconds() - started
        cost.added_bytes = self._status_bytes("VmHWM") - resident
        return cost

    def _ping(self, cost: Cost, done: threading.Event) -> None:
        try:
            with self.connect() as connection:
                while not done.wait(0.05):
                    before = self.cpu_seconds()
                    exchange(connection, {"ping": 1, "$db": "admin"})
                    cost.stall_seconds = max(cost.stall_seconds, self.cpu_seconds() - before)
        except OSError:
            pass  # `run` reports that the server died.

    def _enforce_limits(self, cost: Cost, done: threading.Event, started: float) -> None:
        while not done.wait(0.05):
            resident, cpu = self._status_bytes("VmRSS"), self.cpu_seconds() - started
            if resident > RESIDENT_BYTES_MAX or cpu > CPU_SECONDS_MAX:
                cost.message = f"It was killed at {resident // MIB} MiB and {cpu:.0f} s of CPU time."
                os.kill(self.process.pid, 9)
                return


def exchange(connection: socket.socket, command: Document) -> Document:
    """Sends one OP_MSG and returns the reply. Raises OSError if the server closes the connection."""
    connection.sendall(op_msg(command))
    header = connection.recv(BODY_OFFSET, socket.MSG_WAITALL)
    if len(header) < BODY_OFFSET:
        raise ConnectionResetError
    return bson.decode(connection.recv(struct.unpack_from("<i", header)[0] - BODY_OFFSET, socket.MSG_WAITALL))
