//! Rate-limits the logging of repeated failures.
//!
//! On a full disk, an operation is retried hundreds of times a second. Logging every attempt would
//! use up the remaining space.

#[derive(Debug, Default)]
pub(super) struct FailureCount {
    consecutive: u32,
}

impl FailureCount {
    /// Counts a failure. Returns the count if it is a power of two, and therefore should be logged.
    pub(super) fn failed(&mut self) -> Option<u32> {
        self.consecutive = self.consecutive.saturating_add(1);
        self.consecutive.is_power_of_two().then_some(self.consecutive)
    }

    pub(super) fn succeeded(&mut self) {
        self.consecutive = 0;
    }

    pub(super) fn is_failing(&self) -> bool {
        self.consecutive > 0
    }
}

#[cfg(test)]
mod tests {
    use super::FailureCount;

    #[test]
    fn repeated_failures_are_logged_logarithmically() {
        let mut failure = FailureCount::default();
        let logged: Vec<u32> = (0..10).filter_map(|_| failure.failed()).collect();
        assert_eq!(logged, [1, 2, 4, 8]);
        assert!((0..20_000_000).filter_map(|_| failure.failed()).count() <= 21);
        assert!(failure.is_failing());
        failure.succeeded();
        assert!(!failure.is_failing());
        assert_eq!(failure.failed(), Some(1));
    }
}
