//! Statistics on pipeline stages that spill to disk.

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpillingStage {
    Sort,
    Group,
    Lookup,
}

/// Cumulative spill statistics for one kind of stage since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpillCounts {
    pub spills: u64,
    pub records: u64,
    pub bytes: u64,
}

#[derive(Debug, Default)]
pub struct SpillCounters([[AtomicU64; 3]; 3]);

impl SpillCounters {
    pub fn add(&self, stage: SpillingStage, records: u64, bytes: u64) {
        let counters = self.0.get(stage as usize).into_iter().flatten();
        for (counter, more) in counters.zip([1, records, bytes]) {
            counter.fetch_add(more, Ordering::Relaxed);
        }
    }

    pub fn of(&self, stage: SpillingStage) -> SpillCounts {
        let Some([spills, records, bytes]) = self.0.get(stage as usize) else {
            return SpillCounts::default();
        };
        let [spills, records, bytes] =
            [spills, records, bytes].map(|counter| counter.load(Ordering::Relaxed));
        SpillCounts { spills, records, bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::{SpillCounters, SpillCounts, SpillingStage};

    #[test]
    fn spills_are_counted_per_stage_kind() {
        let counters = SpillCounters::default();
        counters.add(SpillingStage::Group, 10, 1000);
        counters.add(SpillingStage::Group, 1, 1);
        counters.add(SpillingStage::Lookup, 3, 5);
        for (stage, spills, records, bytes) in [
            (SpillingStage::Sort, 0, 0, 0),
            (SpillingStage::Group, 2, 11, 1001),
            (SpillingStage::Lookup, 1, 3, 5),
        ] {
            assert_eq!(counters.of(stage), SpillCounts { spills, records, bytes }, "{stage:?}");
        }
    }
}
