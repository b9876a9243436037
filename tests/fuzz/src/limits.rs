//! What a request has around it: constants, a bound of memory, and somebody who stops it.

use crate::inputs::Choices;
use quire_bson::{Bson, Timestamp, doc};
use quire_errors::{Code, CommandError, Result};
use quire_memory::MemoryBudget;
use quire_query::interruption::{Supervisor, supervised, time_passes};
use quire_query::{Constants, RandomStream, ValueOrder, Vocabulary, Workspace, collation};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};

/// Far more than any input needs that is meant to come to an end.
const STEPS_MAX: u32 = 200_000;

const BYTES_MAX: usize = 64 << 20;

/// Strings of which case does not matter.
static CASELESS: LazyLock<ValueOrder> = LazyLock::new(|| {
    let spec = doc! { "locale": "en", "strength": 2 };
    let found = collation(quire_bson::DocBuf::from(&spec).as_raw());
    ValueOrder::new(found.expect("a collation"))
});

/// What is fixed for a whole request.
pub(crate) fn constants(choices: &mut Choices<'_>) -> Arc<Constants> {
    Arc::new(Constants {
        now_millis: 1_709_208_000_500,
        cluster_time: Some((1_709_208_000, 1)),
        variables: [("v", Some(Bson::Timestamp(Timestamp { time: 1, increment: 2 })))].into(),
        random: RandomStream::new(7),
        order: if choices.one_in(4) { CASELESS.clone() } else { ValueOrder::BYTES },
        vocabulary: if choices.one_in(2) { Vocabulary::Of9_0 } else { Vocabulary::Of8_0 },
        workspace: Workspace {
            memory: Arc::new(MemoryBudget::new(BYTES_MAX)),
            ..Workspace::default()
        },
        ..Constants::default()
    })
}

/// Ends a computation after so many of its checkpoints.
struct Steps {
    left: AtomicU32,
}

impl Steps {
    fn step(&self) -> Result<()> {
        // So that the next checkpoint asks as well.
        time_passes();
        let left = self
            .left
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        let too_long = || CommandError::new(Code::MaxTimeMSExpired, "it took too many steps");
        left.map(|_| ()).map_err(|_| too_long())
    }
}

impl Supervisor for Steps {
    fn begins(&self) -> Result<()> {
        self.step()
    }

    fn goes_on(&self) -> Result<()> {
        self.step()
    }

    fn ends(&self) {}
}

/// Computes as a request does it: stopped after so many steps. One in eight is stopped early, wherever it
/// may be then.
pub(crate) fn limited<T>(choices: &mut Choices<'_>, compute: impl FnOnce() -> T) -> T {
    let left = if choices.one_in(8) { choices.byte().into() } else { STEPS_MAX };
    let mut supervisor: Option<Arc<dyn Supervisor>> = Some(Arc::new(Steps { left: left.into() }));
    supervised(&mut supervisor, compute)
}
