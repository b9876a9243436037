"""Requests of a client that has not logged in are small and cheap."""

import itertools
import string
from collections.abc import Callable

import pytest
from monitored_server import MIB, Document, ObservedServer, exchange


def short_fields(n: int) -> Document:
    """As many distinct fields as possible in few bytes: six each."""
    names = itertools.product(string.ascii_uppercase, string.ascii_letters, string.ascii_letters)
    return dict.fromkeys(map("".join, itertools.islice(names, n)))


SASL = {"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": b"n,,n=root,r=abcdefgh"}

# Each fits into the 64 kB that a login may have when n is 12,000.
REQUESTS: dict[str, Callable[[int], Document]] = {
    "saslStart fields": lambda n: {**SASL, **short_fields(n)},
    "saslStart options": lambda n: {**SASL, "options": short_fields(n)},
    "saslStart user name": lambda n: {**SASL, "payload": b"n,,n=" + b"=2C" * n + b",r=abcdefgh"},
    "saslStart attributes": lambda n: {**SASL, "payload": SASL["payload"] + b",x=1" * n},
    "saslContinue fields": lambda n: {"saslContinue": 1, "conversationId": 1, "payload": b"", **short_fields(n)},
    "authenticate fields": lambda n: {"authenticate": 1, "mechanism": "MONGODB-X509", **short_fields(n)},
    "speculative login fields": lambda n: {"hello": 1, "speculativeAuthenticate": {**SASL, "db": "admin", **short_fields(n)}},
    "hello fields": lambda n: {"hello": 1, "speculativeAuthenticate": {}, **short_fields(n)},
    "client metadata": lambda n: {"hello": 1, "speculativeAuthenticate": {}, "client": short_fields(n)},
    "session fields": lambda n: {**SASL, "lsid": short_fields(n)},
    "read concern fields": lambda n: {**SASL, "readConcern": short_fields(n)},
    "write concern fields": lambda n: {**SASL, "writeConcern": short_fields(n)},
    "cluster time fields": lambda n: {**SASL, "$clusterTime": short_fields(n)},
}


def cpu_seconds(server: ObservedServer, command: Document) -> float:
    before = server.cpu_seconds()
    for _ in range(5):
        with server.connect() as connection:
            exchange(connection, {**command, "$db": "admin"})
    return server.cpu_seconds() - before


@pytest.mark.parametrize("name", REQUESTS)
def test_cpu_time_grows_linearly(server: ObservedServer, name: str) -> None:
    small, large = (cpu_seconds(server, REQUESTS[name](n)) for n in (1500, 12_000))
    assert large < 24 * small + 0.05


@pytest.mark.parametrize("command", [SASL, {"hello": 1}, {"find": "c"}], ids=lambda command: next(iter(command)))
def test_large_message_closes_the_connection(server: ObservedServer, command: Document) -> None:
    with server.connect() as connection, pytest.raises(OSError):
        exchange(connection, {**command, "comment": "x" * MIB, "$db": "admin"})
    assert server.run({"ping": 1}).code is None
