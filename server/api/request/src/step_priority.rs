//! Whether the current step of a connection has overtaken its tenant's other requests.
//!
//! A step has *priority* if it was woken in a queue that tenants share, or if the memory limit has cancelled its
//! operation. That lets it release what other tenants are waiting for. Thousands of such steps can be woken together,
//! so work that benefits no other tenant, such as audit events and profiler filters, waits for an ordinary step.

use crate::client::Client;
use quire_execution::wait::yield_now;
use std::cell::Cell;

thread_local! {
    static HAS_PRIORITY: Cell<bool> = const { Cell::new(false) };
}

/// Restores the priority of the enclosing code on drop, also if a step panics.
struct RestorePriority(bool);

impl Drop for RestorePriority {
    fn drop(&mut self) {
        HAS_PRIORITY.set(self.0);
    }
}

/// Runs one step of a connection.
pub fn run_step<T>(has_priority: bool, step: impl FnOnce() -> T) -> T {
    let _restore = RestorePriority(HAS_PRIORITY.replace(has_priority));
    step()
}

pub fn step_has_priority() -> bool {
    HAS_PRIORITY.get()
}

/// Waits for a step without priority. It stays pending if it is polled again within the same step.
pub async fn ordinary_step(client: &Client) {
    while step_has_priority() {
        // A cancellation can mark the client just after its operation has ended. No step would then be ordinary.
        client.note_cancelled_operation(false);
        yield_now().await;
    }
}
