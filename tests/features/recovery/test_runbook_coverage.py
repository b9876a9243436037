"""Every section of the runbook (the operations and security chapters) is executed by a test."""

import ast
import re
from pathlib import Path

import pytest

pytestmark = pytest.mark.tier1

HERE = Path(__file__).parent
TESTS = HERE.parent.parent
DOCS = TESTS.parent / "docs/src"

# Procedures that other suites execute, as `file::test`. Tests in this suite use `@executes`.
ELSEWHERE = {
    **dict.fromkeys(
        ["Check the source", "Copy and follow", "Verify the copy", "Cut over", "Go back", "Finish the migration"],
        ["features/migration/test_procedures.py::test_guide"],
    ),
    "The migration stopped": ["features/migration/test_procedures.py::test_unknown_entry_stops_the_migration"],
    "Use a bucket": ["features/bucket/test_procedures.py::test_features_on_evicted_data"],
    "Turn the bucket on or off": ["features/bucket/test_procedures.py::test_turn_on_and_off_member_by_member"],
    "Add a read replica": ["features/bucket/test_procedures.py::test_new_member_starts_without_a_copy"],
    "Restore into a bucket": ["features/bucket/test_procedures.py::test_backup_restores_into_a_new_bucket"],
    "The bucket is unreachable": ["features/bucket/test_failures.py::test_outage_fails_only_cold_operations"],
    "Writes are throttled": ["features/bucket/test_compaction_backlog.py::test_only_the_database_that_causes_the_backlog_waits"],
    "A table object is damaged": ["features/bucket/test_failures.py::test_damage_is_repaired_from_another_member"],
    "The server rejects the bucket": ["features/bucket/test_failures.py::test_wrong_bucket_or_credentials_stop_the_start"],
    "A background task is failing": ["features/release/test_background_tasks.py::test_every_task_recovers_from_a_panic"],
    "What happens near the limit": ["features/hostile/test_mechanisms.py::test_concurrent_expressions_share_one_limit"],
    "Find the operation that uses memory": ["features/hostile/test_mechanisms.py::test_current_op_shows_measured_memory"],
    "How CPUs are shared": ["features/hostile/test_mechanisms.py::test_one_database_cannot_take_all_threads"],
    "CPU stalls": ["features/hostile/test_stalls.py::test_single_stall_is_reported_and_suspends_nothing"],
    "Login throttling": ["features/security/test_lockout.py::test_disconnecting_gives_no_more_guesses_or_log_lines"],
    "Take a heap profile": ["features/release/test_monitoring.py::test_heap_profile_contains_a_leak"],
    "Safety rules": [
        "system/operators/log_damage.rs::restored_backup_cannot_elect_stale_primary"
    ],
    "Enable continuous backup": [
        "system/backup/history.rs::history_with_faults_restores_from_s3"
    ],
    "Undo a mistake": [
        "system/backup/recover.rs::dropped_database_is_recovered_on_all_members"
    ],
    "Restore a server": [
        "system/backup/history.rs::backups_of_earlier_versions_restore"
    ],
    "Restore a replica set": [
        "system/backup/members.rs::restored_server_grows_into_a_secured_set"
    ],
    "Seed a new member": [
        "system/backup/members.rs::new_member_is_seeded_from_the_backup_or_else_from_the_primary"
    ],
    "Verify and monitor the backup": [
        "system/backup/failures.rs::verification_appears_in_status_and_metrics"
    ],
    "Encrypt the backup": [
        "system/backup/failures.rs::failed_restore_changes_nothing"
    ],
    "The destination is unreachable or full": [
        "system/backup/failures.rs::outage_leaves_a_gap_only_beyond_the_log_hold"
    ],
    "Another cluster uses the destination": [
        "system/backup/failures.rs::other_clusters_are_stopped"
    ],
    "An object is missing or corrupt": [
        "../server/operations/backup/tests/backup/damage.rs::server_recovers_from_damage_to_any_object",
        "../server/operations/backup/tests/backup/damage.rs::spare_replaces_a_lost_manifest",
    ],
    "Upgrade the members": ["features/release/test_upgrade.py::test_rolling_upgrade_and_rollback"],
    "Finalise an upgrade": ["features/release/test_upgrade.py::test_old_release_acknowledges_nothing_after_finalising"],
    "Compatibility policy": ["features/release/test_upgrade.py::test_data_directory_of_a_release"],
    "Install the chart": ["features/release/test_helm.py::test_api_server_accepts_install_and_upgrade"],
    "Restart or upgrade the pods": ["features/release/test_helm.py::test_pods_form_a_set_and_restart_without_errors"],
    "Collect metrics": ["features/release/test_monitoring.py::test_queries_and_alerts"],
    "A member is overloaded": ["features/release/test_monitoring.py::test_every_alert_links_to_a_runbook_section"],
    "A member is stalled": ["system/stalls.rs::primary_with_hung_log_steps_down"],
    "Delayed members": ["system/operators/member_types.rs::delayed_member_keeps_its_delay_across_restarts"],
    "Move all members": ["system/operators/copied_set.rs::moved_set_restarts_with_consent_on_all_members"],
    "Corrupt files": [
        "system/corruption.rs::corrupt_sst_is_reported_by_name"
    ],
    "A log entry cannot be applied": [
        "system/unappliable.rs::documented_procedure_recovers_set_from_unappliable_entry"
    ],
    "JavaScript sandbox": [
        "system/scripts.rs::scripting_can_be_disabled",
        "compatibility/drivers/python/test_scripts.py::test_killed_workers_are_replaced",
        "compatibility/drivers/python/test_scripts.py::test_worker_is_sandboxed_and_exits_with_server",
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
    "Authenticate with OpenID Connect": ["compatibility/drivers/python/test_single_sign_on.py::test_token_authenticates"],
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
