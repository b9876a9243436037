//! Walks the manifest to find all objects that the backup needs, and detects missing or corrupt
//! ones.

use crate::manifest::{BackupDamage, BaseBackup, DamagedSegment, Manifest, StoredChunk, Timeline};
use crate::repository::{CHUNKS, LOG};
use crate::{BackupError, BackupResult, BackupSummary, Repository};
use std::collections::BTreeSet;

impl Repository {
    /// Returns a summary of the backup with up-to-date information on damage. Checks that all
    /// objects exist, and rereads those that are recorded as damaged, in case they were repaired.
    pub fn checked_summary(&self) -> BackupResult<BackupSummary> {
        let listed = self.list()?;
        let mut manifest = Manifest::clone(&*self.manifest()?);

        let is_suspect =
            |object: &str| Ok(!listed.contains(object) || manifest.damage.includes(object));
        let inventory = Inventory::take(self, &manifest, is_suspect)?;

        manifest.damage = inventory.damage;
        Ok(manifest.summary())
    }
}

/// The objects that are reachable from a manifest, and the damage that was found among them.
#[derive(Default)]
pub(crate) struct Inventory {
    pub damage: BackupDamage,
    pub objects: BTreeSet<String>,
    /// The directories in which not all reachable objects are known, because a list of chunks or of
    /// log segments was unreadable. Garbage collection must not delete anything in them.
    incomplete_directories: BTreeSet<&'static str>,
}

impl Inventory {
    /// Finds all objects that are reachable from `manifest`.
    ///
    /// Objects that list other objects are always downloaded and verified. For each data object,
    /// `must_verify` is called once to decide whether to verify it or to assume that it is intact.
    pub fn take(
        repository: &Repository,
        manifest: &Manifest,
        must_verify: impl FnMut(&str) -> BackupResult<bool>,
    ) -> BackupResult<Inventory> {
        let mut walk = ManifestWalk { repository, must_verify, inventory: Inventory::default() };
        for timeline in &manifest.timelines {
            for base in &timeline.bases {
                walk.visit_base(base)?;
            }
            walk.visit_log(timeline)?;
        }
        Ok(walk.inventory)
    }

    /// Returns whether garbage collection must keep `object`: the backup references it, or a
    /// damaged list of objects makes that impossible to rule out.
    pub fn may_need(&self, object: &str) -> bool {
        self.objects.contains(object)
            || self.incomplete_directories.iter().any(|directory| object.starts_with(directory))
    }

    /// Records the outcome of reading an object. Returns its content, or `None` if it is damaged.
    fn record<T>(&mut self, object: &str, outcome: BackupResult<T>) -> BackupResult<Option<T>> {
        self.objects.insert(object.to_owned());
        match outcome {
            Ok(content) => Ok(Some(content)),
            Err(BackupError::Damaged { object, problem }) => {
                self.damage.objects.insert(object, problem);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// A traversal of all objects that a manifest references, which builds an [`Inventory`].
struct ManifestWalk<'a, F> {
    repository: &'a Repository,
    must_verify: F,
    inventory: Inventory,
}

impl<F: FnMut(&str) -> BackupResult<bool>> ManifestWalk<'_, F> {
    fn visit_base(&mut self, base: &BaseBackup) -> BackupResult<()> {
        let outcome = self.repository.read_list::<StoredChunk>(&base.object);
        let Some(chunks) = self.inventory.record(&base.object, outcome)? else {
            self.inventory.incomplete_directories.insert(CHUNKS);
            self.inventory.damage.bases.insert(base.object.clone());
            return Ok(());
        };

        for chunk in &chunks {
            let is_intact = self.visit_data_object(&chunk.object)?;
            if !is_intact {
                self.inventory.damage.bases.insert(base.object.clone());
            }
        }
        Ok(())
    }

    fn visit_log(&mut self, timeline: &Timeline) -> BackupResult<()> {
        self.repository.leaf_segments(&timeline.segments, &mut |segment| {
            // Skip log segments that are past the retention period. The immutable object that lists
            // them can outlive them.
            if segment.last <= timeline.start {
                return Ok(false);
            }

            let is_intact = if segment.is_list() {
                self.visit_segment_list(&segment.object)?
            } else {
                self.visit_data_object(&segment.object)?
            };
            if !is_intact {
                let damaged = DamagedSegment { timeline: timeline.id, segment: segment.clone() };
                self.inventory.damage.segments.push(damaged);
            }

            let visits_children = is_intact && segment.is_list();
            Ok(visits_children)
        })?;
        Ok(())
    }

    /// Verifies an object that lists log segments, and returns whether it is intact.
    fn visit_segment_list(&mut self, object: &str) -> BackupResult<bool> {
        let content = self.inventory.record(object, self.repository.read(object))?;
        if content.is_none() {
            self.inventory.incomplete_directories.insert(LOG);
        }
        Ok(content.is_some())
    }

    /// Adds a chunk or a log segment to the inventory. Returns false if it was found to be damaged.
    fn visit_data_object(&mut self, object: &str) -> BackupResult<bool> {
        // Base backups share chunks, so verify an object only when it is first encountered.
        let is_new = self.inventory.objects.insert(object.to_owned());
        if is_new && (self.must_verify)(object)? {
            self.inventory.record(object, self.repository.read(object))?;
        }
        Ok(!self.inventory.damage.includes(object))
    }
}
