//! Document diffs in MongoDB's oplog delta format (`$v: 2`): computing and applying them.
//!
//! | section | document diff | array diff (has `a: true`) |
//! |---|---|---|
//! | `d` | deleted fields | |
//! | `u` | updated fields | `u3`: new value of element 3 |
//! | `i` | fields inserted at the end | |
//! | `s` | `sname`: nested diff of a field | `s3`: nested diff of element 3 |
//! | `b` | new tail of a binary field (only applied; mongod writes it for time series) | |
//! | `l` | | new length |
//!
//! A value that an update operator replaced is recorded in full rather than as a nested diff.
//!
//! Applying a diff reproduces the new version byte for byte, unless a document has duplicate field
//! names. Callers that rely on this must verify the result.

mod differ;
mod patcher;
mod replaced_paths;
#[cfg(test)]
mod tests;

pub use differ::{between, by_operators};
pub use patcher::{UnknownSection, apply};
pub use replaced_paths::ReplacedPaths;
