//! Finds the objects that a manifest needs, and those of them that are missing or corrupt.

use crate::manifest::{BackupDamage, LIST_LEVEL, Manifest, StoredChunk};
use crate::repository::{CHUNKS, LOG};
use crate::{BackupError, BackupResult, BackupSummary, Repository};
use std::collections::BTreeSet;

impl Repository {
    /// Returns the summary after checking that all objects exist, and rereading the damaged ones.
    pub fn checked_summary(&self) -> BackupResult<BackupSummary> {
        let (listed, manifest) = (self.list()?, self.manifest()?);
        let known = &manifest.damage.objects;
        let is_suspect = |object: &str| Ok(!listed.contains(object) || known.contains_key(object));
        let damage = Inventory::take(self, &manifest, is_suspect)?.damage;
        Ok(Manifest { damage, ..(*manifest).clone() }.summary())
    }
}

#[derive(Default)]
pub(crate) struct Inventory {
    pub(crate) damage: BackupDamage,
    pub(crate) objects: BTreeSet<String>,
    /// The directories for which `objects` is incomplete, because a list was unreadable.
    incomplete: BTreeSet<&'static str>,
}

impl Inventory {
    /// Reads all lists, and the other objects that `must_read` selects.
    pub(crate) fn take(
        repository: &Repository,
        manifest: &Manifest,
        mut must_read: impl FnMut(&str) -> BackupResult<bool>,
    ) -> BackupResult<Inventory> {
        let mut found = Inventory::default();
        let mut is_intact = |found: &mut Inventory, object: &str| -> BackupResult<bool> {
            if found.objects.insert(object.to_owned()) && must_read(object)? {
                found.record(object, repository.read(object))?;
            }
            Ok(!found.damage.objects.contains_key(object))
        };
        for timeline in &manifest.timelines {
            for base in &timeline.bases {
                let chunks = repository.read_list::<StoredChunk>(&base.object);
                let chunks = found.record(&base.object, chunks)?;
                found.incomplete.extend(chunks.is_none().then_some(CHUNKS));
                let mut intact = chunks.is_some();
                for chunk in chunks.iter().flatten() {
                    intact &= is_intact(&mut found, &chunk.object)?;
                }
                found.damage.bases.extend((!intact).then(|| base.object.clone()));
            }
            repository.leaf_segments(&timeline.segments, &mut |segment| {
                if segment.last <= timeline.start {
                    return Ok(false);
                }
                let (object, is_list) = (&segment.object, segment.level >= LIST_LEVEL);
                let intact = match is_list {
                    true => found.record(object, repository.read(object))?.is_some(),
                    false => is_intact(&mut found, object)?,
                };
                if !intact {
                    found.incomplete.extend(is_list.then_some(LOG));
                    found.damage.segments.push((timeline.id, segment.clone()));
                }
                Ok(intact && is_list)
            })?;
        }
        Ok(found)
    }

    /// Records the outcome of reading an object. Returns `None` if the object is damaged.
    fn record<T>(&mut self, object: &str, read: BackupResult<T>) -> BackupResult<Option<T>> {
        self.objects.insert(object.to_owned());
        let Err(BackupError::Damaged { object, problem }) = read else { return read.map(Some) };
        self.damage.objects.insert(object, problem);
        Ok(None)
    }

    pub(crate) fn may_need(&self, object: &str) -> bool {
        self.objects.contains(object) || self.incomplete.iter().any(|it| object.starts_with(it))
    }
}
