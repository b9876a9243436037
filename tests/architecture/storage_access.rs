//! Commands reach storage only through the functions that check privileges (`server/api/server_state/src/namespaces.rs`).
//!
//! The storage interfaces are public because the daemon and background jobs use them, so visibility alone cannot keep
//! a command from calling them. This test lists the exceptions. Each must check the privilege itself, or receive
//! something that was opened with a check.

use crate::sources::files;

const COMMANDS: &str = "server/api/commands/src/";

/// Calls that bypass the privilege checks, and the files that may contain them.
const RESTRICTED: &[(&[&str], &[&str])] = &[
    // These files scan only namespaces whose privileges were already checked.
    (&["Scan::new("], &["crud/preparation.rs", "crud/explain/trials.rs"]),
    (&["ChangeStream::open("], &["crud/aggregate/change_stream.rs"]),
    (
        &[
            ".get_row(",
            ".get_rows(",
            ".get_by_id(",
            ".scan_by_id(",
            ".scan_rows(",
            ".documents_hash(",
            ".replica().log()",
        ],
        &[
            "access_control/stored.rs",
            "backup/quire_recover.rs",
            "catalog/coll_mod/index.rs",
            "crud/find/by_id.rs",
            "crud/time_series/records.rs",
            "diagnostics/db_hash.rs",
            "test_commands/cap_trunc.rs",
        ],
    ),
    // Direct access to a sequencer, which orders writes into the Raft log, would allow any write
    // without a privilege check.
    (
        &[
            "group().sequencer",
            "group.sequencer",
            "metadata().sequencer",
            "replicated().sequencer",
            "database()).sequencer",
            "database).sequencer",
        ],
        &[
            // These files only wait for the sequencer or read its state.
            "administration/fsync.rs",
            "catalog/coll_mod/index.rs",
            "crud/get_more.rs",
            "crud/write_batch.rs",
            "diagnostics/current_op.rs",
            "diagnostics/server_status/metrics.rs",
            "test_commands/quire_expire.rs",
            "test_commands/sleep.rs",
            // This file changes no namespace, and requires a cluster privilege.
            "administration/finalize_upgrade.rs",
            // This file writes an internal collection that tracks restored time series buckets. The
            // privilege to write those buckets has already been checked.
            "crud/time_series/records.rs",
            // These commands require privileges on all databases, so they may access storage
            // directly.
            "test_commands/quire_fork.rs",
            "test_commands/quire_restore.rs",
            "test_commands/quire_snapshot.rs",
        ],
    ),
    // Commands must not make these calls, which set an operation's privileges.
    (
        &[
            "rights.set(",
            "rights.get_or_init(",
            "LoggedIn::new(",
            ".log_in(",
            ".log_in_as_server(",
            ".writes_user_data",
        ],
        &[],
    ),
    // A command that constructs its own `WriteContext` could write to a namespace for which it was
    // not authorised.
    (
        &["WriteContext{namespace", "WriteContext{sequencer"],
        &["crud/time_series.rs", "crud/time_series/records.rs"],
    ),
];

#[test]
fn commands_do_not_bypass_privilege_checks() {
    let mut found = Vec::new();
    for (path, text) in files("rs") {
        let Some(file) = path.strip_prefix(COMMANDS) else { continue };
        if file.ends_with("tests.rs") || file.contains("tests/") {
            continue;
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let code: String = code.split_whitespace().collect();
        for (calls, _) in RESTRICTED.iter().filter(|(_, allowed)| !allowed.contains(&file)) {
            let used = calls.iter().filter(|call| code.contains(**call));
            found.extend(used.map(|call| format!("{path}: {call}")));
        }
    }
    assert!(found.is_empty(), "use views::resolve or a writer of the Context: {found:#?}");
}
