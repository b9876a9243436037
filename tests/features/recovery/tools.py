"""Runs mongodump and mongorestore, optionally through a proxy that lets a test act between their requests."""

from __future__ import annotations

import socket
import socketserver
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any
from urllib.parse import quote

import bson
from cluster import ROOT
from mongod import mongodb_program

OP_MSG = 2013


def run_tool(name: str, address: str, *flags: str, login: dict[str, str] = ROOT) -> None:
    credentials = f"{login['username']}:{quote(login['password'])}"
    uri = f"mongodb://{credentials}@{address}/?directConnection=true&authSource={login.get('authSource', 'admin')}"
    done = subprocess.run(
        [mongodb_program(name), "--uri", uri, *flags], capture_output=True, text=True, timeout=600
    )
    assert done.returncode == 0, done.stderr[-800:]
    if name == "mongorestore":
        assert " 0 document(s) failed to restore" in done.stderr, done.stderr[-800:]


@contextmanager
def intercepting(port: int, before: Callable[[dict[str, Any]], None]) -> Iterator[str]:
    """Yields the address of a proxy that calls `before` with each command, and then forwards it."""

    class Connection(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", port)) as server, suppress(OSError):
                threading.Thread(target=self.relay_replies, args=(server,), daemon=True).start()
                while header := self.rfile.read(16):
                    rest = self.rfile.read(int.from_bytes(header[:4], "little") - 16)
                    if int.from_bytes(header[12:], "little") == OP_MSG:
                        before(next(bson.decode_iter(rest[5:])))
                    server.sendall(header + rest)

        def relay_replies(self, server: socket.socket) -> None:
            with suppress(OSError):
                while data := server.recv(1 << 16):
                    self.request.sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Connection) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"127.0.0.1:{proxy.server_address[1]}"
        finally:
            proxy.shutdown()
