//! The clock, for who asks what time it is while a query runs.

use std::fmt;
use std::sync::Arc;

/// Tells the milliseconds since the epoch. Whoever runs the query brings it; nothing else of the query
/// language sees time pass.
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
