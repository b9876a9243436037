"""A crate, as `cargo package` makes it: a program for `cargo install`, and a library for tests."""

from __future__ import annotations

from pathlib import Path

from formats.archives import gzipped, tar
from formats.server import LICENCE, NAME, PACKAGES, SUMMARY, VERSION, Server, tree, unpacked

MANIFEST = f"""\
[package]
name = "{NAME}"
version = "{VERSION}"
edition = "2021"
rust-version = "1.70"
license = "Apache-2.0"
description = "{SUMMARY}"
readme = "README.md"
categories = ["development-tools::testing", "database"]
"""


def write(target: Path, servers: list[Server]) -> None:
    files = {"Cargo.toml": MANIFEST.encode(), "LICENSE": LICENCE, **tree(PACKAGES / "cargo"), **unpacked(servers)}
    packed = tar({f"{NAME}-{VERSION}/{path}": content for path, content in files.items()})
    name = target / f"{NAME}-{VERSION}.crate"
    name.write_bytes(gzipped(packed))
    print(name)
