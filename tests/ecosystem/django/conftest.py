"""Fixture for a Django project backed by the server, with migrations applied.

With LIBRARY_ATOMIC set, every request runs in a transaction.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.server import Server

HERE = Path(__file__).parent


IS_ATOMIC = "LIBRARY_ATOMIC" in os.environ
collect_ignore = [] if IS_ATOMIC else ["test_atomic.py"]

APPS = ["admin", "auth", "contenttypes", "library"]


@pytest.fixture(scope="session")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Starts the server, runs the migrations, sets up Django and yields the project directory."""
    directory = tmp_path_factory.mktemp("django") / "site"
    shutil.copytree(HERE / "site", directory)
    (directory / "migrations_of").mkdir()
    with Server() as server, pytest.MonkeyPatch.context() as patch:
        os.environ["LIBRARY_SERVER"] = server.uri
        manage(directory, "makemigrations", *APPS)
        manage(directory, "migrate")
        patch.syspath_prepend(directory)
        os.environ["DJANGO_SETTINGS_MODULE"] = "library.settings"
        import django

        django.setup()
        yield directory


def manage(site: Path, *command: str) -> str:
    """Runs `manage.py` and returns its output. Fails with the output on a non-zero exit code."""
    arguments = [sys.executable, "manage.py", *command]
    result = subprocess.run(arguments, cwd=site, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{command}:\n{result.stdout}{result.stderr}"
    return result.stdout
