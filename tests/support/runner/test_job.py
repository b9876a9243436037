"""The runner reports every kind of failure, and leaves no process behind."""

import os
import subprocess
from argparse import Namespace
from pathlib import Path

import pytest
from job import TESTS, Job, Suite

from harness.waiting import until

PASSED = '<testcase classname="file" name="good"/>'


@pytest.fixture
def execute(tmp_path):
    def execute(recipe, repeat=1, minutes=None):
        options = Namespace(suite=None, repeat=repeat, minutes=minutes)
        job = Job(Suite("example", [1], ".", recipe, "an example"), options, tmp_path)
        job.execute()
        return job.results

    return execute


def framework(cases, exit_code):
    """Returns a recipe whose test framework reports these cases."""

    def recipe(job):
        report = job.new_report()
        job.test("sh", "-c", f"echo '<testsuite>{cases}</testsuite>' >{report}; exit {exit_code}", report=report)

    return recipe


def test_every_repetition_is_counted(execute):
    cases = f"""{PASSED}
        <testcase classname="file" name="bad"><failure/></testcase>
        <testcase><skipped message="needs shards"/></testcase>
        <testcase><system-err>NOT TESTED without root: cannot mount</system-err></testcase>"""
    results = execute(framework(cases, 1), repeat=2)

    assert results.passed == 2
    assert results.failed == {"file: bad": 2}
    assert results.skipped == {"needs shards": 2, "NOT TESTED without root: cannot mount": 2}


def test_suite_passes_only_with_tests_and_exit_code_zero(execute):
    assert not execute(framework(PASSED, 0)).failed
    assert execute(framework(PASSED, 1)).failed
    assert execute(framework("", 0)).failed


@pytest.mark.parametrize(("ci", "exempt", "fails"), [("", "", False), ("1", "", True), ("1", "browser", False)])
def test_missing_prerequisite_fails_only_in_ci(execute, monkeypatch, ci, exempt, fails):
    monkeypatch.setenv("CI", ci)
    monkeypatch.setenv("QUIRE_WITHOUT", exempt)
    results = execute(lambda job: job.without("browser", "install one"))

    assert bool(results.failed) == fails
    assert bool(results.skipped) != fails


def test_time_limit_ends_a_suite(execute):
    (failure,) = execute(lambda job: job.run("sleep", "600"), minutes=0.001).failed
    assert "time limit" in failure


def test_daemon_is_killed(execute, tmp_path):
    # The daemon reports its id after it has left the process group.
    script = "mkfifo ready never; setsid sh -c 'echo $$ >ready; read line <never' & cat ready >pid"
    execute(lambda job: job.run("sh", "-c", script, cwd=tmp_path))
    process = Path("/proc", (tmp_path / "pid").read_text().strip())

    until(lambda: not os.path.exists(process / "cwd"), "the daemon to exit")


@pytest.mark.parametrize(("disposition", "exit_code"), [("--default-signal=HUP", 130), ("--ignore-signal=HUP", 0)])
def test_hangup_interrupts_the_runner_except_under_nohup(tmp_path, disposition, exit_code):
    test = tmp_path / "test_hangup.py"
    test.write_text("import os, signal\ndef test_hangup(): os.kill(os.getppid(), signal.SIGHUP)\n")

    runner = subprocess.run(["env", disposition, TESTS / "run", "runner", test], check=False)
    assert runner.returncode == exit_code
