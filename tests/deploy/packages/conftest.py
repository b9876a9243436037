"""Builds all packages once. Each package is tested by running the quick start in its README.

With --times, the quick starts are timed, and the timings in the READMEs are updated.
"""

import os
import re
import statistics
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
import quired

from harness.programs import REPOSITORY

PACKAGES = REPOSITORY / "deploy/packages"

# The number of runs per timing. The median is reported.
ROUNDS = 9

# The line with the timings, which precedes the API table in each README.
TIMINGS = re.compile(r"^Measured on .*\n\n", re.MULTILINE)
TABLE = "\n| API | Description |\n"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--times", action="store_true", help="time the quick starts, and update the READMEs")


def run(*command: str | Path, **options: object) -> str:
    finished = subprocess.run(  # type: ignore[call-overload]
        command, capture_output=True, text=True, check=False, **options
    )
    assert finished.returncode == 0, f"{command}:\n{finished.stdout}\n{finished.stderr}"
    return finished.stdout


def quick_start(package: str, language: str) -> str:
    readme = (PACKAGES / package / "README.md").read_text()
    found = re.search(rf"^```{language}\n(.*?)^```$", readme, re.MULTILINE | re.DOTALL)
    assert found, f"{package} has no quick start in {language}"
    return found[1]


def seconds(action: Callable[[], object]) -> float:
    durations = []
    for _ in range(ROUNDS):
        start = time.perf_counter()
        action()
        durations.append(time.perf_counter() - start)
    return statistics.median(durations)


@pytest.fixture(scope="session")
def start_seconds() -> float:
    """The server's startup time, with the flags that the helpers use."""
    os.environ["QUIRED_BIN"] = os.environ["QUIRE_BIN"]
    with ExitStack() as servers:
        return seconds(lambda: servers.enter_context(quired.Quired()))


@pytest.fixture
def run_quick_start(request: pytest.FixtureRequest) -> Callable[..., str]:
    """Runs the tests of a package's quick start, and times them if --times is set."""

    def run_tests(package: str, *command: str | Path, **options: object) -> str:
        # The first run includes compilation, and is not timed.
        output = run(*command, **options)
        if request.config.getoption("times"):
            started = request.getfixturevalue("start_seconds")
            write_timings(package, started, seconds(lambda: run(*command, **options)))
        return output

    return run_tests


def write_timings(package: str, started: float, tested: float) -> None:
    readme = PACKAGES / package / "README.md"
    before, after = TIMINGS.sub("", readme.read_text()).split(TABLE, 1)
    timings = (
        f"Measured on {os.cpu_count()} cores: the server accepts connections after {started * 1000:.0f} ms, "
        f"and the tests above take {tested:.1f} s, including the test runner."
    )
    readme.write_text(f"{before}\n{timings}\n{TABLE}{after}")


@pytest.fixture(scope="session")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory that contains all packages."""
    directory = tmp_path_factory.mktemp("packages")
    run(PACKAGES / "build", os.environ["QUIRE_BIN"], directory)
    return directory


@pytest.fixture
def environment() -> dict[str, str]:
    """An environment in which a helper can find only the server in its package."""
    return {name: value for name, value in os.environ.items() if not name.startswith("QUIRE")}
