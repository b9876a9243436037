"""Installs the pinned dependencies of the suites into QUIRE_TOOLS, on first use."""

import fcntl
import hashlib
import json
import secrets
import shutil
import sys
import tarfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from job import REPOSITORY, TESTS, TOOLS, Aborted, CommandFailed, Job

# PyMongo's source distribution contains MongoDB's specification tests.
PYMONGO_VERSION = "4.21.0"
PYMONGO_SHA256 = "a9fec07b21b16f53917550f59568f363d60eaea01a1d634c764bc88e20bf96fd"

PIP = ("-m", "pip", "--quiet", "--disable-pip-version-check")
NPM = ("npm", "--no-audit", "--no-fund", "--no-update-notifier", "--loglevel=error")

# The shell commands that build the optional clients.
CLIENT_BUILDS = {
    "mongoose": "npm install --no-audit --no-fund --loglevel=error",
    "go": "go build -mod=mod -o client .",
    "java": "mvn --batch-mode --quiet dependency:copy-dependencies -DoutputDirectory=lib",
    "rust": "cargo build --release --quiet --target-dir target && mv target/release/client . && rm -r target",
}


def cached(name: str, inputs: str, fill: Callable[[Path], None]) -> Path:
    """Returns a directory that `fill` has filled. Other `inputs` select another directory."""
    directory = TOOLS / "suites" / f"{name}-{hashlib.sha256(inputs.encode()).hexdigest()[:16]}"
    directory.parent.mkdir(parents=True, exist_ok=True)

    # Concurrent suites share installations. The marker is written last, so an interrupted installation is repeated.
    marker = directory / ".installed"
    with open(f"{directory}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not marker.exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            fill(directory)
            marker.touch()
    return directory


def tool(job: Job, name: str) -> Path:
    """Installs a program with deploy/tool, and returns the directory of its executables."""
    return Path(job.run(REPOSITORY / "deploy/tool", name, quiet=True).splitlines()[-1])


def optional_tools(job: Job, *names: str) -> None:
    """Installs programs before the tests ask for them. The tests that need a missing one report it themselves."""
    for name in names:
        with suppress(CommandFailed):
            tool(job, name)


def python(job: Job, folder: Path) -> Path:
    """Returns the interpreter of a virtual environment with exactly the packages in the folder's requirements.txt."""
    requirements = folder / "requirements.txt"

    def fill(directory: Path) -> None:
        job.announce(f"downloading the packages in {requirements.relative_to(REPOSITORY)} from PyPI")
        interpreter = directory / "bin/python"
        job.run(sys.executable, "-m", "venv", directory)
        job.run(interpreter, *PIP, "install", "--no-deps", "--no-compile", "--requirement", requirements)

        # Fails if the file does not pin a transitive dependency.
        job.run(interpreter, "-m", "pip", "check")

    return cached(f"venv-{folder.name}", sys.version + requirements.read_text(), fill) / "bin/python"


def node_modules(job: Job, folder: Path) -> Path:
    """Puts Node.js on the path, and returns a directory with the packages in the folder's package-lock.json."""
    job.add_to_path(tool(job, "node"))
    lock = (folder / "package-lock.json").read_text()
    return cached(f"npm-{folder.name}", lock, lambda directory: npm_ci(job, folder, directory)) / "node_modules"


def npm_ci(job: Job, folder: Path, directory: Path) -> None:
    lock = folder / "package-lock.json"
    # One entry describes the project itself.
    count = len(json.loads(lock.read_text())["packages"]) - 1
    job.announce(f"downloading the {count} packages in {lock.relative_to(REPOSITORY)} from npm")

    shutil.copy(lock, directory)
    shutil.copy(folder / "package.json", directory)
    # Install scripts would download binaries that the lock file does not pin.
    job.run(*NPM, "ci", "--ignore-scripts", cwd=directory)


def npm_project(job: Job, folder: Path, package: str, sha256: str) -> Path:
    """Returns the sources and tests of an npm package, unpacked next to the dependencies that `folder` locks."""
    job.add_to_path(tool(job, "node"))

    def fill(directory: Path) -> None:
        npm_ci(job, folder, directory)
        job.announce(f"downloading {package} from npm")
        job.run(*NPM, "pack", package, cwd=directory)
        unpack(next(directory.glob("*.tgz")), sha256)

        # Apply the project's patches to its dependencies, as yarn would.
        for patch in directory.glob("package/.yarn/patches/*.patch"):
            module = directory / "node_modules" / patch.name.split("-npm-")[0]
            if module.is_dir():
                job.run(tool(job, "patch") / "patch", "--silent", "--strip=1", "--input", patch, cwd=module)

    return cached(folder.name, sha256 + (folder / "package-lock.json").read_text(), fill) / "package"


def specification_tests(job: Job) -> Path:
    """Returns the directory of MongoDB's specification tests."""

    def fill(directory: Path) -> None:
        interpreter = python(job, TESTS / "compatibility/unified")
        job.announce(f"downloading the sources of PyMongo {PYMONGO_VERSION} from PyPI")
        only_sources = ("--no-deps", "--no-binary", "pymongo", "--no-build-isolation")
        job.run(interpreter, *PIP, "download", *only_sources, f"pymongo=={PYMONGO_VERSION}", cwd=directory)
        unpack(next(directory.glob("*.tar.gz")), PYMONGO_SHA256)

    return cached("specification-tests", PYMONGO_SHA256, fill) / f"pymongo-{PYMONGO_VERSION}/test"


def unpack(archive: Path, sha256: str) -> None:
    """Verifies an archive, and replaces it with its contents."""
    if hashlib.sha256(archive.read_bytes()).hexdigest() != sha256:
        raise Aborted(f"{archive} does not have the pinned checksum {sha256}")
    with tarfile.open(archive) as contents:
        contents.extractall(archive.parent, filter="data")
    archive.unlink()


def client(job: Job, sources: Path) -> None:
    """Builds the client in the folder NAME, and passes its directory to the tests as QUIRE_CLIENT_NAME."""

    def fill(directory: Path) -> None:
        job.announce(f"downloading the dependencies of {sources.relative_to(REPOSITORY)}")
        shutil.copytree(sources, directory, dirs_exist_ok=True)
        job.run("sh", "-c", CLIENT_BUILDS[sources.name], cwd=directory)

    inputs = "".join(path.read_text() for path in sorted(sources.iterdir()))
    job.environment[f"QUIRE_CLIENT_{sources.name.upper()}"] = str(cached(f"client-{sources.name}", inputs, fill))


def credentials_if_secured(job: Job) -> None:
    """With QUIRE_SECURED=yes, creates certificates and a key file, and passes their directory to the harness."""
    generator = TESTS / "support/python/harness/certificates.py"

    def fill(directory: Path) -> None:
        job.run(sys.executable, generator, directory)
        (directory / "key").write_text(secrets.token_hex(48))
        (directory / "key").chmod(0o400)

    if job.environment.get("QUIRE_SECURED") == "yes":
        job.environment["QUIRE_SECURED_FILES"] = str(cached("credentials", generator.read_text(), fill))
