//! An injected clock, for expressions that read the current time during a query.

use std::fmt;
use std::sync::Arc;

/// Returns milliseconds since the Unix epoch. Supplied by the caller; the query language has no
/// other live clock.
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
