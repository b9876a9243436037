"""TLS interoperability with an OpenSSL client."""

from collections.abc import Iterator
from typing import Any

import pytest
from pymongo.errors import ServerSelectionTimeoutError

from harness.certificates import Certificates
from harness.server import Server

SOON = {"serverSelectionTimeoutMS": 1_000}


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def encrypting(certificates: Certificates) -> Iterator[Server]:
    files = ("--tlsCertificateKeyFile", str(certificates.server))
    authority = ("--tlsCAFile", str(certificates.authority))
    with Server("--tlsMode", "requireTLS", *files, *authority, is_secured=False) as server:
        yield server


def options(certificates: Certificates, **more: Any) -> dict[str, Any]:
    return {
        "tls": True,
        "tlsCAFile": str(certificates.authority),
        "tlsCertificateKeyFile": str(certificates.client),
        **more,
    }


@pytest.mark.parametrize("compressors", ["", "zstd"])
def test_documents_round_trip_over_tls(
    encrypting: Server, certificates: Certificates, compressors: str
) -> None:
    with encrypting.client(**options(certificates, compressors=compressors)) as client:
        things = client.test_encryption.things
        things.drop()
        documents = [{"_id": number, "text": "x" * 100_000} for number in range(100)]
        things.insert_many(documents)
        assert list(things.find().sort("_id")) == documents
        status = client.admin.command("serverStatus")
        assert status["transportSecurity"]["1.3"] > 0
        assert status["security"]["SSLServerSubjectName"] == "CN=server,O=Quire"


def test_client_without_tls_or_certificate_is_rejected(
    encrypting: Server, certificates: Certificates
) -> None:
    nameless = {"tls": True, "tlsCAFile": str(certificates.authority)}
    for wrong in ({}, nameless):
        with encrypting.client(**wrong, **SOON) as client:
            with pytest.raises(ServerSelectionTimeoutError):
                client.admin.command("ping")


def test_rotated_certificate_applies_to_new_clients(
    encrypting: Server, certificates: Certificates
) -> None:
    with encrypting.client(**options(certificates)) as before:
        before.admin.command("ping")
        before_text = certificates.server.read_text()
        other = certificates.certify("other", "subjectAltName=IP:127.0.0.1")
        certificates.server.write_text(other.read_text())
        before.admin.command("rotateCertificates", 1)
        with encrypting.client(**options(certificates)) as after:
            status = after.admin.command("serverStatus")
            assert status["security"]["SSLServerSubjectName"] == "CN=other,O=Quire"
        before.admin.command("ping")
        certificates.server.write_text(before_text)
        before.admin.command("rotateCertificates", 1)
