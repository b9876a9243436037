"""Password authentication and role-based access control."""

from collections.abc import Iterator
from typing import Any

import pytest
from pymongo import MongoClient
from pymongo.errors import OperationFailure

from harness.server import Server

Document = dict[str, Any]

MECHANISMS = ["SCRAM-SHA-1", "SCRAM-SHA-256"]
PASSWORD = "p\u00e4ss: /w@rd%"  # Contains characters that are special in URIs and SCRAM messages.
UNAUTHORIZED = 13
AUTHENTICATION_FAILED = 18


@pytest.fixture(scope="module")
def secured() -> Iterator[Server]:
    """A server with a `root` user, created through the localhost exception."""
    with Server("--auth", is_secured=False) as server:
        with server.client() as first:
            first.admin.command("createUser", "root", pwd=PASSWORD, roles=["root"])
        yield server


@pytest.fixture(scope="module")
def root(secured: Server) -> Iterator[MongoClient[Document]]:
    with secured.client(username="root", password=PASSWORD) as client:
        yield client


def code_of(client: MongoClient[Document], *command: Any, **arguments: Any) -> int | None:
    with pytest.raises(OperationFailure) as rejection:
        client.shop.command(*command, **arguments)
    return rejection.value.code


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_only_correct_password_authenticates(secured: Server, root: object, mechanism: str) -> None:
    with secured.client(username="root", password=PASSWORD, authMechanism=mechanism) as client:
        assert client.shop.things.find_one({}) is None
    for user, password in [("root", "guess"), ("root", PASSWORD + "x"), ("nobody", PASSWORD)]:
        with secured.client(username=user, password=password, authMechanism=mechanism) as client:
            assert code_of(client, "ping") == AUTHENTICATION_FAILED


def test_unauthenticated_client_is_rejected(secured: Server, root: object) -> None:
    with secured.client() as anonymous:
        assert anonymous.admin.command("ping")["ok"] == 1
        assert code_of(anonymous, "find", "things") == UNAUTHORIZED
        assert code_of(anonymous, "createUser", "me", pwd="p", roles=["root"]) == UNAUTHORIZED


def test_roles_limit_privileges(secured: Server, root: MongoClient[Document]) -> None:
    root.shop.things.insert_many([{"_id": n} for n in range(10)])
    root.other.things.insert_one({})
    for name, roles in [("reader", ["read"]), ("writer", ["readWrite"]), ("admin", ["dbAdmin"])]:
        root.shop.command("createUser", name, pwd="p", roles=roles)
    log_in = {"password": "p", "authSource": "shop"}
    with secured.client(username="reader", **log_in) as reader:
        assert len(list(reader.shop.things.find(batch_size=2))) == 10
        assert reader.list_database_names() == ["shop"]
        assert code_of(reader, "insert", "things", documents=[{}]) == UNAUTHORIZED
        with pytest.raises(OperationFailure, match="not authorized on other"):
            reader.other.things.find_one()
    with secured.client(username="writer", **log_in) as writer:
        writer.shop.things.insert_one({"_id": "new"})
        with writer.start_session() as session:
            writer.shop.things.update_one({"_id": "new"}, {"$set": {"a": 1}}, session=session)
        assert writer.shop.things.find_one({"a": 1}) == {"_id": "new", "a": 1}
        assert code_of(writer, "dropDatabase") == UNAUTHORIZED
    with secured.client(username="admin", **log_in) as admin:
        admin.shop.things.create_index("a")
        assert code_of(admin, "find", "things") == UNAUTHORIZED


def test_password_change_applies_to_next_login(
    secured: Server, root: MongoClient[Document]
) -> None:
    root.admin.command("createUser", "mover", pwd="old", roles=["readAnyDatabase"])
    with secured.client(username="mover", password="old") as client:
        client.shop.things.find_one()
        root.admin.command("updateUser", "mover", pwd="new")
        client.shop.things.find_one()
        root.admin.command("dropUser", "mover")
        assert code_of(client, "find", "things") == UNAUTHORIZED
    with secured.client(username="mover", password="new") as client:
        assert code_of(client, "ping") == AUTHENTICATION_FAILED
