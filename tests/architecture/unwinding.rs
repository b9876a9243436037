//! An operation that runs out of memory unwinds, possibly from an allocation (design record 0022). A callback
//! from C would turn that into a crash, and `catch_unwind` into a wrong result.

use crate::sources::files;

const CHECKED_PATHS: &[&str] = &["config/", "server/", "storage/", "wire/"];

const BOUNDARIES: &[&str] = &["catch_unwind(", "extern \"C\" fn "];

/// The files whose boundaries need no `infallible`, and the reason.
#[rustfmt::skip]
const REVIEWED: &[(&str, &str)] = &[
    ("server/operations/backup/src/tasks.rs", "outside any operation"),
    ("server/operations/backup/src/tasks/seeder.rs", "outside any operation"),
    ("server/operations/tiering/src/membership.rs", "outside any operation"),
    ("server/query/language/src/limits/abort.rs", "catches aborts"),
    ("server/query/language/src/limits/background_job.rs", "encloses `catch_abort`"),
    ("server/query/pcre/src/allocation.rs", "returns null instead of unwinding"),
    ("server/query/pcre/src/lib.rs", "resumes aborts"),
    ("server/runtime/tasks/src/essential.rs", "outside any operation"),
    ("server/runtime/tasks/src/loops.rs", "outside any operation"),
    ("server/search/service/src/service/jobs.rs", "outside any operation"),
    ("storage/geometry/src/lib.rs", "resumes aborts"),
];

fn has_unprotected_boundary(source: &str) -> bool {
    let production = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let count = |text: &str| production.matches(text).count();
    let boundaries: usize = BOUNDARIES.iter().map(|boundary| count(boundary)).sum();
    boundaries > count("infallible(")
}

#[test]
fn aborts_reach_no_callback_or_panic_handler() {
    let mut found = Vec::new();
    for (path, source) in files("rs") {
        let is_checked = CHECKED_PATHS.iter().any(|prefix| path.starts_with(prefix));
        if is_checked && !path.contains("tests") && has_unprotected_boundary(&source) {
            found.push(path);
        }
    }

    found.sort();
    let reviewed = Vec::from_iter(REVIEWED.iter().map(|(path, _)| *path));
    assert_eq!(found, reviewed, "use quire_allocator::infallible, or update REVIEWED");
}
