"""The image that deploy/Dockerfile describes, as a file for `docker load` and all that read OCI's layout."""

from __future__ import annotations

import hashlib
import json
import re
import shlex
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from formats.archives import gzipped, tar
from formats.server import NAME, ROOT, VERSION, Server
from formats.system import directories

OCI = "application/vnd.oci.image"
# The user of the Dockerfile, to whom the data directory belongs.
OWNER = 10001


def write(target: Path, servers: list[Server]) -> None:
    for server in servers:
        _write(target, server)


def _write(target: Path, server: Server) -> None:
    root = _root(server)
    folders = {f"{path}/": 0 for path in directories(root)}
    content = tar(root, {**folders, "data/": OWNER, "data/db/": OWNER})
    layer = gzipped(content)
    configuration = {
        "architecture": server.machine.debian,
        "os": "linux",
        "config": settings((ROOT / "deploy/Dockerfile").read_text()),
        "rootfs": {"type": "layers", "diff_ids": [_digest(content)]},
    }
    name = f"{NAME}:{VERSION}"
    blobs: dict[str, bytes] = {}

    def blob(kind: str, content: bytes) -> dict[str, object]:
        digest = _digest(content)
        blobs["blobs/" + digest.replace(":", "/")] = content
        return {"mediaType": f"{OCI}.{kind}", "digest": digest, "size": len(content)}

    config = blob("config.v1+json", _json(configuration))
    layers = [blob("layer.v1.tar+gzip", layer)]
    config_path, layer_path = blobs
    manifest = {"schemaVersion": 2, "mediaType": f"{OCI}.manifest.v1+json", "config": config, "layers": layers}
    described = blob("manifest.v1+json", _json(manifest))
    described["annotations"] = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": VERSION}
    files = {
        "oci-layout": _json({"imageLayoutVersion": "1.0.0"}),
        "index.json": _json({"schemaVersion": 2, "manifests": [described]}),
        # What Docker reads.
        "manifest.json": _json([{"Config": config_path, "RepoTags": [name], "Layers": [layer_path]}]),
        **blobs,
    }
    path = target / f"{NAME}-{VERSION}-image-{server.machine.debian}.tar"
    path.write_bytes(tar(files))
    print(path)


def _root(server: Server) -> dict[str, bytes]:
    """The image's files."""
    with tempfile.TemporaryDirectory() as place:
        binary = Path(place, NAME)
        binary.write_bytes(server.binary)
        binary.chmod(0o755)
        subprocess.run([ROOT / "deploy/rootfs", binary, f"{place}/image"], check=True)
        root = Path(place, "image/root")
        return {
            path.relative_to(root).as_posix(): path.read_bytes()
            for path in sorted(root.rglob("*"))
            if path.is_file()
        }


def settings(dockerfile: str) -> dict[str, object]:
    """What the last stage of a Dockerfile says of its containers."""
    stage = re.sub(r"^#.*\n", "", dockerfile.rpartition("FROM scratch\n")[2], flags=re.MULTILINE)
    lines = [line.partition(" ") for line in stage.replace("\\\n", " ").splitlines() if line]
    found: dict[str, object] = {}
    for instruction, _, value in lines:
        found.update(INSTRUCTIONS[instruction](value))
    return found


def _health_check(value: str) -> dict[str, object]:
    options, _, command = value.partition("CMD ")
    given = dict(re.findall(r"--([a-z-]+)=(\d+)", options))
    seconds = {"Interval": "interval", "Timeout": "timeout", "StartPeriod": "start-period"}
    return {
        "Test": ["CMD", *json.loads(command)],
        **{name: int(given[option]) * 1_000_000_000 for name, option in seconds.items()},
        "Retries": int(given["retries"]),
    }


# One that is not among them is new in the Dockerfile, and wanted here too.
INSTRUCTIONS: dict[str, Callable[[str], dict[str, object]]] = {
    "COPY": lambda _: {},
    "USER": lambda value: {"User": value},
    "VOLUME": lambda value: {"Volumes": {value: {}}},
    "EXPOSE": lambda value: {"ExposedPorts": {f"{value}/tcp": {}}},
    "STOPSIGNAL": lambda value: {"StopSignal": value},
    "ENV": lambda value: {"Env": shlex.split(value)},
    "ENTRYPOINT": lambda value: {"Entrypoint": json.loads(value)},
    "HEALTHCHECK": lambda value: {"Healthcheck": _health_check(value)},
}


def _json(value: object) -> bytes:
    return json.dumps(value).encode()


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"
