//! An injected clock, for expressions that read the current time during a query.

use std::fmt;
use std::sync::Arc;

/// A clock that returns milliseconds since the Unix epoch. It is supplied by the caller, and is the
/// query language's only source of the current time.
#[derive(Clone)]
pub struct TickingClock(Arc<dyn Fn() -> i64 + Send + Sync>);

impl TickingClock {
    pub fn new(now_millis: impl Fn() -> i64 + Send + Sync + 'static) -> TickingClock {
        TickingClock(Arc::new(now_millis))
    }

    pub(crate) fn now_millis(&self) -> i64 {
        (self.0)()
    }
}

impl fmt::Debug for TickingClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TickingClock")
    }
}
