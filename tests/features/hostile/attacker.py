"""The hostile tenant, which owns one database. It uses raw connections, so that a request is encoded only once."""

import base64
import hashlib
import hmac
import itertools
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from typing import BinaryIO

import bson
from bson.raw_bson import RawBSONDocument
from generator import Attack, Example, Target
from operands import DATABASE, SEARCH_DEFINITION, SEARCH_FIELDS, SYNONYMS, Document, stored
from pymongo import WriteConcern

from harness.server import Client, Server
from harness.wire import BODY_OFFSET, op_msg

USER = PASSWORD = "hostile"
REPLY_TIMEOUT_SECONDS = 300

SMALL = RawBSONDocument(bson.encode(stored(2)))
LARGE = RawBSONDocument(bson.encode(stored(150_000)))

derive_key = cache(hashlib.pbkdf2_hmac)
collection_numbers = itertools.count()


def prepare(root: Client, members: int) -> None:
    """Creates the attacker's user and the shared collections."""
    database = root.get_database(DATABASE, write_concern=WriteConcern(w=members))
    database.command("createUser", USER, pwd=PASSWORD, roles=["dbOwner"])
    database.synonyms.insert_one({"mappingType": "equivalent", "synonyms": ["a", "b", "a b"]})
    for collection, document in [(database.small, SMALL), (database.large, LARGE)]:
        collection.create_index({"point": "2dsphere"})
        collection.create_index({"title": "text"})
        collection.create_search_index({"definition": {"mappings": {"fields": SEARCH_FIELDS}, "synonyms": SYNONYMS}})
        for number in range(2):
            collection.insert_one({"_id": number, **document})


def encode(command: Document, flags: int = 0) -> bytes:
    defaults = {"$db": DATABASE, "$readPreference": {"mode": "nearest"}}
    return op_msg(command | {name: value for name, value in defaults.items() if name not in command}, flags)


def read_reply(stream: BinaryIO) -> RawBSONDocument:
    header = stream.read(BODY_OFFSET)
    if len(header) < BODY_OFFSET:
        raise ConnectionResetError("the server closed the connection")
    return RawBSONDocument(stream.read(struct.unpack_from("<i", header)[0] - BODY_OFFSET))


def error_of(reply: RawBSONDocument) -> RawBSONDocument | None:
    return next(iter(reply.get("writeErrors", [])), None) if reply["ok"] else reply


class Connection:
    def __init__(self, server: Server, user: str = USER, completes_login: bool = True) -> None:
        self._socket = socket.create_connection(("127.0.0.1", server.port), REPLY_TIMEOUT_SECONDS)
        self._input = self._socket.makefile("rb")
        self.log_in(user, completes_login)

    def log_in(self, user: str, completes: bool) -> None:
        """SCRAM-SHA-256, as in RFC 7677. An incomplete login lacks only the final empty message."""
        first = f"n={user},r=nonce"
        start = {"mechanism": "SCRAM-SHA-256", "payload": f"n,,{first}".encode(), "options": {"skipEmptyExchange": completes}}
        challenge = self.run({"saslStart": 1} | start)["payload"].decode()
        fields = dict(part.split("=", 1) for part in challenge.split(","))

        salted = derive_key("sha256", PASSWORD.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
        key = hmac.digest(salted, b"Client Key", "sha256")
        final = f"c=biws,r={fields['r']}"
        signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{final}".encode(), "sha256")
        proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))
        assert self.run({"saslContinue": 1, "conversationId": 1, "payload": f"{final},p=".encode() + proof})["done"] == completes

    def run(self, command: Document) -> RawBSONDocument:
        return self.exchange(encode(command))

    def send(self, command: Document) -> None:
        """Does not wait for the reply."""
        self._socket.sendall(encode(command))

    def exchange(self, message: bytes) -> RawBSONDocument:
        self._socket.sendall(message)
        return read_reply(self._input)

    def close(self) -> None:
        self._input.close()
        self._socket.close()


class Attacker:
    """Sends one attack at a time on several connections. It never cleans up its cursors, collections or indexes."""

    def __init__(self, servers: list[Server]) -> None:
        """Opens one connection for each of `servers`, of which the first is the primary."""
        self._connections = [Connection(server) for server in servers]
        self._threads = ThreadPoolExecutor(len(servers))
        self.current: Attack | None = None

    def _collection(self, target: Target, is_large: bool) -> str:
        if target == Target.SHARED:
            return "large" if is_large else "small"
        name = f"c{next(collection_numbers)}"
        primary = self._connections[0]
        if target in (Target.OWN, Target.INDEXED):
            primary.run({"insert": name, "documents": [LARGE if is_large else SMALL]})
        if target == Target.INDEXED:
            primary.run({"createIndexes": name, "indexes": [{"key": {"number": 1}, "name": "default"}]})
            primary.run({"createSearchIndexes": name, "indexes": [{"definition": SEARCH_DEFINITION}]})
        if target == Target.USER_AND_ROLE:
            primary.run({"createUser": name, "pwd": PASSWORD, "roles": []})
            primary.run({"createRole": name, "privileges": [], "roles": []})
        return name

    def try_example(self, example: Example) -> RawBSONDocument | None:
        """Runs an example unchanged, and returns its error."""
        primary = self._connections[0]
        collection = self._collection(example.target, is_large=False)
        error = error_of(primary.run(example.build(collection, example.operand)))
        if example.target != Target.SHARED:
            primary.run({"drop": collection})
        return error

    def send(self, attack: Attack, millis: int) -> list[int]:
        """Returns the error code of each connection's reply, or zero for a success."""
        self.current = attack
        collection = self._collection(attack.example.target, attack.amplifier.reads_large_data)
        message = encode(attack.command(collection) | {"maxTimeMS": millis})
        errors = self._threads.map(lambda connection: error_of(connection.exchange(message)), self._connections)
        return [error["code"] if error else 0 for error in errors]

    def close(self) -> None:
        self._threads.shutdown()
        for connection in self._connections:
            connection.close()
