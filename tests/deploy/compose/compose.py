"""Runs deploy/docker-compose.yml as a separate Compose project, and injects faults into it."""

import json
import os
import re
import shlex
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from pymongo import MongoClient
from pymongo.errors import PyMongoError

Document = dict[str, Any]

COMPOSE_FILE = Path(__file__).resolve().parents[3] / "deploy" / "docker-compose.yml"
BUCKET_FILE = COMPOSE_FILE.with_name("docker-compose.bucket.yml")
MEMBERS = {"quire1": 27017, "quire2": 27018, "quire3": 27019}
SET = "rs0"
PASSWORD = "for-these-tests"

_addresses: dict[str, str] = {}
_resolve = socket.getaddrinfo


def _resolve_members(host: Any, *more: Any, **options: Any) -> Any:
    """Replaces /etc/hosts: only the Compose network can resolve the members' host names."""
    if host in MEMBERS:
        address = _addresses.get(host)
        if not address:
            raise socket.gaierror(socket.EAI_NONAME, f"{host} is not connected to the network")
        host = address
    return _resolve(host, *more, **options)


socket.getaddrinfo = _resolve_members


def run(*command: str, check: bool = True) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=180)
    if check and done.returncode != 0:
        raise AssertionError(f"{shlex.join(command)}: {done.returncode}\n{done.stderr}")
    return done.stdout


def until(what: str, condition: Callable[[], bool], within: float = 60.0) -> float:
    """Waits for a condition, and returns the seconds that took."""
    since = time.monotonic()
    while not condition():
        if time.monotonic() - since > within:
            raise AssertionError(f"timed out after {within} s waiting for: {what}")
        time.sleep(0.1)
    return time.monotonic() - since


class Compose:
    """The three containers, addressed by service name."""

    def __init__(self, has_bucket: bool) -> None:
        self.has_bucket = has_bucket
        self.project = f"quiretest{os.getpid()}"
        self.network = f"{self.project}_default"
        # Publish on ephemeral ports, because the default ones may be in use.
        self._environment = {
            "QUIRE_PORT_1": "",
            "QUIRE_PORT_2": "",
            "QUIRE_PORT_3": "",
            "QUIRE_HTTP_PORT_1": "",
            "QUIRE_HTTP_PORT_2": "",
            "QUIRE_HTTP_PORT_3": "",
            "QUIRE_PASSWORD": PASSWORD,
            "QUIRE_S3_SECRET": PASSWORD,
            "QUIRE_KEY": "a2V5IGZvciB0aGVzZSB0ZXN0cw==",
        }

    @property
    def uri(self) -> str:
        hosts = ",".join(f"{name}:{port}" for name, port in MEMBERS.items())
        return f"mongodb://root:{PASSWORD}@{hosts}/?replicaSet={SET}"

    def client(self, **options: Any) -> MongoClient[Document]:
        return MongoClient(self.uri, **_with_timeouts(options))

    def direct(self, name: str, **options: Any) -> MongoClient[Document]:
        uri = f"mongodb://root:{PASSWORD}@{name}:{MEMBERS[name]}/?directConnection=true"
        return MongoClient(uri, **_with_timeouts(options))

    # ---- Compose commands

    def compose(self, *arguments: str) -> str:
        command = [
            *shlex.split(os.environ["QUIRE_COMPOSE"]),
            *("-p", self.project, "-f", str(COMPOSE_FILE)),
            *(("-f", str(BUCKET_FILE)) if self.has_bucket else ()),
            *arguments,
        ]
        done = subprocess.run(
            command,
            capture_output=True,
            text=True,
            timeout=300,
            env={**os.environ, **self._environment},
        )
        if done.returncode != 0:
            raise AssertionError(f"{shlex.join(command)}: {done.returncode}\n{done.stderr}")
        self.refresh_addresses()
        return done.stdout

    def pull_seaweedfs(self) -> bool:
        """Returns whether the image is available. Offline, it must be present already."""
        image = re.findall(r"\S+/seaweedfs:\S+", BUCKET_FILE.read_text())[0]
        return any(run("docker", command, "-q", image, check=False) for command in ("images", "pull"))

    def up(self) -> None:
        self.compose("up", "-d", "--no-build")

    def destroy(self) -> None:
        self.compose("down", "-v", "-t", "5")

    def wipe(self, name: str) -> None:
        """Deletes a member's container and volume, as if its machine were replaced."""
        self.compose("rm", "--stop", "--force", name)
        run("docker", "volume", "rm", f"{self.project}_{name}")

    # ---- Faults

    def kill(self, name: str) -> None:
        run("docker", "kill", self.container(name))

    def start(self, name: str) -> None:
        run("docker", "start", self.container(name))
        self.refresh_addresses()

    def pause(self, name: str) -> None:
        run("docker", "pause", self.container(name))

    def unpause(self, name: str) -> None:
        run("docker", "unpause", self.container(name))

    def disconnect(self, name: str) -> None:
        run("docker", "network", "disconnect", self.network, self.container(name))
        self.refresh_addresses()

    def reconnect(self, name: str) -> None:
        # The name is an alias of this network, and is lost with the connection.
        run("docker", "network", "connect", "--alias", name, self.network, self.container(name))
        self.refresh_addresses()

    # ---- Inspection

    def container(self, name: str) -> str:
        filters = [
            f"label=com.docker.compose.project={self.project}",
            f"label=com.docker.compose.service={name}",
        ]
        found = run("docker", "ps", "-aq", *(f"--filter={one}" for one in filters)).split()
        return found[0] if found else ""

    def inspect(self, name: str) -> Document:
        container = self.container(name)
        return json.loads(run("docker", "inspect", container))[0] if container else {}

    def refresh_addresses(self) -> None:
        """Refreshes the members' IP addresses, which change when they restart."""
        for name in MEMBERS:
            networks = self.inspect(name).get("NetworkSettings", {}).get("Networks", {})
            _addresses[name] = networks.get(self.network, {}).get("IPAddress", "")

    def log(self, name: str, lines: int = 40) -> str:
        command = ["docker", "logs", "--tail", str(lines), self.container(name)]
        # Startup errors go to standard error.
        return subprocess.run(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60
        ).stdout

    def is_healthy(self, name: str) -> bool:
        return self.inspect(name)["State"]["Health"]["Status"] == "healthy"

    def states(self) -> dict[str, str]:
        """The members' states according to the primary, or an empty dict without a primary."""
        try:
            with self.client() as client:
                status = client.admin.command("replSetGetStatus")
        except PyMongoError:
            self.refresh_addresses()
            return {}
        return {member["name"].split(":")[0]: member["stateStr"] for member in status["members"]}

    def configuration(self) -> Document:
        with self.client() as client:
            return client.admin.command("replSetGetConfig")["config"]

    def primary(self) -> str:
        found: list[str] = []

        def find() -> bool:
            found[:] = [name for name, state in self.states().items() if state == "PRIMARY"]
            return len(found) == 1

        until("one member is primary", find)
        return found[0]

    def wait_until_healthy(self, within: float = 120.0) -> None:
        """Waits for one primary, two secondaries, and passing health checks."""
        expected = ["PRIMARY", "SECONDARY", "SECONDARY"]
        until("one primary, two secondaries", lambda: sorted(self.states().values()) == expected, within)
        until("healthy containers", lambda: all(map(self.is_healthy, MEMBERS)), within)


def _with_timeouts(options: Document) -> Document:
    """Adds short timeouts, because tests make members unreachable on purpose."""
    defaults = {
        "serverSelectionTimeoutMS": 5_000,
        "connectTimeoutMS": 2_000,
        "socketTimeoutMS": 5_000,
    }
    return {**defaults, **options}
