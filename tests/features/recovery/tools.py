"""Runs mongodump and mongorestore."""

import subprocess
from urllib.parse import quote

from harness.programs import tool
from harness.security import ROOT


def run_tool(name: str, address: str, *flags: str, login: dict[str, str] = ROOT) -> None:
    credentials = f"{login['username']}:{quote(login['password'])}"
    uri = f"mongodb://{credentials}@{address}/?directConnection=true&authSource={login.get('authSource', 'admin')}"
    done = subprocess.run(
        [tool("mongo-tools") / name, "--uri", uri, *flags], capture_output=True, text=True, timeout=600
    )
    assert done.returncode == 0, done.stderr[-800:]
    if name == "mongorestore":
        assert " 0 document(s) failed to restore" in done.stderr, done.stderr[-800:]
