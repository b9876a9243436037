//! Tests that the supervisor gets control during the work on one large value.

use super::*;
use crate::limits::abort::catch_abort;
use crate::limits::interruption::{
    Supervisor, advance_epoch, expects_long_step, supervised, yield_point,
};
use quire_allocator::MemoryAccount;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Fails before a long step, and after more checkpoints than parsing and evaluating a few operands need.
#[derive(Default)]
struct CheckpointLimit(AtomicUsize);

impl Supervisor for CheckpointLimit {
    fn on_start(&self) -> Result<()> {
        self.on_tick()
    }

    fn on_tick(&self) -> Result<()> {
        advance_epoch();
        match self.0.fetch_add(1, Ordering::Relaxed) < 100 && !expects_long_step() {
            true => Ok(()),
            false => Err(CommandError::internal("interrupted")),
        }
    }

    fn on_end(&self) {}
}

#[test]
fn loop_that_cannot_fail_stops_when_interrupted() {
    let supervisor: Arc<dyn Supervisor> = Arc::new(CheckpointLimit::default());
    let operation = || catch_abort(|| (0..1000).for_each(|_| yield_point()));

    let outcome = MemoryAccount::default().enter(|| supervised(&mut Some(supervisor), operation));
    assert!(outcome.is_err());
}

#[test]
fn lookups_in_a_wide_document_are_interruptible() {
    let look_up_in = |width: usize| {
        let fields: Document = (0..width).map(|number| (number.to_string(), Bson::Null)).collect();
        let document = quire_bson::DocBuf::from(&fields);
        let supervisor: Arc<dyn Supervisor> = Arc::new(CheckpointLimit::default());
        let lookups = || (0..1000).all(|_| document.as_raw().get("absent").is_none());
        MemoryAccount::default()
            .enter(|| supervised(&mut Some(supervisor), || catch_abort(lookups)))
    };

    assert!(look_up_in(100).unwrap());
    assert!(look_up_in(1000).is_err());
}

#[test]
fn work_on_a_large_array_is_interruptible() {
    let expressions = [
        doc! { "$range": [0, "$length"] },
        doc! { "$concatArrays": ["$list", "$list"] },
        doc! { "$reverseArray": "$list" },
        doc! { "$maxN": { "input": "$list", "n": 2 } },
        doc! { "$median": { "input": "$list", "method": "approximate" } },
        doc! { "$sortArray": { "input": "$list", "sortBy": 1 } },
    ];

    for expression in expressions {
        let evaluate_with = |length: i32| {
            let document = doc! { "length": length, "list": Vec::from_iter(0..length) };
            let supervisor: Arc<dyn Supervisor> = Arc::new(CheckpointLimit::default());
            let operation = || catch_abort(|| evaluate(expression.clone(), document))?;
            MemoryAccount::default().enter(|| supervised(&mut Some(supervisor), operation))
        };
        assert!(evaluate_with(10).is_ok(), "{expression}");
        assert!(evaluate_with(100_000).is_err(), "{expression}");
    }
}
