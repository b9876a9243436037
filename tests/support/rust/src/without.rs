//! Reports tests that are skipped because the machine lacks a prerequisite.
//!
//! In CI a skipped test fails, unless the `QUIRE_WITHOUT` environment variable names the
//! prerequisite. Test scripts use `tests/without` for the same purpose.

use std::fmt::Display;
use std::io::Write;

/// Reports that a test is skipped for lack of `what`, a single word.
///
/// # Panics
///
/// Panics in CI unless `QUIRE_WITHOUT` lists `what`.
pub fn not_tested_without(what: &str, why: impl Display) {
    let absent = std::env::var("QUIRE_WITHOUT").unwrap_or_default();
    let is_known = absent.split_whitespace().any(|known| known == what);
    let in_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    assert!(
        !in_ci || is_known,
        "NOT TESTED without {what}: {why}; in CI, install it or list it in QUIRE_WITHOUT"
    );
    // Write to stderr directly, to bypass the test harness's output capture.
    let _ = writeln!(std::io::stderr().lock(), "NOT TESTED without {what}: {why}");
}
