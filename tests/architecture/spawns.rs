//! Background work runs under the task supervisor (design record 0024), which restarts it after a
//! panic, reports it and stops it. This test lists all other code that starts a thread or a Tokio task.
//!
//! Scoped threads are not listed, because their owner waits for them and receives their panics.

use crate::sources::files;
use std::collections::BTreeMap;

const CHECKED_PATHS: &[&str] = &["config/", "server/", "storage/", "wire/"];

/// Path fragments of the supervisor, tests and test helpers, which this check skips.
const EXEMPT: &[&str] = &["server/runtime/tasks/", "tests", "conformance"];

const SPAWNS: &[&str] = &["spawn(", "spawn_blocking(", "spawn_local(", "spawn_on("];

/// Text that contains one of [`SPAWNS`] but starts nothing unsupervised. Without arguments, `spawn`
/// starts a process.
const HARMLESS: &[&str] = &["tasks.spawn(", "tasks().spawn(", "scope.spawn(", "spawn()", "fnspawn"];

/// The permitted calls, as (file, number of calls, why the work is not a supervised task).
#[rustfmt::skip]
const REVIEWED: &[(&str, usize, &str)] = &[
    // Work that is done once, for one request or event.
    ("server/api/commands/src/backup/quire_recover.rs", 1, "deletes a temporary store"),
    ("server/api/request/src/host.rs", 1, "the blocking work of a command"),
    ("server/daemon/src/host.rs", 1, "the blocking work of a command"),
    ("server/daemon/src/replication.rs", 1, "probes a host"),
    ("server/daemon/src/shutdown.rs", 1, "the final flush"),
    ("server/network/clients/src/script_threads.rs", 1, "a request that runs JavaScript"),
    ("server/network/peers/src/dial.rs", 1, "resolves a host name"),
    ("server/network/transport/src/http_client.rs", 1, "loads the trusted certificates"),
    ("server/operations/backup/src/tasks/seeder.rs", 1, "one attempt to seed, which Raft requests"),
    ("server/operations/migration/src/remote/background_request.rs", 1, "a request that the job awaits"),
    ("server/operations/migration/src/remote/pool.rs", 1, "frees a cursor or a transaction in MongoDB"),
    ("server/operations/tiering/src/engine.rs", 1, "closes a replaced store"),
    ("server/operations/tiering/src/membership.rs", 1, "one attempt to seed, which Raft requests"),
    ("server/runtime/threads/src/blocking_work.rs", 2, "the blocking work of a command"),
    ("server/runtime/threads/src/client_probe.rs", 3, "empty tasks that show whether the workers run; a fail point"),
    ("storage/file_hook/src/opening_reads.rs", 1, "one download for a compaction"),
    ("storage/documents/src/snapshot/export.rs", 1, "reads ahead for an export, which joins the thread"),

    // Listeners and connections, which end with their sockets.
    ("server/daemon/src/http.rs", 2, "the HTTP listener"),
    ("server/network/clients/src/listener.rs", 4, "the client listeners and connections"),
    ("server/network/http/src/listener.rs", 2, "HTTP connections and requests"),
    ("server/network/peers/src/heartbeats.rs", 1, "heartbeat connections"),
    ("server/network/peers/src/incoming.rs", 1, "heartbeat connections"),
    ("server/network/peers/src/links.rs", 2, "the link to a member; the report that it has died"),
    ("server/network/peers/src/outgoing.rs", 1, "heartbeat connections"),
    ("server/network/transport/src/tls/handshake_pool.rs", 2, "the TLS handshake of a connection, which awaits it"),

    // The infrastructure on which the tasks themselves depend.
    ("server/daemon/src/serve.rs", 3, "signal handlers, which run before and after the supervisor"),
    ("server/operations/cli/src/progress_bar.rs", 1, "the signal handler of a command line tool"),
    ("server/query/javascript/src/launcher.rs", 3, "the parent thread of the script processes, their reaper, and an in-process worker"),
    ("server/replication/consensus/src/replica.rs", 1, "Raft aborts the process after a panic"),
    ("server/runtime/logging/src/audit_file.rs", 1, "the audit log on the console"),
    ("server/runtime/logging/src/writer.rs", 1, "the server log"),
    ("server/runtime/process/src/shutdown.rs", 1, "waits for the end of standard input"),
    ("server/runtime/threads/src/compute_threads.rs", 2, "the scheduler"),
    ("server/runtime/threads/src/spare_workers.rs", 2, "blocks a spare worker; an empty task that drains its queue"),
    ("storage/log/src/segments/preallocator.rs", 1, "part of the Raft log, which joins the thread"),
];

fn count_spawns(source: &str) -> usize {
    let production = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = production.lines().filter(|line| !line.trim_start().starts_with("//"));
    let mut code: String = lines.flat_map(str::split_whitespace).collect();
    for harmless in HARMLESS {
        code = code.replace(harmless, "");
    }
    SPAWNS.iter().map(|call| code.matches(call).count()).sum()
}

#[test]
fn background_work_is_supervised() {
    let mut reviewed: BTreeMap<_, _> =
        REVIEWED.iter().map(|(path, calls, _)| (*path, *calls)).collect();
    let mut problems = Vec::new();
    for (path, source) in files("rs") {
        let is_checked = CHECKED_PATHS.iter().any(|prefix| path.starts_with(prefix));
        if !is_checked || EXEMPT.iter().any(|fragment| path.contains(fragment)) {
            continue;
        }

        let found = count_spawns(&source);
        let listed = reviewed.remove(path.as_str()).unwrap_or(0);
        if found != listed {
            problems.push(format!("{path}: {found} found, {listed} listed"));
        }
    }

    problems.extend(reviewed.keys().map(|path| format!("{path} does not exist")));
    assert!(problems.is_empty(), "use TaskSupervisor, or update REVIEWED: {problems:#?}");
}

/// The commands that pass work to a blocking thread. Neither the memory limit nor `killOp` can stop it there, so
/// it must not evaluate a user's filters or expressions.
const BLOCKING_COMMANDS: &[&str] = &[
    "access_control/new_password.rs",
    "administration/fsync.rs",
    "administration/rotate_certificates.rs",
    "backup/quire_recover.rs",
    "catalog/compact.rs",
    "replica_set/resize_oplog.rs",
    "test_commands/quire_state_hash.rs",
];

#[test]
fn only_reviewed_commands_use_blocking_threads() {
    let mut found = Vec::new();
    for (path, source) in files("rs") {
        if let Some(command) = path.strip_prefix("server/api/commands/src/")
            && source.contains("run_blocking(")
        {
            found.push(command.to_owned());
        }
    }

    found.sort();
    assert_eq!(found, BLOCKING_COMMANDS, "compute in the handler, or update BLOCKING_COMMANDS");
}
