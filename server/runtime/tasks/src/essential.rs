//! The panic policy of the loops without which a member cannot serve, such as its listeners.
//!
//! They own state that a restart of the loop would lose. Aborting the process makes the replica set fail
//! over, whereas a primary without its listener would stay primary.

use futures_util::FutureExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::abort;

/// Runs a loop, and aborts the process if it panics. The loop must not process clients' input.
pub async fn run_essential(work: impl Future<Output = ()>) {
    if AssertUnwindSafe(work).catch_unwind().await.is_err() {
        abort();
    }
}

/// Like [`run_essential`], for a loop on its own thread.
pub fn run_essential_blocking(work: impl FnOnce()) {
    if catch_unwind(AssertUnwindSafe(work)).is_err() {
        abort();
    }
}

#[cfg(test)]
mod tests {
    use super::{run_essential, run_essential_blocking};
    use crate::block_until;
    use std::env;
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    const SIGABRT: i32 = 6;

    #[test]
    fn panic_aborts_the_process() {
        match env::var("PANICKING_LOOP").as_deref() {
            Ok("task") => _ = block_until(run_essential(async { panic!("planted") }), None),
            Ok(_) => run_essential_blocking(|| panic!("planted")),
            Err(_) => {
                for kind in ["task", "thread"] {
                    let mut child = Command::new(env::current_exe().unwrap());
                    child.arg("panic_aborts_the_process").env("PANICKING_LOOP", kind);
                    child.current_dir(env::temp_dir());
                    assert_eq!(child.output().unwrap().status.signal(), Some(SIGABRT), "{kind}");
                }
            }
        }
    }
}
