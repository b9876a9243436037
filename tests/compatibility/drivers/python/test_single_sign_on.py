"""OIDC authentication with tokens that the driver obtains from an identity provider."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from identity_provider import IdentityProvider

from harness.server import Server
from harness.waiting import until


@pytest.fixture
def provider(tmp_path: Path) -> Iterator[IdentityProvider]:
    provider = IdentityProvider(tmp_path)
    yield provider
    provider.website.shutdown()


@pytest.fixture
def oidc_server(provider: IdentityProvider) -> Iterator[Server]:
    """A server on which the provider's `developers` group can write to `shop`."""
    with Server(*provider.flags(), is_secured=False) as server:
        with server.client() as first:
            first.admin.command("createUser", "root", pwd="secret", roles=["root"])
        with server.client(username="root", password="secret") as root:
            roles = [{"role": "readWrite", "db": "shop"}]
            root.admin.command("createRole", "id/developers", privileges=[], roles=roles)
        yield server


@pytest.mark.parametrize("kind", ["OIDC_CALLBACK", "OIDC_HUMAN_CALLBACK"])
def test_token_authenticates(provider: IdentityProvider, oidc_server: Server, kind: str) -> None:
    login = {"authMechanism": "MONGODB-OIDC", "authMechanismProperties": {kind: provider}}
    with oidc_server.client(**login) as client:
        client.shop.things.insert_one({"_id": 1})
        info = client.admin.command("connectionStatus")["authInfo"]
        assert info["authenticatedUsers"] == [{"user": "id/ada", "db": "$external"}]
    (request,) = provider.token_requests
    if kind == "OIDC_HUMAN_CALLBACK":
        assert request.idp_info is not None
        assert (request.idp_info.issuer, request.idp_info.clientId) == (provider.issuer, "application")


def test_driver_refreshes_expired_token(
    provider: IdentityProvider, oidc_server: Server
) -> None:
    provider.seconds = 2
    properties = {"OIDC_CALLBACK": provider}
    login = {"authMechanism": "MONGODB-OIDC", "authMechanismProperties": properties}
    with oidc_server.client(**login) as client:

        def is_renewed() -> bool:
            # Every query succeeds, because reauthentication is transparent.
            assert client.shop.things.find_one({}) is None
            return len(provider.token_requests) > 1

        until(is_renewed, "a token refresh")
