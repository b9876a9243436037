"""A TCP proxy that emulates a port mapping, adds latency, drops connections or intercepts commands.

`python -m harness.proxy TARGET_PORT DELAY` runs one in its own process, and prints its port.
SIGUSR1 makes that process drop all connections, until SIGCONT.
"""

import signal
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import bson

from harness.wire import OP_MSG

HEADER_BYTES = 16
# The flags and the section kind that precede the command of an OP_MSG.
PREFIX_BYTES = 5


class Proxy:
    """Forwards connections to the local port `target` until closed.

    Each request waits for `delay` seconds. `before_command` is called with each MongoDB command before it is forwarded.
    """

    def __init__(
        self, target: int, *, delay: float = 0.0, before_command: Callable[[dict[str, Any]], None] | None = None
    ) -> None:
        self.target = target
        self.is_dropping = False
        # A connection is also dropped at a chunk for which this returns true.
        self.drops: Callable[[bytes], object] = lambda _: False
        # Source ports of the proxy's connections to the server.
        self.callers: set[int] = set()
        self._delay = delay
        self._before_command = before_command

        self._listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.port = self._listener.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        # Shutting down the listener ends the loop.
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", self.target)) as server:
            self.callers.add(server.getsockname()[1])

            # A request can span many chunks. Only the first chunk after a reply is delayed.
            is_new_request = threading.Event()
            is_new_request.set()

            def requests() -> Iterator[bytes]:
                for chunk in self._commands(client) if self._before_command else _chunks(client):
                    if is_new_request.is_set():
                        is_new_request.clear()
                        time.sleep(self._delay)
                    yield chunk

            def replies() -> Iterator[bytes]:
                for chunk in _chunks(server):
                    is_new_request.set()
                    yield chunk

            replier = threading.Thread(target=self._forward, args=(replies(), client), daemon=True)
            replier.start()
            self._forward(requests(), server)
            replier.join()

    def _commands(self, client: socket.socket) -> Iterator[bytes]:
        """Yields whole wire protocol messages, each after `before_command` has returned."""
        with client.makefile("rb") as stream:
            while header := stream.read(HEADER_BYTES):
                body = stream.read(int.from_bytes(header[:4], "little") - HEADER_BYTES)
                if int.from_bytes(header[12:], "little") == OP_MSG:
                    self._before_command(next(bson.decode_iter(body[PREFIX_BYTES:])))
                yield header + body

    def _forward(self, chunks: Iterator[bytes], sink: socket.socket) -> None:
        """Copies one direction of a connection. Shutting down the sink then ends the other direction."""
        with suppress(OSError):
            try:
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for chunk in chunks:
                    if self.is_dropping or self.drops(chunk):
                        break
                    sink.sendall(chunk)
            finally:
                sink.shutdown(socket.SHUT_RDWR)

    def __enter__(self) -> Proxy:
        return self

    def __exit__(self, *_: object) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()


def _chunks(source: socket.socket) -> Iterator[bytes]:
    while chunk := source.recv(1 << 20):
        yield chunk


def main() -> None:
    # Block the signals before any thread starts, so that only `sigwait` receives them.
    signals = {signal.SIGUSR1, signal.SIGCONT}
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)

    proxy = Proxy(int(sys.argv[1]), delay=float(sys.argv[2]))
    print(proxy.port, flush=True)
    while True:
        proxy.is_dropping = signal.sigwait(signals) == signal.SIGUSR1


if __name__ == "__main__":
    main()
