"""Fills and inspects servers that use a bucket."""

import json
import random
from contextlib import suppress
from pathlib import Path

from harness.replica_set import ReplicaSet
from harness.s3 import S3Server
from harness.server import TEST_COMMANDS, Client, Server
from harness.waiting import eventually

COUNT = 12_000


def flags(url: str, cache_megabytes: float = 2, grace: int = 4) -> list[str]:
    cache = f"--bucketCacheGB={cache_megabytes / 1024}"
    return [*TEST_COMMANDS, f"--bucketUrl={url}", cache, f"--bucketGraceSeconds={grace}", "--bucketStressTest"]


def document(n: int) -> dict:
    return {"_id": n, "group": n % 100, "payload": random.Random(n).randbytes(1000)}


def status(client: Client) -> dict:
    return client.admin.command("serverStatus")["bucket"]


def settle(client: Client) -> None:
    """Waits until the earlier writes are uploaded, and the cache is within its limit."""
    client.admin.command("fsync")
    eventually(lambda: (it := status(client))["pendingBytes"] == 0 and it["localBytes"] <= it["capacityBytes"], "eviction")


def fill(client: Client) -> None:
    client.shop.items.insert_many(map(document, range(COUNT)))


def assert_filled(client: Client) -> None:
    assert list(client.shop.items.find()) == [document(n) for n in range(COUNT)]


def disk_bytes(server: Server) -> int:
    return sum(file.st_blocks * 512 for file in server.data_files("data*/*.sst").values())


def needed_objects(server: Server, minimum_bytes: int = 0) -> set[str]:
    """Reads the names from the server's files, independently of its reports."""
    names = set()
    for stub in Path(server.directory).glob("data*/*.stub"):
        with suppress(FileNotFoundError):
            content, size = stub.read_bytes(), stub.with_suffix("").stat().st_size
            found = json.loads(content[content.rindex(b'{"uploader"') :])
            name = "{node:016x}-{generation:06x}-{nonce:016x}-{:010x}".format(found["number"], **found["uploader"])
            names |= {f"{name}.{part}" for part in range(-(-size >> 23)) if size >= minimum_bytes}
    return names


def assert_nothing_missing_or_leaked(s3: S3Server, url: str, members: list[Server]) -> None:
    eventually(lambda: set(s3.list(f"{url}/tables")) == set().union(*map(needed_objects, members)), "the needed objects")
    eventually(lambda: len(s3.list(f"{url}/holders")) == len(members), "earlier processes to expire")


def state_hash(client: Client) -> str:
    return client.admin.command("quireStateHash")["hash"]


def assert_equal_states(cluster: ReplicaSet) -> None:
    eventually(lambda: len({state_hash(cluster.direct(it)) for it in cluster.members}) == 1, "equal state hashes")
