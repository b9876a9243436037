"""A local OIDC identity provider that publishes its key and issues tokens for one user."""

import json
import subprocess
import threading
import time
from base64 import urlsafe_b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from pymongo.auth_oidc import OIDCCallback, OIDCCallbackContext, OIDCCallbackResult

AUDIENCE = "quire"


def encoded(part: bytes) -> str:
    return urlsafe_b64encode(part).rstrip(b"=").decode()


def openssl(*words: str, given: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *words], input=given, check=True, capture_output=True).stdout


class IdentityProvider(OIDCCallback):
    """Acts as both the provider and the driver's token callback."""

    def __init__(self, directory: Path) -> None:
        self.key = str(directory / "key.pem")
        openssl("genrsa", "-out", self.key, "2048")
        modulus = openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().strip()
        number = bytes.fromhex(modulus.removeprefix("Modulus="))
        key = {"kty": "RSA", "kid": "k", "n": encoded(number), "e": "AQAB"}
        # Token lifetime, and the driver's token requests so far.
        self.seconds = 3600
        self.token_requests: list[OIDCCallbackContext] = []
        pages: dict[str, Any] = {"/keys": {"keys": [key]}}

        class Page(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                page = json.dumps(pages[self.path]).encode()
                self.send_response(200)
                self.send_header("content-length", str(len(page)))
                self.end_headers()
                self.wfile.write(page)

            def log_message(self, *_: Any) -> None:
                pass

        self.website = ThreadingHTTPServer(("127.0.0.1", 0), Page)
        self.issuer = f"http://127.0.0.1:{self.website.server_port}"
        about = {"issuer": self.issuer, "jwks_uri": f"{self.issuer}/keys"}
        pages["/.well-known/openid-configuration"] = about
        threading.Thread(target=self.website.serve_forever, daemon=True).start()

    def flags(self) -> list[str]:
        """Returns the server flags that trust this provider."""
        provider = {
            "issuer": self.issuer,
            "audience": AUDIENCE,
            "authNamePrefix": "id",
            "clientId": "application",
            "authorizationClaim": "groups",
        }
        parameters = {
            "enableTestCommands": "1",  # Without test commands, the issuer must use HTTPS.
            "authenticationMechanisms": "SCRAM-SHA-256,MONGODB-OIDC",
            "oidcIdentityProviders": json.dumps([provider]),
        }
        pairs = (("--setParameter", f"{name}={value}") for name, value in parameters.items())
        return ["--auth", *(word for pair in pairs for word in pair)]

    def token(self) -> str:
        claims = {
            "iss": self.issuer,
            "aud": AUDIENCE,
            "sub": "ada",
            "groups": ["developers"],
            "exp": int(time.time()) + self.seconds,
        }
        parts = ({"alg": "RS256", "kid": "k"}, claims)
        signed = ".".join(encoded(json.dumps(part).encode()) for part in parts)
        signature = openssl("dgst", "-sha256", "-sign", self.key, given=signed.encode())
        return f"{signed}.{encoded(signature)}"

    def fetch(self, context: OIDCCallbackContext) -> OIDCCallbackResult:
        self.token_requests.append(context)
        return OIDCCallbackResult(access_token=self.token())
