"""Every section of the runbook (the operations and security chapters) is executed by a test."""

from __future__ import annotations

import ast
import re
from pathlib import Path

HERE = Path(__file__).parent
TESTS = HERE.parent.parent
DOCS = TESTS.parent / "docs/src"

# Procedures that other suites execute, as `file::test`. Tests in this suite use `@executes`.
ELSEWHERE = {
    "Safety rules": [
        "system/operators/damaged.rs::an_older_copy_of_a_whole_directory_elects_nobody_who_lacks_what_it_had_acknowledged"
    ],
    "Upgrade": ["system/newer.rs::data_of_a_newer_format_is_left_to_the_version_that_wrote_it"],
    "Corrupt files": [
        "system/corruption.rs::a_damaged_table_file_is_named_and_never_gives_wrong_data"
    ],
    "A log entry cannot be applied": [
        "system/unappliable.rs::a_set_keeps_its_data_when_no_member_can_apply_an_entry_and_the_runbook_recovers_it"
    ],
    "JavaScript sandbox": [
        "system/scripts.rs::scripts_run_unless_an_operator_wants_none",
        "drivers/python/test_scripts.py::test_killed_workers_are_replaced",
        "drivers/python/test_scripts.py::test_worker_is_confined_and_dies_with_the_server",
    ],
    "Enable authentication": [
        "system/rolling.rs::a_running_set_goes_over_to_authentication_and_then_to_tls",
    ],
    "Rotate the key": [
        "system/rolling.rs::a_running_set_is_given_another_key",
    ],
    "Enable TLS": [
        "system/rolling.rs::a_running_set_goes_over_to_authentication_and_then_to_tls",
    ],
    "Authenticate members with certificates": [
        "system/rolling.rs::the_members_of_a_running_set_go_over_from_a_key_to_certificates",
    ],
    "Authenticate with OpenID Connect": ["drivers/python/test_single_sign_on.py::test_a_token_opens"],
}


def declared_sections() -> set[str]:
    nodes = (
        node for path in HERE.glob("test_*.py") for node in ast.walk(ast.parse(path.read_text()))
    )
    calls = (
        node
        for node in nodes
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "executes"
    )
    return {ast.literal_eval(argument) for call in calls for argument in call.args}


def test_every_section_has_a_test() -> None:
    pages = [*DOCS.glob("operations/*.md"), *DOCS.glob("security/*.md")]
    text = "".join(page.read_text() for page in pages)
    prose = re.sub(r"```.*?```", "", text, flags=re.DOTALL)
    sections = set(re.findall(r"^##+ (.+)$", prose, flags=re.MULTILINE))
    assert sections == declared_sections() | set(ELSEWHERE)


def test_referenced_tests_exist() -> None:
    for reference in (reference for references in ELSEWHERE.values() for reference in references):
        path, name = reference.split("::")
        assert re.search(rf"\b(fn|def) {name}\(", (TESTS / path).read_text()), reference
