//! The `ctx` field of log lines, such as `conn12` or `listener`.
//!
//! A task keeps its name across threads; other code uses the thread's name.

use std::future::Future;
use std::sync::Arc;

tokio::task_local! {
    static CONTEXT: Arc<str>;
}

/// Runs a task with `name` as its log context.
pub fn in_context<F: Future>(name: Arc<str>, task: F) -> impl Future<Output = F::Output> + use<F> {
    CONTEXT.scope(name, task)
}

/// Calls `write` with the name of the current task or thread.
pub(crate) fn with_current<T>(write: impl FnOnce(&str) -> T) -> T {
    match CONTEXT.try_with(Arc::clone) {
        Ok(name) => write(&name),
        Err(_) => write(std::thread::current().name().unwrap_or("-")),
    }
}
