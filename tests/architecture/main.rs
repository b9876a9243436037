//! Architecture tests: dependencies between crates and modules, heavy dependencies, source file
//! conventions, and documentation that must match the code.
//!
//! They read the sources and `cargo metadata`, and build nothing else.

mod cycles;
mod defaults;
mod documents;
mod imports;
mod modules;
mod names;
mod sources;
mod spawns;
mod storage_access;
mod unwinding;
mod wording;

use std::path::{Path, PathBuf};

/// Returns the repository root. It is read at run time, because the binary may have been built from
/// another checkout that shares the target directory.
fn root() -> PathBuf {
    let manifest = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    Path::new(&manifest).parent().expect("tests/ is inside the repository").to_path_buf()
}
