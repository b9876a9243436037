"""The deb and rpm packages, the image, licence notices, reproducibility and CPU requirements."""

import hashlib
import io
import json
import os
import platform
import shutil
import subprocess
import tarfile
import zipfile
from pathlib import Path
from typing import Any

import pytest
from conftest import PACKAGES, run

from harness.programs import without

CONFIGURATION = "etc/quire/mongod.conf"
CONTENT = ["usr/bin/quired", "usr/lib/systemd/system/quired.service"]
CONTENT += ["usr/share/bash-completion/completions/quired", "usr/share/fish/vendor_completions.d/quired.fish"]
EXPECTED_NOTICES = [
    *(f"\n{crate} " for crate in ["tokio", "raft", "rustls", "ring", "Rust standard library"]),
    *(f"including {library}" for library in ["RocksDB", "jemalloc", "QuickJS", "ICU", "Zstandard", "LZ4"]),
    # Phrases from the licence texts of LevelDB, jemalloc, QuickJS, ICU, Zstandard, LZ4, glibc and libstdc++.
    "The LevelDB Authors",
    "Jason Evans",
    "Fabrice Bellard",
    "UNICODE LICENSE V3",
    "For Zstandard software",
    "Yann Collet",
    "GNU LESSER GENERAL PUBLIC LICENSE",
    "GCC RUNTIME LIBRARY EXCEPTION",
]


def assert_installed(root: Path, configuration: str = CONFIGURATION) -> None:
    """The server must run in a root file system that contains only the package."""
    for path in [*CONTENT, configuration]:
        assert (root / path).is_file(), path
    version = run("chroot", root, "/usr/bin/quired", "--version")
    assert version.startswith("db version"), version


@pytest.fixture
def root(tmp_path: Path) -> Path:
    if os.geteuid() != 0:
        without("root", "installing packages needs root")
    directory = tmp_path / "root"
    directory.mkdir()
    return directory


def test_deb_installs(built: Path, root: Path) -> None:
    if shutil.which("dpkg") is None:
        without("dpkg", "dpkg is not installed")
    (package,) = built.glob("*.deb")
    for directory in ["info", "updates", "triggers"]:
        (root / "var/lib/dpkg" / directory).mkdir(parents=True)
    (root / "var/lib/dpkg/status").touch()
    # Only unpack: the maintainer scripts need a shell, which this root lacks.
    run("dpkg", f"--root={root}", "--unpack", package)
    # dpkg keeps a configuration file under this suffix until the package is configured.
    assert_installed(root, f"{CONFIGURATION}.dpkg-new")
    listed = run("dpkg", f"--root={root}", "--status", "quired")
    assert "Status: install ok unpacked" in listed, listed
    assert "/etc/quire/mongod.conf" in listed, listed


def test_rpm_installs(built: Path, root: Path) -> None:
    if shutil.which("rpm") is None:
        without("rpm", "rpm is not installed")
    (package,) = built.glob("*.rpm")
    assert "digests OK" in run("rpm", "--checksig", package)
    run("rpm", "--root", root, "--nodeps", "--noscripts", "--install", package)
    assert_installed(root)
    run("rpm", "--root", root, "--verify", "--nodeps", "quired")


def test_maintainer_scripts_parse() -> None:
    for script in sorted((PACKAGES / "linux").iterdir()):
        run("sh", "-n", script)


def read_tar(content: bytes) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(content)) as archive:
        return {entry.name: archive.extractfile(entry).read() for entry in archive if entry.isfile()}  # type: ignore[union-attr]


def read_image(path: Path) -> tuple[dict[str, Any], list[bytes]]:
    """Returns the configuration and the layers of an image archive, after checking their digests."""
    files = read_tar(path.read_bytes())
    (image,) = json.loads(files["manifest.json"])
    config = json.loads(files[image["Config"]])
    layers = [files[name] for name in image["Layers"]]
    assert [f"sha256:{hashlib.sha256(layer).hexdigest()}" for layer in layers] == config["rootfs"]["diff_ids"]
    return config, layers


def read_package(path: Path) -> dict[str, bytes]:
    if path.suffix == ".whl":
        with zipfile.ZipFile(path) as archive:
            return {name: archive.read(name) for name in archive.namelist()}
    if path.suffix == ".deb":
        return read_tar(subprocess.check_output(["dpkg-deb", "--fsys-tarfile", path]))
    if path.suffix == ".rpm":
        return read_tar(subprocess.check_output(["rpm2archive", "-"], input=path.read_bytes()))
    if path.suffix == ".tar":
        return {name: content for layer in read_image(path)[1] for name, content in read_tar(layer).items()}
    return read_tar(path.read_bytes())


@pytest.mark.parametrize("pattern", ["*.deb", "*.rpm", "*.tar", "*.tgz", "*.whl"])
def test_package_contains_licence_notices(built: Path, pattern: str) -> None:
    packages = list(built.rglob(pattern))
    assert packages
    for package in packages:
        files = {Path(name).name: content for name, content in read_package(package).items()}
        assert b"Apache License" in files["LICENSE"], package
        assert b"The Quire authors" in files["NOTICE"], package
        notices = files["THIRD-PARTY-NOTICES"].decode()
        assert [text for text in EXPECTED_NOTICES if text not in notices] == [], package
        assert "\nproptest " not in notices, "test dependencies must not be listed"


def test_image_runs_the_server(built: Path, root: Path, tmp_path: Path) -> None:
    (path,) = built.glob("*-image-*.tar")
    config, layers = read_image(path)
    for content in layers:
        layer = tmp_path / "layer"
        layer.write_bytes(content)
        run("tar", "--numeric-owner", "-xf", layer, "-C", root)
    settings = config["config"]
    output = run("chroot", root, *settings["Entrypoint"], "--version")
    assert output.startswith("db version"), output
    assert (root / "data/db").stat().st_uid == int(settings["User"].split(":")[0])
    # No server is running, so the health check must fail with exit code 1.
    environment = dict(variable.split("=", 1) for variable in settings["Env"])
    kind, *check = settings["Healthcheck"]["Test"]
    health = subprocess.run(["chroot", root, *check], env=os.environ | environment, capture_output=True)
    assert (kind, health.returncode) == ("CMD", 1), health


@pytest.mark.skipif(platform.machine() != "x86_64", reason="x86-64 only")
def test_runs_on_a_cpu_without_sse4(tmp_path: Path) -> None:
    emulator = shutil.which("qemu-x86_64") or shutil.which("qemu-x86_64-static")
    if emulator is None:
        without("qemu", "qemu-user is not installed")
    assert emulator is not None
    # Conroe has neither SSE4 nor AVX. A data directory makes the server compute checksums.
    command = [emulator, "-cpu", "Conroe", os.environ["QUIRE_BIN"], "--port", "0", "--nounixsocket"]
    command += ["--bind_ip", "127.0.0.1", "--dbpath", str(tmp_path), "--endWithInput"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(command, text=True, **pipes) as server:  # type: ignore[call-overload]
        lines = []
        for line in server.stdout:
            lines.append(line)
            if '"id":23016,' in line:
                break
        server.communicate()
    assert '"id":23016,' in lines[-1], "".join(lines)
    assert server.returncode == 0, server.returncode


def digest(package: Path) -> str:
    content = package.read_bytes()
    if package.suffix == ".tar":
        # buildah records the random id and host name of its build container in the image.
        config, _ = read_image(package)
        content = json.dumps([config["rootfs"], config["created"], config["config"] | {"Hostname": ""}]).encode()
    return hashlib.sha256(content).hexdigest()


def test_packages_are_reproducible(tmp_path: Path) -> None:
    # A small program is faster to package than the server.
    binary = tmp_path / "program"
    run("cc", "-static", "-x", "c", "-o", binary, "-", input="int main(void) { return 0; }")
    files = []
    for name in ["one", "other"]:
        directory = tmp_path / name
        run(PACKAGES / "build", binary, directory)
        found = [path for path in sorted(directory.rglob("*")) if path.is_file()]
        files.append({path.relative_to(directory): digest(path) for path in found})
    assert files[0] == files[1]
