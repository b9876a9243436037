"""Executes one suite: runs its commands with a log and a time limit, and ends every process that they leave."""

import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import uuid
from argparse import Namespace
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from results import Results

REPOSITORY = Path(__file__).resolve().parents[3]
TESTS = REPOSITORY / "tests"


def path_from(variable: str, default: Path) -> Path:
    return Path(os.environ.get(variable) or default).absolute()


CACHE = path_from("QUIRE_CACHE", Path.home() / ".cache/quire")
TOOLS = path_from("QUIRE_TOOLS", CACHE / "tools")
TARGET = path_from("CARGO_TARGET_DIR", CACHE / "target")
QUIRED = path_from("QUIRE_BIN", TARGET / "debug/quired")

INTERRUPTED = threading.Event()
# The time that an interrupted test framework gets to report where it was, and to clean up.
GRACE_SECONDS = 5


@dataclass(frozen=True)
class Suite:
    name: str
    # The first tier has all tests that are not marked for the second. A suite without a tier runs only by name.
    tiers: list[int]
    folder: str
    # Installs the suite's dependencies, and runs its tests.
    recipe: Callable[[Job], None]
    purpose: str
    is_rust: bool = False
    # Whether the suite computes so much that a slow machine needs more than the usual time.
    is_heavy: bool = False

    @property
    def minutes(self) -> int:
        """The default time limit. It includes downloads, and for the Rust tests their compilation."""
        if self.is_rust:
            return 120
        return 60 if self.is_heavy else 30


class CommandFailed(Exception):
    """A command exited with an error."""


class Aborted(Exception):
    """The suite cannot continue, and has failed."""


class Job:
    """The execution of one suite. Its recipe adds to `environment`, and calls `run` and `test`."""

    def __init__(self, suite: Suite, options: Namespace, logs: Path) -> None:
        self.suite = suite
        self.options = options
        self.directory = TESTS / suite.folder
        self.log = logs / f"{suite.name}.log"
        self.shows_output = bool(options.suite) or suite.is_rust
        self.results = Results()
        # The output of the commands that failed.
        self.failure_output = ""

        # All descendants inherit this variable. It identifies them even after they leave the process group.
        self._tag = f"TEST_JOB_{uuid.uuid4().hex}"
        self.environment = os.environ | {self._tag: "1"}
        self._deadline = 0.0
        self._reports = 0

    def execute(self) -> None:
        """Runs the suite as often as requested, and records every kind of failure in `results`."""
        if INTERRUPTED.is_set():
            self.results.failed["not started"] += 1
            return

        self.announce("started")
        started = time.monotonic()
        try:
            self._run_rounds()
        except (Aborted, CommandFailed) as error:
            self.results.failed[str(error)] += 1
        except Exception as error:
            # The other suites still run, and the summary is still printed.
            traceback.print_exc()
            self.results.failed[f"the runner failed: {error!r}"] += 1
        self.results.seconds = time.monotonic() - started

    def _run_rounds(self) -> None:
        seconds = 60 * (self.options.minutes or self.suite.minutes)
        if self.suite.is_rust:
            # nextest builds its own server, and repeats the tests itself.
            self._deadline = time.monotonic() + seconds * self.options.repeat
            self.suite.recipe(self)
            return

        if not os.access(QUIRED, os.X_OK):
            raise Aborted(f"{QUIRED} not found; run make server, or set QUIRE_BIN")

        # Killed tests cannot remove their data, so all of it goes into one directory. Some run as another user.
        scratch = tempfile.mkdtemp(prefix="quire-")
        os.chmod(scratch, 0o1777)
        environment = self.environment | {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONHASHSEED": "0",
            "PYTHONPATH": str(TESTS / "support/python"),
            "PYTHONPYCACHEPREFIX": str(TOOLS / "bytecode"),
            "QUIRE_BIN": str(QUIRED),
            "TMPDIR": scratch,
        }
        try:
            for _ in range(self.options.repeat):
                self._deadline = time.monotonic() + seconds
                self.environment = dict(environment)
                self.suite.recipe(self)
        finally:
            if self.results.failed and not INTERRUPTED.is_set():
                self.announce(f"the files of the failed run are kept in {scratch}")
            else:
                shutil.rmtree(scratch, ignore_errors=True)

    def announce(self, message: str) -> None:
        # A single write keeps the lines of concurrent jobs apart.
        sys.stdout.write(f"[{self.suite.name}] {message}\n")

    def add_to_path(self, directory: Path) -> None:
        self.environment["PATH"] = f"{directory}:{self.environment['PATH']}"

    def without(self, prerequisite: str, reason: str) -> None:
        """Reports tests that cannot run. In CI, that is a failure; see tests/without."""
        try:
            self.results.add_missing_prerequisites(self.run(TESTS / "without", prerequisite, reason))
        except CommandFailed:
            self.results.failed[f"NOT TESTED without {prerequisite}: {reason}"] += 1

    def new_report(self) -> Path:
        """Returns an unused path for a JUnit report."""
        self._reports += 1
        return self.log.with_suffix(f".{self._reports}.xml")

    def test(self, *command: str | Path, report: Path, cwd: Path | None = None) -> None:
        """Runs a test framework that writes the JUnit file `report`, and records its results."""
        report.unlink(missing_ok=True)
        failures_before = self.results.failed.total()
        problem = None
        try:
            self.run(*command, cwd=cwd)
        except CommandFailed as error:
            problem = str(error)

        cases = self.results.add_report(report) if report.exists() else 0
        if cases == 0:
            problem = problem or "no test ran"

        # A framework can fail outside any test, for example while it compiles them.
        if problem and self.results.failed.total() == failures_before:
            self.results.failed[problem] += 1

    def check(self, name: str, *command: str | Path, cwd: Path | None = None) -> None:
        """Runs a command that writes no JUnit report, and records it as one test."""
        try:
            self.run(*command, cwd=cwd)
            self.results.passed += 1
        except CommandFailed:
            self.results.failed[name] += 1

    def run(self, *command: str | Path, cwd: Path | None = None, quiet: bool = False) -> str:
        """Runs a command, by default in the suite's folder, and returns its output. Raises `CommandFailed`.

        The output of a `quiet` command is shown only if it fails.
        """
        command_line = shlex.join(map(str, command))
        with self.log.open("a") as log:
            print(f"$ {command_line}", file=log, flush=True)
            offset = log.tell()
            process = subprocess.Popen(
                command,
                cwd=cwd or self.directory,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

        try:
            self._follow(process, offset, self.shows_output and not quiet)
        finally:
            self._end_processes(process)
            output = self.log.read_bytes()[offset:].decode(errors="replace")
            if process.returncode != 0:
                self.failure_output += output

        if process.returncode != 0:
            if quiet and self.shows_output:
                print(output, end="")
            raise CommandFailed(f"exit code {process.returncode} from {command_line}")
        return output

    def _follow(self, process: subprocess.Popen, offset: int, shows_output: bool) -> None:
        """Waits for the process, and shows either all of its output or only the downloads that it announces."""
        with self.log.open(errors="replace") as log:
            log.seek(offset)
            while process.returncode is None:
                if INTERRUPTED.is_set():
                    raise Aborted("interrupted")
                if time.monotonic() > self._deadline:
                    raise Aborted("exceeded its time limit; --minutes sets another")
                with suppress(subprocess.TimeoutExpired):
                    process.wait(0.2)

                for line in log.readlines():
                    if line.startswith("==> downloading"):
                        self.announce(line.removeprefix("==> ").strip())
                    elif shows_output:
                        print(line, end="", flush=True)

    def _end_processes(self, process: subprocess.Popen) -> None:
        """Ends the process and all of its descendants."""
        if process.poll() is None:
            process.send_signal(signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                process.wait(GRACE_SECONDS)

        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

        for entry in Path("/proc").glob("[0-9]*"):
            # The process may have exited, or belong to another user.
            with suppress(OSError):
                if self._tag.encode() in (entry / "environ").read_bytes():
                    os.kill(int(entry.name), signal.SIGKILL)
