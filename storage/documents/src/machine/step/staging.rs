//! Applies whole log entries, staging the parts of a multi-entry transaction until it commits.

use super::{Step, mismatch};
use crate::effect::Effects;
use crate::engine_keys::space;
use crate::staged::StagedEntries;
use quire_engine::EngineError;
use quire_keys::{Key, KeySpace};
use quire_log::Entry;

impl Step<'_> {
    /// Applies a log entry. A non-final part of a multi-entry transaction is only stored until the
    /// commit.
    pub(in crate::machine) fn apply_entry(
        &mut self,
        entry: &Entry,
        content: &Effects,
        staged: &mut Option<StagedEntries>,
    ) -> Result<(), EngineError> {
        self.logged_version = None;
        let waiting = staged.take();
        if let Some(part) = content.part() {
            *staged = self.stage(entry, part.effects_before == 0, waiting)?;
            return Ok(());
        }
        let parts = content.published_parts();
        let whole = waiting.filter(|waiting| {
            parts.is_some_and(|parts| waiting.directly_precede(entry.index, parts))
        });
        if let Some(whole) = whole {
            self.publish(whole)?;
        }
        // Any staged multi-entry transaction has now committed or aborted.
        self.drop_staged(waiting);
        if parts.is_some() && whole.is_none() {
            return Err(mismatch(
                "the earlier log entries of a committed multi-entry transaction are missing from \
                 storage",
            ));
        }
        content.effects.iter().try_for_each(|effect| self.apply(effect))
    }

    /// Stores a log entry as the next part of a transaction that spans several entries, until the
    /// transaction commits.
    fn stage(
        &mut self,
        entry: &Entry,
        is_first: bool,
        waiting: Option<StagedEntries>,
    ) -> Result<Option<StagedEntries>, EngineError> {
        if is_first {
            self.drop_staged(waiting);
        } else if waiting.is_none() {
            return Err(mismatch(
                "a log entry continues a multi-entry transaction whose first part is missing",
            ));
        }
        let key = Key::StagedEntry { index: entry.index.0 }.encode();
        self.batch.put(space(KeySpace::Meta), &key, &entry.payload);
        Ok(Some(StagedEntries::followed_by(waiting.filter(|_| !is_first), entry)))
    }

    /// Commits a multi-entry transaction by applying its stored parts in order. The parts must
    /// already have been written to the engine.
    fn publish(&mut self, whole: StagedEntries) -> Result<(), EngineError> {
        for key in whole.keys() {
            let corrupt = |why: String| {
                EngineError::Corruption(format!(
                    "cannot commit a transaction that spans several log entries: its stored part \
                     {key:02x?} is corrupt: {why}"
                ))
            };
            let payload = self.below.get(space(KeySpace::Meta), &key)?;
            let payload = payload.ok_or_else(|| corrupt("the part was not found".to_owned()))?;
            let content =
                Effects::decode(&payload.into()).map_err(|why| corrupt(why.to_string()))?;
            content.effects.iter().try_for_each(|effect| self.apply(effect))?;
        }
        Ok(())
    }

    fn drop_staged(&mut self, waiting: Option<StagedEntries>) {
        for key in waiting.iter().flat_map(StagedEntries::keys) {
            self.batch.delete(space(KeySpace::Meta), &key);
        }
    }
}
