"""A real S3 server (SeaweedFS) behind a proxy that adds latency and outages."""

import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.programs import Programs, http, reserve_port, tool
from harness.waiting import until

LATENCY_SECONDS = 0.02

# The threshold disables vacuuming, which can hang for minutes.
FLAGS = """-logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.config=s3.json -s3.port.iceberg=0
    -master.telemetry=false -master.peers=none -volume.max=1000 -volume.minFreeSpace=0 -master.volumeSizeLimitMB=200
    -master.garbageThreshold=2 -filer.localSocket=filer.sock -s3.localSocket=s3.sock""".split()


class S3Server(Programs):
    """Sets the environment variables with which child processes reach it."""

    def start(self) -> S3Server:
        weed = tool("seaweedfs") / "weed"
        directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="quire-s3-")))
        identity = {"name": "test", "credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Admin"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))

        self.ports = {f"{it}.port{kind}": reserve_port() for it in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")}
        ports = [f"-{name}={port}" for name, port in self.ports.items()]
        self.spawn([weed, *FLAGS, *ports], cwd=directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        until(self._create_bucket, "SeaweedFS to start", 120)

        # In its own process, the proxy does not compete with the test for the interpreter lock.
        proxy = [sys.executable, "-m", "harness.proxy", str(self.ports["s3.port"]), str(LATENCY_SECONDS)]
        self.proxy = self.spawn(proxy, stdout=subprocess.PIPE)
        endpoint = f"http://127.0.0.1:{int(self.proxy.stdout.readline())}"
        os.environ.update(AWS_ENDPOINT_URL=endpoint, AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="secret", NO_PROXY="127.0.0.1")
        return self

    def _create_bucket(self) -> bool:
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.ports["s3.port"])):
            return bool(self.request("PUT", "s3://quire/created", b"yes"))
        return False

    def request(self, method: str, url: str, content: bytes | None = None) -> bytes:
        """Accesses an object directly, without the proxy."""
        headers = {"Accept": "application/json", "Content-Type": "application/octet-stream"}
        return http(url.replace("s3://", f"http://127.0.0.1:{self.ports['filer.port']}/buckets/"), content, method, **headers)

    def list(self, url: str) -> list[str]:
        return [Path(it["FullPath"]).name for it in json.loads(self.request("GET", f"{url}/?limit=1000000"))["Entries"] or []]

    def new_url(self) -> str:
        return f"s3://quire/{uuid.uuid4()}"

    @contextmanager
    def outage(self, hangs: bool) -> Iterator[None]:
        """Requests that hang are executed after the outage."""
        self.proxy.send_signal(signal.SIGSTOP if hangs else signal.SIGUSR1)
        try:
            yield
        finally:
            self.proxy.send_signal(signal.SIGCONT)
