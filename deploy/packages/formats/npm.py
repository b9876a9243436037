"""Packages for npm, as esbuild has them: `quired`, which everybody installs, and one for each kind of machine
that has the binary and is installed where it runs."""

from __future__ import annotations

import json
from pathlib import Path

from formats.archives import gzipped, tar
from formats.server import LICENCE, MACHINES, NAME, PACKAGES, SUMMARY, VERSION, Server, tree

COMMON = {"version": VERSION, "license": "Apache-2.0"}


def write(target: Path, servers: list[Server]) -> None:
    for server in servers:
        machine = server.machine.node
        manifest: dict[str, object] = {
            "name": f"{NAME}-linux-{machine}",
            "description": f"The binary of {NAME} for Linux on {machine}",
            **COMMON,
            "os": ["linux"],
            "cpu": [machine],
            "preferUnplugged": True,
        }
        if server.c_library:
            manifest["libc"] = ["glibc"]
        _pack(target, manifest, {"bin/quired": server.binary})
    manifest = {
        "name": NAME,
        "description": SUMMARY,
        **COMMON,
        "bin": {NAME: "bin/quired.js"},
        "main": "lib/index.js",
        "types": "lib/index.d.ts",
        "engines": {"node": ">=16"},
        "optionalDependencies": {f"{NAME}-linux-{one.node}": VERSION for one in MACHINES.values()},
    }
    _pack(target, manifest, tree(PACKAGES / "npm"))


def _pack(target: Path, manifest: dict[str, object], files: dict[str, bytes]) -> None:
    """As `npm pack` does."""
    files = {"package.json": json.dumps(manifest, indent=2).encode() + b"\n", "LICENSE": LICENCE, **files}
    packed = tar({f"package/{path}": content for path, content in files.items()})
    name = target / f"{manifest['name']}-{VERSION}.tgz"
    name.write_bytes(gzipped(packed))
    print(name)
