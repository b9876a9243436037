"""Packages for npm and pip."""

import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import quick_start, run


def test_npm_quick_start(
    built: Path, tmp_path: Path, environment: dict[str, str], run_quick_start: Callable[..., str]
) -> None:
    project = tmp_path / "project"
    project.mkdir()
    (project / "package.json").write_text(json.dumps({"name": "project", "private": True}))
    # The other architecture's package is not available, but it is optional.
    install = ["npm", "install", "--offline", "--no-audit", "--no-fund", *built.glob("*.tgz")]
    run(*install, cwd=project, env=environment)
    (project / "orders.test.js").write_text(quick_start("npm", "js"))
    environment["NODE_PATH"] = os.environ["QUIRE_NODE_MODULES"]
    run_quick_start("npm", "node", "--test", cwd=project, env=environment)
    version = run("npx", "quired", "--version", cwd=project, env=environment)
    assert version.startswith("db version"), version


@pytest.fixture
def installed(built: Path, tmp_path: Path, environment: dict[str, str]) -> Path:
    """Installs the wheel into a directory on PYTHONPATH, and returns that directory."""
    directory = tmp_path / "installed"
    (wheel,) = built.glob("*.whl")
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    run(*pip, "--no-index", "--no-deps", "--target", directory, wheel)
    environment["PYTHONPATH"] = str(directory)
    return directory


def test_python_quick_start(
    installed: Path,
    tmp_path: Path,
    environment: dict[str, str],
    run_quick_start: Callable[..., str],
) -> None:
    tests = tmp_path / "test_orders.py"
    tests.write_text(quick_start("python", "python"))
    pytest_run = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", tests]
    output = run_quick_start("python", *pytest_run, cwd=tmp_path, env=environment)
    assert "2 passed" in output, output
    version = run(installed / "bin" / "quired", "--version", env=environment)
    assert version.startswith("db version"), version


def test_server_exits_when_its_parent_is_killed(
    installed: Path, environment: dict[str, str]
) -> None:
    script = "import quired, time; print(quired.Quired().port, flush=True); time.sleep(600)"
    command = [sys.executable, "-c", script]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as parent:
        assert parent.stdout is not None
        address = ("127.0.0.1", int(parent.stdout.readline()))
        socket.create_connection(address).close()
        parent.kill()
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        try:
            socket.create_connection(address).close()
        except ConnectionRefusedError:
            return
        time.sleep(0.02)
    pytest.fail("the server is still running")
