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
        "system/operators/log_damage.rs::restored_backup_cannot_elect_stale_primary"
    ],
    "Upgrade": ["system/format_versions.rs::newer_data_format_fails_startup"],
    "Corrupt files": [
        "system/corruption.rs::corrupt_sst_is_reported_by_name"
    ],
    "A log entry cannot be applied": [
        "system/unappliable.rs::documented_procedure_recovers_set_from_unappliable_entry"
    ],
    "JavaScript sandbox": [
        "system/scripts.rs::scripting_can_be_disabled",
        "drivers/python/test_scripts.py::test_killed_workers_are_replaced",
        "drivers/python/test_scripts.py::test_worker_is_sandboxed_and_exits_with_server",
    ],
    "Enable authentication": [
        "system/rolling.rs::rolling_upgrade_enables_auth_then_tls",
    ],
    "Rotate the key": [
        "system/rolling.rs::rolling_restart_rotates_key_file",
    ],
    "Enable TLS": [
        "system/rolling.rs::rolling_upgrade_enables_auth_then_tls",
    ],
    "Authenticate members with certificates": [
        "system/rolling.rs::rolling_upgrade_switches_key_file_to_x509",
    ],
    "Authenticate with OpenID Connect": ["drivers/python/test_single_sign_on.py::test_token_authenticates"],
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
