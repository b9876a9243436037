"""Reads JUnit reports, and formats the summary of a run."""

import re
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

# Printed by tests/without and by its counterpart in the Rust harness.
MISSING_PREREQUISITE = re.compile(r"NOT TESTED without .*")


@dataclass
class Results:
    """The results of one suite. Failures are counted by test name, and skips by reason."""

    passed: int = 0
    failed: Counter[str] = field(default_factory=Counter)
    skipped: Counter[str] = field(default_factory=Counter)
    seconds: float = 0.0

    def add_report(self, report: Path) -> int:
        """Adds the test cases of a JUnit report, and returns their number."""
        cases = list(ElementTree.parse(report).iter("testcase"))
        for case in cases:
            skip = case.find("skipped")
            output = "\n".join(case.itertext())
            if case.find("failure") is not None or case.find("error") is not None:
                self.failed[f"{case.get('classname')}: {case.get('name')}"] += 1
            elif skip is not None:
                self.skipped[skip.get("message") or "no reason given"] += 1
            elif MISSING_PREREQUISITE.search(output):
                # A Rust test cannot skip itself, so it passes and prints the reason.
                self.add_missing_prerequisites(output)
            else:
                self.passed += 1
        return len(cases)

    def add_missing_prerequisites(self, output: str) -> None:
        self.skipped.update(set(MISSING_PREREQUISITE.findall(output)))

    def progress(self) -> str:
        counts = f"{self.passed} passed, {self.failed.total()} failed, {self.skipped.total()} skipped"
        return f"{'FAILED' if self.failed else 'ok'}: {counts} in {duration(self.seconds)}"


def duration(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes}:{rest:02}"


def summary(suites: dict[str, Results], seconds: float, logs: Path) -> str:
    """Formats the skips, a table of the suites, the failures and the verdict, so that the end matters most."""
    total = Results(seconds=seconds)
    for name, results in suites.items():
        total.passed += results.passed
        total.failed.update({f"{name}: {test}": count for test, count in results.failed.items()})
        total.skipped.update({f"{name}: {reason}": count for reason, count in results.skipped.most_common()})

    def section(title: str, counts: Counter[str]) -> list[str]:
        return ["", title, *(f"{count:6}  {text}" for text, count in counts.items())] if counts else []

    row = "{:18}{:>8}{:>8}{:>9}{:>8}".format
    table = ["", row("suite", "passed", "failed", "skipped", "time")]
    for name, results in suites.items():
        table.append(row(name, results.passed, results.failed.total(), results.skipped.total(), duration(results.seconds)))

    lines = ["", "==== Summary", *section("Skipped:", total.skipped), *table, *section("Failed:", total.failed)]
    return "\n".join([*lines, "", f"Logs: {logs}", total.progress()])
