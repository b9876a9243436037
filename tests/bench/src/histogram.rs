//! A log-linear latency histogram with a precision of 1.6 %.
//!
//! It has 64 buckets per power of two, so recording is cheap and memory use is constant.

use std::time::Duration;

const SUB_BITS: u32 = 6;
const SUB_BUCKETS: usize = 1 << SUB_BITS;
/// Enough buckets for any `u64` number of nanoseconds.
const BUCKETS: usize = (64 - SUB_BITS as usize + 1) * SUB_BUCKETS;

#[derive(Clone, Debug)]
pub(crate) struct Histogram {
    counts: Vec<u64>,
    total: u64,
}

impl Histogram {
    pub(crate) fn new() -> Histogram {
        Histogram { counts: vec![0; BUCKETS], total: 0 }
    }

    pub(crate) fn record(&mut self, duration: Duration) {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        if let Some(count) = self.counts.get_mut(bucket(nanos)) {
            *count += 1;
            self.total += 1;
        }
    }

    pub(crate) fn add(&mut self, other: &Histogram) {
        for (own, others) in self.counts.iter_mut().zip(&other.counts) {
            *own += others;
        }
        self.total += other.total;
    }

    pub(crate) fn total(&self) -> u64 {
        self.total
    }

    /// Returns the latency at the given quantile, which must be between 0 and 1.
    pub(crate) fn quantile(&self, share: f64) -> Duration {
        let wanted = ((self.total as f64 * share).ceil() as u64).max(1);
        let mut passed = 0;
        for (index, count) in self.counts.iter().enumerate() {
            passed += count;
            if passed >= wanted {
                return Duration::from_nanos(upper_end(index));
            }
        }
        Duration::ZERO
    }
}

fn bucket(nanos: u64) -> usize {
    let magnitude = nanos.checked_ilog2().unwrap_or(0);
    let shift = magnitude.saturating_sub(SUB_BITS);
    // Values with the same seven most significant bits share a bucket.
    let within = usize::try_from(nanos >> shift).unwrap_or(0);
    shift as usize * SUB_BUCKETS + within
}

fn upper_end(index: usize) -> u64 {
    let shift = (index / SUB_BUCKETS).saturating_sub(1);
    let within = index - shift * SUB_BUCKETS;
    let next = (within as u64 + 1).saturating_mul(1 << shift);
    next.saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_error_is_within_bound() {
        let mut value = 1u64;
        while value < 1 << 60 {
            let end = upper_end(bucket(value));
            assert!(end >= value, "{value} ends at {end}");
            assert!((end - value) as f64 <= value as f64 / 64.0, "{value} ends at {end}");
            assert!(bucket(end) == bucket(value) && bucket(end + 1) > bucket(value), "{value}");
            value += value / 7 + 1;
        }
    }

    #[test]
    fn quantiles_use_nearest_rank() {
        let mut histogram = Histogram::new();
        (1..=50).for_each(|n| histogram.record(Duration::from_nanos(n)));
        assert_eq!(histogram.quantile(0.5), Duration::from_nanos(25));
        assert_eq!(histogram.quantile(0.99), Duration::from_nanos(50));
        assert_eq!(histogram.quantile(0.0), Duration::from_nanos(1));
    }

    #[test]
    fn histograms_merge_and_empty_returns_zero() {
        let mut sum = Histogram::new();
        assert_eq!(sum.quantile(0.5), Duration::ZERO);
        let mut other = Histogram::new();
        other.record(Duration::from_nanos(3));
        sum.add(&other);
        sum.add(&other);
        assert_eq!((sum.total(), sum.quantile(1.0)), (2, Duration::from_nanos(3)));
    }
}
