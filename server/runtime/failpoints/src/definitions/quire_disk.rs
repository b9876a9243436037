//! The `quireDisk` fail point: makes this node's disk slow or fail. Specific to Quire.
//!
//!
//! | field of `data` | meaning |
//! |---|---|
//! | `target` | `log`: the replicated log; `data`: the store that entries are applied to; `reads`: that store's cache misses |
//! | `action` | `delay`: each operation takes `delayMS` longer; `fail`: I/O error; `full`: disk full, so writers wait for space; `hang`: reads wait until the fail point is disabled |
//! | `nth` | affect only every n-th operation since the fail point was set |
//!
//! Each affected operation counts as one hit. A failed log stays failed until restart; other
//! faults end when the fail point is disabled.

use crate::fields::PointFields;
use crate::point::FailPointData;
use quire_errors::{CommandError, Result};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub const NAME: &str = "quireDisk";

#[derive(Debug)]
pub struct Disk {
    pub fault: DiskFault,
    target: DiskTarget,
    nth: u64,
    operations: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskTarget {
    Log,
    Data,
    Reads,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    Delay(Duration),
    Hang,
    Fail,
    Full,
}

const TARGETS: &[(&str, DiskTarget)] =
    &[("log", DiskTarget::Log), ("data", DiskTarget::Data), ("reads", DiskTarget::Reads)];

#[derive(Clone, Copy)]
enum Action {
    Delay,
    Hang,
    Fail,
    Full,
}

const ACTIONS: &[(&str, Action)] = &[
    ("delay", Action::Delay),
    ("hang", Action::Hang),
    ("fail", Action::Fail),
    ("full", Action::Full),
];

impl FailPointData for Disk {
    fn read(fields: &mut PointFields<'_>) -> Result<Disk> {
        let delay = fields.millis("delayMS")?;
        let fault = match (fields.required_choice("action", ACTIONS)?, delay) {
            (Action::Hang, None) => DiskFault::Hang,
            (Action::Fail, None) => DiskFault::Fail,
            (Action::Full, None) => DiskFault::Full,
            (Action::Delay, Some(delay)) => DiskFault::Delay(delay),
            (Action::Delay, None) | (_, Some(_)) => {
                return Err(CommandError::bad_value(
                    "'delayMS' is required for the action 'delay' and not allowed for other \
                     actions",
                ));
            }
        };
        let nth = match fields.integer("nth")?.map(u64::try_from) {
            None => 1,
            Some(Ok(nth)) if nth > 0 => nth,
            Some(_) => return Err(CommandError::bad_value("'nth' must be positive")),
        };
        let target = fields.required_choice("target", TARGETS)?;
        let is_supported = match fault {
            DiskFault::Delay(_) => true,
            DiskFault::Hang => target == DiskTarget::Reads,
            DiskFault::Fail | DiskFault::Full => target != DiskTarget::Reads,
        };
        if !is_supported {
            return Err(CommandError::bad_value(
                "the target 'reads' supports the actions 'delay' and 'hang'; other targets support \
                 'delay', 'fail' and 'full'",
            ));
        }
        Ok(Disk { fault, target, nth, operations: AtomicU64::new(0) })
    }
}

impl Disk {
    pub fn affects(&self, target: DiskTarget) -> bool {
        if self.target != target {
            return false;
        }
        let before = self.operations.fetch_add(1, Ordering::Relaxed);
        before.wrapping_add(1).is_multiple_of(self.nth)
    }
}

#[cfg(test)]
mod tests {
    use super::{Disk, DiskTarget};
    use crate::fields::PointFields;
    use crate::point::FailPointData;
    use quire_bson::{DocBuf, Document, doc};

    fn read(data: Document) -> Option<Disk> {
        let data = DocBuf::from(&data);
        Disk::read(&mut PointFields::new(data.as_raw())).ok()
    }

    #[test]
    fn fault_affects_every_nth_write_of_target() {
        let disk = read(doc! { "target": "data", "action": "full", "nth": 3 }).unwrap();
        assert!(!disk.affects(DiskTarget::Log));
        let affected = [(); 7].map(|()| disk.affects(DiskTarget::Data));
        assert_eq!(affected, [false, false, true, false, false, true, false]);
        let always = read(doc! { "target": "log", "action": "delay", "delayMS": 1 }).unwrap();
        assert!([(); 3].iter().all(|()| always.affects(DiskTarget::Log)));
    }

    #[test]
    fn incomplete_data_is_rejected() {
        for data in [
            doc! { "target": "log" },
            doc! { "action": "fail" },
            doc! { "target": "log", "action": "delay" },
            doc! { "target": "log", "action": "fail", "delayMS": 1 },
            doc! { "target": "log", "action": "fail", "nth": 0 },
            doc! { "target": "reads", "action": "fail" },
            doc! { "target": "log", "action": "hang" },
            doc! { "target": "tape", "action": "fail" },
        ] {
            assert!(read(data.clone()).is_none(), "{data}");
        }
    }
}
