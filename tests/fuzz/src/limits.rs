//! Request context for fuzz targets: constants, a memory limit and a step limit.

use crate::inputs::Choices;
use quire_bson::{Bson, Timestamp, doc};
use quire_errors::{Code, CommandError, Result};
use quire_memory::MemoryBudget;
use quire_query::interruption::{Supervisor, advance_epoch, supervised};
use quire_query::{Constants, RandomStream, ValueOrder, Vocabulary, Workspace, collation};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};

/// Step limit, far above what any terminating input needs.
const STEPS_MAX: u32 = 200_000;

const BYTES_MAX: usize = 64 << 20;

static CASELESS: LazyLock<ValueOrder> = LazyLock::new(|| {
    let spec = doc! { "locale": "en", "strength": 2 };
    let found = collation(quire_bson::DocBuf::from(&spec).as_raw());
    ValueOrder::new(found.expect("a collation"))
});

pub(crate) fn constants(choices: &mut Choices<'_>) -> Arc<Constants> {
    Arc::new(Constants {
        now_millis: 1_709_208_000_500,
        cluster_time: Some((1_709_208_000, 1)),
        variables: [("v", Some(Bson::Timestamp(Timestamp { time: 1, increment: 2 })))].into(),
        random: RandomStream::new(7),
        order: if choices.one_in(4) { CASELESS.clone() } else { ValueOrder::BYTES },
        vocabulary: if choices.one_in(2) { Vocabulary::V9_0 } else { Vocabulary::V8_0 },
        workspace: Workspace {
            memory: Arc::new(MemoryBudget::new(BYTES_MAX)),
            ..Workspace::default()
        },
        ..Constants::default()
    })
}

struct StepLimit {
    left: AtomicU32,
}

impl StepLimit {
    fn step(&self) -> Result<()> {
        // Simulate a timer tick, so that the next interruption check counts as a step.
        advance_epoch();
        let left =
            self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        let too_long = || CommandError::new(Code::MaxTimeMSExpired, "step limit exceeded");
        left.map(|_| ()).map_err(|_| too_long())
    }
}

impl Supervisor for StepLimit {
    fn on_start(&self) -> Result<()> {
        self.step()
    }

    fn on_tick(&self) -> Result<()> {
        self.step()
    }

    fn on_end(&self) {}
}

/// Runs `compute` under a step limit. One run in eight is interrupted early, at an arbitrary
/// interruption check.
pub(crate) fn limited<T>(choices: &mut Choices<'_>, compute: impl FnOnce() -> T) -> T {
    let left = if choices.one_in(8) { choices.byte().into() } else { STEPS_MAX };
    let mut supervisor: Option<Arc<dyn Supervisor>> =
        Some(Arc::new(StepLimit { left: left.into() }));
    supervised(&mut supervisor, compute)
}
