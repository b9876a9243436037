"""Runs the snippets of the README and of the introductory documentation, each in an empty directory."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.programs import REPOSITORY, reserve_port
from harness.server import Server

PAGES = [REPOSITORY / "README.md", *sorted(REPOSITORY.glob("docs/src/getting-started/*.md")), *sorted(REPOSITORY.glob("docs/src/testing/*.md"))]
# Its snippets build on each other, so the search suite runs them.
PAGES.remove(REPOSITORY / "docs/src/getting-started/search.md")
# `console` blocks are transcripts, and `javascript` blocks are catalogues of alternatives.
SNIPPET = re.compile(r"^```(sh|python|js)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
SNIPPETS = [snippet for page in PAGES for snippet in SNIPPET.findall(page.read_text())]
PORTS = re.compile(r"\b270\d\d\b")

# Input for snippets that open a shell.
TYPED = "db.orders.insertOne({ item: 'quire', sheets: 24 })\ndb.orders.findOne()\nexit\n"
# The output expected from every snippet that writes, in mongosh, Python or JavaScript format.
WRITTEN = re.compile(r"item'?: 'quire',\s+'?sheets'?: 24")


def is_build(snippet: str) -> bool:
    """Returns whether the snippet is a slow build or container step, which other tests cover."""
    return all(line.startswith("make ") for line in snippet.splitlines())


def is_for_shell(language: str, snippet: str) -> bool:
    return language == "js" and snippet.startswith("db.")


def named(language: str, snippet: str) -> object:
    return pytest.param(language, snippet, id=f"{language}: {snippet.splitlines()[0][:40]}")


@pytest.fixture
def server() -> Iterator[Server]:
    with Server("--setParameter", "enableTestCommands=1") as server:
        yield server


@pytest.fixture
def workdir(tmp_path: Path) -> Iterator[Path]:
    """A working directory for a snippet. Stops any servers that the snippet leaves running."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "quired").symlink_to(os.environ["QUIRE_BIN"])
    (tmp_path / "node_modules").symlink_to(os.environ["QUIRE_NODE_MODULES"])
    yield tmp_path
    for lock in tmp_path.rglob("mongod.lock"):
        subprocess.run([os.environ["QUIRE_BIN"], "--shutdown", "--dbpath", lock.parent], check=True)


def adapted(snippet: str, server: Server) -> str:
    """Adapts a snippet to the test environment.

    Port 27017 becomes the test server's port, and other ports become free ones. The shell's
    server selection timeout is raised from two seconds, which an election on a loaded machine
    may exceed.
    """
    ports = {"27017": server.port}
    others = sorted(set(PORTS.findall(snippet)) - ports.keys())
    ports |= {port: reserve_port() for port in others}
    snippet = snippet.replace("?replicaSet=rs0", "?replicaSet=rs0&serverSelectionTimeoutMS=60000")
    return PORTS.sub(lambda port: str(ports[port[0]]), snippet)


def run(workdir: Path, command: list[str | Path], typed: str) -> str:
    path = os.pathsep.join([str(workdir / "bin"), os.environ["PATH"]])
    # Isolate mongosh's home directory and disable telemetry.
    environment = os.environ | {
        "PATH": path,
        "HOME": str(workdir),
        "MONGOSH_FORCE_DISABLE_TELEMETRY_FOR_TESTING": "1",
    }
    done = subprocess.run(
        command,
        cwd=workdir,
        env=environment,
        input=typed,
        text=True,
        timeout=120,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    assert done.returncode == 0, done.stdout
    return done.stdout


@pytest.mark.parametrize(
    ("language", "snippet"),
    [named(*each) for each in SNIPPETS if not is_build(each[1])],
)
def test_snippet_runs(language: str, snippet: str, server: Server, workdir: Path) -> None:
    snippet = adapted(snippet, server)
    if is_for_shell(language, snippet):
        output = run(workdir, ["mongosh", "--quiet", server.uri], f"{snippet}exit\n")
        assert re.search(r"\bok: 1\b", output), output
        return
    command, name = {
        "sh": ("sh", "snippet.sh"),
        "python": (sys.executable, "snippet.py"),
        "js": ("node", "snippet.mjs"),
    }[language]
    (workdir / name).write_text(snippet)
    output = run(workdir, [command, name], TYPED)
    assert WRITTEN.search(output), output


def test_snippets_are_found() -> None:
    assert {"sh", "python", "js"} <= {language for language, _ in SNIPPETS}
