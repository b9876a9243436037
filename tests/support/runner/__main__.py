"""Runs test suites, and ends with one summary of what passed, failed and was skipped.

  tests/run --tier 1                the tests of `make test`
  tests/run --tier 2                the tests of `make test-extended`
  tests/run --tier 1 --skip rust    a tier without one of its suites
  tests/run python -k cursor        one suite; other arguments go to its test framework
  tests/run --tier 1 recovery       the part of a suite that belongs to a tier
  tests/run --repeat 10 node        every test ten times, to find races

environment:
  QUIRE_BIN          the server to test (default: the last build by make)
  QUIRE_SECURED=yes  run with authentication and TLS
  QUIRE_LONG=1       more faults, versions and data, in the suites that have them
  QUIRE_TOOLS        where programs and packages are installed on first use
  CI=1               fail if a prerequisite is missing, unless QUIRE_WITHOUT lists it
"""

import argparse
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor, as_completed

from job import CACHE, INTERRUPTED, Job, Suite
from results import summary
from suites import SUITES

# The time limit of benchmarks and long runs, whose duration the caller chooses.
LONG_RUN_MINUTES = 6 * 60
FAILURE_LOG_LINES = 300


def parse_options() -> argparse.Namespace:
    names = [suite.name for suite in SUITES]
    # Most suites wait for elections and timeouts, so they can outnumber the cores.
    jobs = min(len(os.sched_getaffinity(0)) + 1, 6)

    parser = argparse.ArgumentParser(
        "tests/run", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False
    )
    parser.add_argument("suite", nargs="?", choices=names, metavar="SUITE", help="run this suite, and show its output")
    parser.add_argument("--list", action="store_true", help="list the suites")
    parser.add_argument("--tier", type=int, choices=[1, 2], help="run the tests of this tier")
    parser.add_argument("--skip", action="append", default=[], choices=names, metavar="SUITE", help="omit this suite")
    parser.add_argument("--repeat", type=int, default=1, metavar="N", help="run every test N times; all must pass")
    parser.add_argument("--jobs", type=int, default=jobs, metavar="N", help=f"concurrent suites (default: {jobs})")
    parser.add_argument("--minutes", type=float, metavar="N", help="the time limit of each run of a suite")
    options, arguments = parser.parse_known_args()
    options.arguments = arguments

    if not (options.suite or options.tier or options.list):
        parser.error("name a suite or a tier; --list shows them")
    if arguments and not options.suite:
        parser.error(f"arguments for a test framework need a suite: {' '.join(arguments)}")
    if options.repeat < 1 or options.jobs < 1:
        parser.error("--repeat and --jobs must be at least 1")

    if arguments or os.environ.get("QUIRE_LONG") or os.environ.get("QUIRE_FUZZ_SECONDS"):
        options.minutes = options.minutes or LONG_RUN_MINUTES
    return options


def is_selected(suite: Suite, options: argparse.Namespace) -> bool:
    if options.suite and suite.name != options.suite:
        return False
    if options.tier and options.tier not in suite.tiers:
        return False
    return suite.name not in options.skip


def print_list(suites: list[Suite]) -> None:
    print(f"{'suite':18}{'tiers':7}folder in tests/")
    for suite in suites:
        tiers = ", ".join(map(str, sorted(suite.tiers))) or "long"
        print(f"{suite.name:18}{tiers:7}{suite.folder:36}{suite.purpose}")


def run_concurrently(jobs: list[Job], limit: int) -> None:
    with ThreadPoolExecutor(limit) as pool:
        futures = {pool.submit(job.execute): job for job in jobs}
        for future in as_completed(futures):
            future.result()
            job = futures[future]
            if INTERRUPTED.is_set():
                continue

            job.announce(job.results.progress())
            if job.results.failed and not job.shows_output:
                lines = job.failure_output.splitlines()[-FAILURE_LOG_LINES:]
                print("\n".join([f"---- from {job.log}", *lines, "----"]))


def main() -> int:
    sys.stdout.reconfigure(line_buffering=True)
    options = parse_options()
    suites = [suite for suite in SUITES if is_selected(suite, options)]
    if not suites:
        sys.exit("tests/run: no suite matches the options; see --list")
    if options.list:
        print_list(suites)
        return 0

    # Each job watches this event, and ends its own processes.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
        is_nohup = number == signal.SIGHUP and signal.getsignal(number) == signal.SIG_IGN
        if not is_nohup:
            signal.signal(number, lambda *_: INTERRUPTED.set())

    logs = CACHE / "test-results" / f"{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}"
    logs.mkdir(parents=True)
    print(f"Logs and JUnit reports: {logs}")

    # The Rust tests keep all cores busy, so they run alone.
    started = time.monotonic()
    jobs = [Job(suite, options, logs) for suite in suites]
    run_concurrently([job for job in jobs if job.suite.is_rust], 1)
    run_concurrently([job for job in jobs if not job.suite.is_rust], options.jobs)

    print(summary({job.suite.name: job.results for job in jobs}, time.monotonic() - started, logs))
    if INTERRUPTED.is_set():
        return 130
    return 1 if any(job.results.failed for job in jobs) else 0


if __name__ == "__main__":
    sys.exit(main())
