//! Determines whether a store may evict data to object storage (design record 0023).

use crate::engine_keys::space;
use quire_engine::{Engine, EngineError};
use quire_keys::{Key, KeySpace};

/// Whether the entries that a store has yet to apply could need data outside [`crate::RESIDENT_SPACES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvictionSafety {
    /// [`crate::Effect::RequireSelfContainedEntries`] has not been applied.
    Unsafe,
    /// It has been applied, but a crash would make the store apply earlier entries again.
    SafeAfterFlush,
    Safe,
}

impl EvictionSafety {
    pub fn of(engine: &dyn Engine) -> Result<EvictionSafety, EngineError> {
        let meta = space(KeySpace::Meta);
        let key = Key::SelfContainedEntries.encode();

        if engine.get_durable(meta, &key)?.is_some() {
            Ok(EvictionSafety::Safe)
        } else if engine.get(meta, &key)?.is_some() {
            Ok(EvictionSafety::SafeAfterFlush)
        } else {
            Ok(EvictionSafety::Unsafe)
        }
    }
}
