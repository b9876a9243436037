"""The runbook's procedures with certificates, on a set that requires TLS and authentication."""

import shutil
from pathlib import Path

import pytest
from pymongo.errors import PyMongoError
from runbook import executes

from harness.certificates import Certificates
from harness.replica_set import ReplicaSet
from harness.shop import application


@executes("Enable TLS", "Rotate certificates", "Authenticate with X.509 certificates")
def test_authority_is_replaced_and_a_client_logs_in_by_certificate(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    old, new = (Certificates(tmp_path_factory.mktemp(name)) for name in ("old", "new"))
    certificate, trusted, both = (
        tmp_path / "server.pem",
        tmp_path / "trusted.pem",
        tmp_path / "both.pem",
    )
    old_authority, new_authority = ((c.directory / "authority.crt").read_text() for c in (old, new))
    shutil.copy(old.server, certificate)
    trusted.write_text(old_authority)
    both.write_text(old_authority + new_authority)
    flags = ("--tlsCertificateKeyFile", str(certificate), "--tlsCAFile", str(trusted))

    with ReplicaSet(auth=True) as cluster:
        cluster.start(
            3, "--tlsMode", "preferTLS", "--tlsAllowConnectionsWithoutCertificates", *flags
        )
        cluster.forget_clients()
        cluster.login |= {"tls": True, "tlsCAFile": str(both)}

        def on_each_member(*command: object, **options: object) -> None:
            for member in cluster.members:
                cluster.direct(member).admin.command(*command, **options)

        on_each_member("setParameter", tlsMode="requireTLS")
        with application(cluster):
            trusted.write_text(old_authority + new_authority)
            on_each_member("rotateCertificates")
            shutil.copy(new.server, certificate)
            on_each_member("rotateCertificates")
            trusted.write_text(new_authority)
            on_each_member("rotateCertificates")
            # Its new connections prove that the members trust each other.
            member = cluster.secondaries()[0]
            member.stop()
            member.start()
            cluster.wait_until_healthy()

        roles = [{"role": "readWrite", "db": "shop"}]
        cluster.direct(cluster.primary())["$external"].command(
            "createUser", "CN=client,O=Quire", roles=roles
        )
        by_certificate = {"username": None, "password": None, "authMechanism": "MONGODB-X509"}
        with cluster.client(**by_certificate, tlsCertificateKeyFile=str(new.client)) as client:
            client.shop.marks.insert_one({})
        with cluster.client(
            **by_certificate, tlsCertificateKeyFile=str(old.client), serverSelectionTimeoutMS=1000
        ) as client:
            with pytest.raises(PyMongoError):
                client.shop.marks.insert_one({})
