"""Packages for whole machines, the image, and where the binary runs."""

from __future__ import annotations

import hashlib
import json
import os
import platform
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from conftest import PACKAGES, run, without

CONFIGURATION = "etc/quire/mongod.conf"
CONTENT = ["usr/bin/quired", "usr/lib/systemd/system/quired.service"]


def holds_the_server(root: Path, configuration: str = CONFIGURATION) -> None:
    """Another system, with nothing on it but what was installed."""
    for path in [*CONTENT, configuration]:
        assert (root / path).is_file(), path
    version = run("chroot", root, "/usr/bin/quired", "--version")
    assert version.startswith("db version"), version


@pytest.fixture
def root(tmp_path: Path) -> Path:
    if os.geteuid() != 0:
        without("root", "only root installs packages")
    place = tmp_path / "root"
    place.mkdir()
    return place


def test_dpkg_installs_it(built: Path, root: Path) -> None:
    if shutil.which("dpkg") is None:
        without("dpkg", "no dpkg here")
    (package,) = built.glob("*.deb")
    for directory in ["info", "updates", "triggers"]:
        (root / "var/lib/dpkg" / directory).mkdir(parents=True)
    (root / "var/lib/dpkg/status").touch()
    # No script runs where there is no shell, so it is unpacked and not configured.
    run("dpkg", f"--root={root}", "--unpack", package)
    # An administrator's own configuration would stay, so the new one waits beside it until then.
    holds_the_server(root, f"{CONFIGURATION}.dpkg-new")
    listed = run("dpkg", f"--root={root}", "--status", "quired")
    assert "Status: install ok unpacked" in listed, listed
    assert "/etc/quire/mongod.conf" in listed, listed


def test_rpm_installs_it(built: Path, root: Path) -> None:
    if shutil.which("rpm") is None:
        without("rpm", "no rpm here")
    (package,) = built.glob("*.rpm")
    assert "digests OK" in run("rpm", "--checksig", package)
    run("rpm", "--root", root, "--nodeps", "--noscripts", "--install", package)
    holds_the_server(root)
    run("rpm", "--root", root, "--verify", "--nodeps", "quired")


def test_scripts_of_packages_are_sound() -> None:
    for script in sorted((PACKAGES / "linux").iterdir()):
        run("sh", "-n", script)


def test_the_image_is_whole(built: Path, root: Path, tmp_path: Path) -> None:
    (path,) = built.glob("*-image-*.tar")
    with tarfile.open(path) as archive:
        blobs = {entry.name: archive.extractfile(entry).read() for entry in archive}  # type: ignore[union-attr]
    for name, content in blobs.items():
        if name.startswith("blobs/"):
            assert name.endswith(hashlib.sha256(content).hexdigest())
    (image,) = json.loads(blobs["manifest.json"])
    config = json.loads(blobs[image["Config"]])
    layer = tmp_path / "layer"
    layer.write_bytes(blobs[image["Layers"][0]])
    run("tar", "--numeric-owner", "-xf", layer, "-C", root)
    settings = config["config"]
    said = run("chroot", root, *settings["Entrypoint"], "--version")
    assert said.startswith("db version"), said
    assert (root / "data/db").stat().st_uid == int(settings["User"].split(":")[0])
    # Nobody serves there, and the check says so by itself.
    environment = dict(variable.split("=", 1) for variable in settings["Env"])
    kind, *check = settings["Healthcheck"]["Test"]
    asked = subprocess.run(["chroot", root, *check], env=os.environ | environment, capture_output=True)
    assert (kind, asked.returncode) == ("CMD", 1), asked


@pytest.mark.skipif(platform.machine() != "x86_64", reason="others have no such past")
def test_a_processor_of_2006_is_enough(tmp_path: Path) -> None:
    emulator = shutil.which("qemu-x86_64") or shutil.which("qemu-x86_64-static")
    if emulator is None:
        without("qemu", "no emulator of other processors here")
    assert emulator is not None
    # It has neither SSE 4 nor AVX. With data on a disk there are checksums to compute.
    words = [emulator, "-cpu", "Conroe", os.environ["QUIRE_BIN"], "--port", "0", "--nounixsocket"]
    words += ["--bind_ip", "127.0.0.1", "--dbpath", str(tmp_path), "--endWithInput"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(words, text=True, **pipes) as server:  # type: ignore[call-overload]
        lines = []
        for line in server.stdout:
            lines.append(line)
            if '"id":23016,' in line:
                break
        server.communicate()
    assert '"id":23016,' in lines[-1], "".join(lines)
    assert server.returncode == 0, server.returncode


def test_equal_binaries_give_equal_packages(tmp_path: Path) -> None:
    # Any program will do, and a small one is quickly packed.
    binary = shutil.which("true")
    assert binary is not None
    files = []
    for name in ["one", "other"]:
        place = tmp_path / name
        run(sys.executable, PACKAGES / "build", binary, place)
        found = [path for path in sorted(place.rglob("*")) if path.is_file()]
        files.append({path.relative_to(place): path.read_bytes() for path in found})
    assert files[0].keys() == files[1].keys()
    for path, content in files[0].items():
        assert content == files[1][path], path
