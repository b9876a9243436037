"""MongoDB and Quire deployments of real processes, all with authentication."""

from __future__ import annotations

import os
import socket
import subprocess
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from pymongo import MongoClient
from pymongo.errors import PyMongoError
from waiting import until

TESTS = Path(__file__).parents[2]
TIMEOUT = 180.0
MONGODB_PASSWORD = "source-secret"


@cache
def mongodb(version: str) -> Path:
    """Installs a MongoDB version and returns the directory of its programs."""
    installed = subprocess.run([TESTS / "mongodb", version], stdout=subprocess.PIPE, text=True)
    if installed.returncode != 0:
        subprocess.run([TESTS / "without", "mongod", f"MongoDB {version}"], check=True)
        pytest.skip(f"MongoDB {version} is not installed")
    return Path(installed.stdout.strip())


def eventually(condition: Any, what: str) -> Any:
    """Waits for a condition, through the errors that elections and restarts cause."""
    found = [None]

    def holds() -> object:
        try:
            found[0] = condition()
        except PyMongoError:
            return False
        return found[0]

    until(holds, what, TIMEOUT)
    return found[0]


class Process:
    def __init__(self, directory: Path, program: Path, *flags: str) -> None:
        with socket.create_server(("127.0.0.1", 0)) as unused:
            port = unused.getsockname()[1]
        self.address = f"127.0.0.1:{port}"
        self.log = directory / f"{program.name}-{port}.log"
        self.command = [str(program), "--bind_ip", "127.0.0.1", "--port", str(port), *flags]
        if program.name != "mongos":
            (directory / str(port)).mkdir()
            self.command += ["--dbpath", str(directory / str(port))]
        if program.name == "mongod":
            self.command += ["--wiredTigerCacheSizeGB", "0.5"]
            self.command += ["--setParameter", "shutdownTimeoutMillisForSignaledShutdown=0"]
        self.start()

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self, command: list[str]) -> None:
        self.process.terminate()
        self.process.wait()
        self.command = command
        self.start()

    def admin(self, *command: Any, **options: Any) -> dict[str, Any]:
        """Runs a command without logging in."""
        with MongoClient(self.address, directConnection=True, serverSelectionTimeoutMS=500) as client:
            return client.admin.command(*command, **options)


class Deployment:
    """`members` hold data. `uri` and `client` log in as root."""

    def __init__(self, directory: Path, user: str, password: str) -> None:
        self.directory, self.user, self.password = directory, user, password
        self.processes: list[Process] = []
        self.members: list[Process] = []
        self.key_file = directory / "key"
        self.key_file.write_text("c2VjcmV0IG9mIHRoZSBzZXQ=")
        self.key_file.chmod(0o600)

    def spawn(self, program: Path, *flags: str) -> Process:
        self.processes.append(Process(self.directory, program, *flags))
        return self.processes[-1]

    def start_set(self, program: Path, name: str, size: int, *flags: str) -> list[Process]:
        flags += ("--replSet", name, "--keyFile", str(self.key_file))
        members = [self.spawn(program, *flags) for _ in range(size)]
        config: dict[str, Any] = {
            "_id": name,
            "members": [{"_id": n, "host": it.address} for n, it in enumerate(members)],
        }
        if "--configsvr" in flags:
            config["configsvr"] = True
        if program.name == "mongod":
            config["settings"] = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
        eventually(lambda: members[0].admin("replSetInitiate", config), "replSetInitiate")
        return members

    def open(self, servers: list[Process], options: str = "") -> Deployment:
        """Creates the root user and connects."""
        self.hosts = ",".join(it.address for it in servers)
        self.options = f"heartbeatFrequencyMS=500{options}"
        with MongoClient(f"mongodb://{self.hosts}/?{self.options}") as first:
            eventually(lambda: first.admin.command("ping"), "a primary")
            first.admin.command("createUser", self.user, pwd=self.password, roles=["root"])
        self.uri = self.uri_of(self.user, self.password)
        self.client = MongoClient(self.uri, w="majority")
        return self

    def uri_of(self, user: str, password: str) -> str:
        return f"mongodb://{user}:{password}@{self.hosts}/?{self.options}"

    def standalone(self, program: Path, *flags: str) -> Deployment:
        self.members = [self.spawn(program, "--auth", *flags)]
        return self.open(self.members)

    def replica_set(self, program: Path, size: int = 1, *flags: str) -> Deployment:
        self.members = self.start_set(program, "rs0", size, *flags)
        return self.open(self.members, "&replicaSet=rs0")

    def sharded(self, program: Path) -> Deployment:
        (config,) = self.start_set(program, "csrs", 1, "--configsvr")
        self.members = [self.start_set(program, f"s{n}", 1, "--shardsvr")[0] for n in range(2)]
        flags = ("--configdb", f"csrs/{config.address}", "--keyFile", str(self.key_file))
        self.open([self.spawn(program.with_name("mongos"), *flags)])
        for n, shard in enumerate(self.members):
            self.client.admin.command("addShard", f"s{n}/{shard.address}")
        return self

    def primary(self) -> Process:
        address = eventually(lambda: self.client.admin.command("hello")["me"], "a primary")
        return next(it for it in self.members if it.address == address)

    def logs(self) -> str:
        return "".join(it.log.read_text(errors="replace") for it in self.processes)

    def destroy(self) -> None:
        for process in self.processes:
            process.kill()
        subprocess.run(["rm", "-rf", *(it for it in self.directory.iterdir() if it.is_dir())])


def quired() -> Path:
    return Path(os.environ["QUIRE_BIN"])
