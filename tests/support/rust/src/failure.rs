//! Error type of the benchmark and fault injection harnesses.
//!
//! It means that the harness itself failed. Server defects are reported as findings instead.

use std::fmt;

pub type TestResult<T> = std::result::Result<T, TestFailure>;

#[derive(Debug)]
pub struct TestFailure(String);

impl TestFailure {
    pub fn new(text: impl Into<String>) -> TestFailure {
        TestFailure(text.into())
    }

    /// Returns an adapter that prefixes an error with the operation that failed.
    pub fn during<E: fmt::Display>(what: impl fmt::Display) -> impl FnOnce(E) -> TestFailure {
        move |error| TestFailure(format!("{what}: {error}"))
    }
}

impl fmt::Display for TestFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<std::io::Error> for TestFailure {
    fn from(error: std::io::Error) -> TestFailure {
        TestFailure(error.to_string())
    }
}
