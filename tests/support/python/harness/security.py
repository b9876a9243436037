"""Server flags and client options for running a suite with authentication and TLS.

Enabled by QUIRE_SECURED=yes tests/run SUITE. Security tests configure their own.
"""

import os
from pathlib import Path
from urllib.parse import urlencode

# Directory with the certificates and the key file, created by tests/run.
DIRECTORY = os.environ.get("QUIRE_SECURED_FILES", "")
IS_ENABLED = DIRECTORY != ""
AUTHORITY = f"{DIRECTORY}/authority.crt"

USER = "root"
PASSWORD = "secret"
KEY = "c2VjcmV0IG9mIHRoZSBzZXQ="

# Client options that log in as the root user, and as a member of a replica set with the key `KEY`.
ROOT = {"username": USER, "password": PASSWORD}
SYSTEM = {"username": "__system", "password": KEY, "authSource": "local"}


def tls_flags(directory: Path | str) -> list[str]:
    """Returns the flags that require TLS, for a directory that `Certificates` has filled."""
    files = ["--tlsCertificateKeyFile", f"{directory}/server.pem", "--tlsCAFile", f"{directory}/authority.crt"]
    return ["--tlsMode", "requireTLS", "--tlsAllowConnectionsWithoutCertificates", *files]


def flags(*, in_set: bool) -> list[str]:
    """Returns the flags that QUIRE_SECURED adds to a server."""
    key_file = ["--keyFile", f"{DIRECTORY}/key"] if in_set else []
    return ["--auth", *tls_flags(DIRECTORY), *key_file]


def root_user_environment() -> dict[str, str]:
    """Returns the environment variables that create the root user on a single server."""
    return {"MONGO_INITDB_ROOT_USERNAME": USER, "MONGO_INITDB_ROOT_PASSWORD": PASSWORD}


def uri(
    hosts: str,
    *,
    is_secured: bool = IS_ENABLED,
    encrypts: bool = True,
    **options: str,
) -> str:
    """Builds a connection string with the credentials and TLS options that the suite needs."""
    login = ""
    if is_secured:
        login = f"{USER}:{PASSWORD}@"
        options["authSource"] = "admin"
    if is_secured and encrypts:
        options |= {"tls": "true", "tlsCAFile": AUTHORITY}
    query = f"?{urlencode(options)}" if options else ""
    return f"mongodb://{login}{hosts}/{query}"
