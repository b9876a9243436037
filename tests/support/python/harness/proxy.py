"""A TCP proxy that delays each HTTP request by 20 ms. Usage: proxy.py LISTENING_DESCRIPTOR TARGET_PORT

SIGUSR1 makes it drop all connections, until SIGCONT.
"""

import asyncio
import signal
import socket
import sys
from contextlib import closing, suppress

DELAY = 0.02
dropping = asyncio.Event()


async def serve(client_in: asyncio.StreamReader, client_out: asyncio.StreamWriter) -> None:
    server_in, server_out = await asyncio.open_connection("127.0.0.1", int(sys.argv[2]), limit=1 << 20)
    last = server_in

    async def forward(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        nonlocal last
        with closing(sink), suppress(OSError):
            while (data := await source.read(1 << 20)) and not dropping.is_set():
                if source is client_in and last is server_in:
                    await asyncio.sleep(DELAY)
                last = source
                sink.write(data)
                await sink.drain()

    await asyncio.gather(forward(client_in, server_out), forward(server_in, client_out))


async def main() -> None:
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, dropping.set)
    asyncio.get_running_loop().add_signal_handler(signal.SIGCONT, dropping.clear)
    server = await asyncio.start_server(serve, sock=socket.socket(fileno=int(sys.argv[1])), limit=1 << 20, backlog=1024)
    await server.serve_forever()


asyncio.run(main())
