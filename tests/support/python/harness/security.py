"""Server flags and client options for running a suite with authentication and TLS.

Enabled by QUIRE_SECURED=yes tests/run SUITE. Security tests configure their own.
"""

from __future__ import annotations

import os
from typing import Any
from urllib.parse import urlencode

from pymongo import MongoClient
from waiting import until

# Directory with the certificates and the key file, created by tests/run.
DIRECTORY = os.environ.get("QUIRE_SECURED_FILES", "")
IS_ENABLED = DIRECTORY != ""

USER, PASSWORD = "root", "secret"


def flags(*, in_set: bool) -> list[str]:
    files = {"--tlsCertificateKeyFile": "server.pem", "--tlsCAFile": "authority.crt"}
    if in_set:
        files["--keyFile"] = "key"
    named = [word for flag, name in files.items() for word in (flag, f"{DIRECTORY}/{name}")]
    return ["--auth", "--tlsMode", "requireTLS", "--tlsAllowConnectionsWithoutCertificates", *named]


def root_user_environment() -> dict[str, str]:
    """Returns the environment variables that create the root user on a single server."""
    return {"MONGO_INITDB_ROOT_USERNAME": USER, "MONGO_INITDB_ROOT_PASSWORD": PASSWORD}


def create_root_user(first: MongoClient[dict[str, Any]], members: int) -> None:
    """Creates the root user through the localhost exception and replicates it to all members."""
    until(lambda: first.admin.command("hello")["isWritablePrimary"], "a primary", timeout=30.0)
    everywhere = {"w": members}
    first.admin.command("createUser", USER, pwd=PASSWORD, roles=["root"], writeConcern=everywhere)


def uri(
    hosts: str,
    *,
    is_secured: bool = IS_ENABLED,
    authenticates: bool = True,
    encrypts: bool = True,
    **options: str,
) -> str:
    """Builds a connection string with the credentials and TLS options that the suite needs."""
    login = ""
    if is_secured and authenticates:
        login = f"{USER}:{PASSWORD}@"
        options["authSource"] = "admin"
    if is_secured and encrypts:
        options |= {"tls": "true", "tlsCAFile": f"{DIRECTORY}/authority.crt"}
    query = f"?{urlencode(options)}" if options else ""
    return f"mongodb://{login}{hosts}/{query}"
