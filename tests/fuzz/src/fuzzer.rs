//! libFuzzer entry point. `QUIRE_FUZZ_TARGET` selects the target.
#![no_main]

use quire_fuzz::{FuzzTarget, target};
use std::sync::LazyLock;

static TARGET: LazyLock<FuzzTarget> = LazyLock::new(|| {
    let name = std::env::var("QUIRE_FUZZ_TARGET").unwrap_or_default();
    target(&name).unwrap_or_else(|| panic!("QUIRE_FUZZ_TARGET: unknown fuzz target '{name}'"))
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| TARGET(input));
