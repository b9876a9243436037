//! Callbacks for work that the server interrupts through the checkpoint hook, which may block or unwind.

use quire_bson::call_checkpoint_hook;
use std::ops::ControlFlow;

/// The `pass` callback of a scan.
pub(crate) fn checkpoint_while_skipping(_: &[u8]) -> ControlFlow<()> {
    call_checkpoint_hook();
    ControlFlow::Continue(())
}

/// The `may_continue` callback of key generation.
pub(crate) fn continue_after_checkpoint() -> bool {
    call_checkpoint_hook();
    true
}
