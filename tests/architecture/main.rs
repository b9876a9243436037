//! Checks of the house itself: who imports whom, crates and modules, where heavy dependencies live, how
//! files look, and that what is documented is what is there.
//!
//! Reads the sources and `cargo metadata`; builds nothing but itself.

mod cycles;
mod defaults;
mod documents;
mod imports;
mod modules;
mod names;
mod sources;
mod storage_access;

use std::path::{Path, PathBuf};

/// The root of the repository. Asked of cargo when the tests run: what was compiled may be another
/// checkout's with the same target directory.
fn root() -> PathBuf {
    let manifest = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    Path::new(&manifest).parent().expect("tests/ lies in the repository").to_path_buf()
}
