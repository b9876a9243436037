"""Generates test certificate files with OpenSSL."""

import subprocess
import sys
from pathlib import Path


class Certificates:
    """A CA with a server and a client certificate. Each .pem file holds a certificate and its key."""

    def __init__(self, directory: Path, key_type: str = "P-256") -> None:
        """`key_type` is an elliptic curve, or has the form `rsa:4096`."""
        self.directory = directory
        self.key_type = key_type
        self.authority = directory / "authority.pem"
        self._make("authority", "-x509", "-addext", "keyUsage=critical,keyCertSign,cRLSign")
        self.server = self.certify("server", "subjectAltName=DNS:localhost,IP:127.0.0.1")
        self.client = self.certify("client", "extendedKeyUsage=clientAuth")

    def certify(self, name: str, *extensions: str) -> Path:
        """Issues a certificate with this common name, signed by the CA."""
        added = [word for extension in extensions for word in ("-addext", extension)]
        # A CA certificate would be rejected as a server certificate.
        end = ("-addext", "basicConstraints=critical,CA:FALSE")
        return self._make(name, "-x509", *self._signed_by(self.authority), *end, *added)

    def add_intermediate(self, name: str) -> Path:
        """Creates an intermediate CA, which issues all further certificates."""
        self.authority = self._make(name, "-x509", *self._signed_by(self.authority))
        return self.authority

    @staticmethod
    def _signed_by(authority: Path) -> tuple[str, ...]:
        return ("-CA", str(authority), "-CAkey", str(authority))

    def _make(self, name: str, *words: str) -> Path:
        key, certificate = self.directory / f"{name}.key", self.directory / f"{name}.crt"
        algorithm = (self.key_type,) if self.key_type.startswith("rsa:") else ("ec", "-pkeyopt", f"ec_paramgen_curve:{self.key_type}")
        kind = ("-newkey", *algorithm, "-noenc")
        files = ("-keyout", str(key), "-out", str(certificate))
        subject = ("-subj", f"/O=Quire/CN={name}", "-days", "3650")
        command = ["openssl", "req", *words, *kind, *files, *subject]
        subprocess.run(command, check=True, capture_output=True, text=True)
        both = self.directory / f"{name}.pem"
        both.write_text(certificate.read_text() + key.read_text())
        both.chmod(0o600)
        return both


if __name__ == "__main__":
    Certificates(Path(sys.argv[1]))
