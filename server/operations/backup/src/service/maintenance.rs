//! Periodic maintenance of the backup: base backups, retention, integrity checks and garbage
//! collection. Only the writer of the backup runs it.
//!
//! Garbage collection must not delete an object that is uploaded but not yet committed. Its steps
//! are ordered to rule that out:
//!
//! 1. List the bucket. Objects that are uploaded later are not candidates for deletion.
//! 2. Wait for the current archiving round, and commit a new revision of the manifest. Any delayed
//!    commit now fails, so each listed log segment is either referenced or abandoned for good.
//! 3. Find all objects that are reachable from that revision, and check them for damage.
//! 4. Delete the other listed objects, except for those of a later writer, and for the chunks that
//!    the retry of a failed base backup will reuse.
//!
//! Base backups and merges of log segments hold the same lock, so they never overlap with this.

use super::base_backup::ChunkNames;
use super::{BackupService, DAY_MILLIS, epoch_of};
use crate::integrity::Inventory;
use crate::manifest::{FencingToken, Manifest};
use crate::{BackupError, BackupResult, RestorePoint};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The period in which scrubbing aims to verify every object's checksum once. Each integrity check
/// downloads a share of the objects, in rotation.
const SCRUB_PERIOD_MILLIS: i64 = 30 * DAY_MILLIS;

/// The minimum number of objects whose checksums each integrity check verifies.
const SCRUBBED_OBJECTS_MIN: usize = 4;

/// The minimum interval between integrity checks, per object in the backup. A check lists all
/// objects, so a larger backup is checked less often.
const CHECK_MILLIS_PER_OBJECT: i64 = 10;

/// The pause after failed maintenance, as a multiple of the time that the failed attempt took.
const BACKOFF_FACTOR: i64 = 10;

/// The state that maintenance keeps between rounds. It is reset when the fencing token changes.
#[derive(Default)]
pub(super) struct MaintenanceState {
    token: FencingToken,
    /// The chunks that an unfinished base backup has uploaded, which its retry can reuse.
    uncommitted_chunks: ChunkNames,
    /// The number of objects in the bucket at the last integrity check.
    object_count: i64,
    /// The period of Unix time in which maintenance pauses after a failure. Retrying at once would
    /// be expensive, because a base backup scans all data.
    backoff: Range<i64>,
}

impl BackupService {
    /// Runs the base backups, integrity checks and merges that are due, if this member is the
    /// writer of the backup. The outcome is reported through [`Self::status`].
    pub fn maintain(&self) {
        let mut state = self.maintenance.lock();

        let mut progress = self.progress.lock();
        let request = progress.take_accepted_request();
        let is_archiving_leader = progress.is_archiving_leader();
        drop(progress);

        // A base backup that a user has requested runs even during the backoff after a failure.
        let started = self.now();
        let is_scheduled = is_archiving_leader && !state.backoff.contains(&started);
        if request.is_none() && !is_scheduled {
            return;
        }

        let outcome = self.run_due_work(request.is_some(), &mut state);
        if outcome.is_err() {
            let now = self.now();
            let pause = (now - started).saturating_mul(BACKOFF_FACTOR);
            state.backoff = now..now + pause.min(self.options.check_millis);
        }
        self.record_maintenance(outcome, request);
    }

    /// Runs one round of maintenance. Returns the time of the new base backup, if it took one.
    fn run_due_work(
        &self,
        is_base_requested: bool,
        state: &mut MaintenanceState,
    ) -> BackupResult<Option<RestorePoint>> {
        let manifest = self
            .repository
            .cached_manifest()
            .filter(|manifest| self.is_writer(manifest))
            .ok_or(BackupError::NotWriter)?;

        // Forget the chunks that were uploaded under an earlier fencing token, because another
        // writer may have garbage collected them since.
        if state.token != manifest.writer.token {
            *state = MaintenanceState { token: manifest.writer.token, ..Default::default() };
        }

        let mut new_base = None;
        if is_base_requested || self.is_base_due(&manifest) {
            // Check for damage first, so that the base backup does not reuse a missing chunk.
            let checked = self.check_and_collect(state)?;
            let point = self.take_base(&checked, &mut state.uncommitted_chunks)?;
            new_base = Some(point);
        }

        if new_base.is_some() || self.is_check_due(&manifest, state.object_count) {
            self.check_and_collect(state)?;
        }

        self.merge_segments(state.token)?;
        Ok(new_base)
    }

    fn is_check_due(&self, manifest: &Manifest, object_count: i64) -> bool {
        let Some(checked_millis) = manifest.checked_millis else { return true };
        let interval = self.options.check_millis.max(object_count * CHECK_MILLIS_PER_OBJECT);
        self.now().abs_diff(checked_millis) >= interval.unsigned_abs()
    }

    /// Expires old backups, checks the remaining objects for damage, and deletes unreferenced
    /// objects. Returns the manifest with the results of the check.
    fn check_and_collect(&self, state: &mut MaintenanceState) -> BackupResult<Arc<Manifest>> {
        let listed = self.repository.list()?;
        let manifest = self.commit_expiry(state.token)?;

        // Download the objects that seem to be missing or damaged, and a rotating sample of the
        // rest.
        let sample = scrub_sample(&listed, &manifest.last_scrubbed, state.object_count);
        let inventory = Inventory::take(&self.repository, &manifest, |object| {
            self.check_running()?;
            let is_suspect = !listed.contains(object) || manifest.damage.includes(object);
            Ok(is_suspect || sample.contains(&object))
        })?;

        let checked = self.commit(state.token, |latest| {
            // If a full verification has finished meanwhile, keep its more thorough damage report.
            if latest.verification == manifest.verification {
                latest.damage = inventory.damage.clone();
            }
            latest.checked_millis = Some(self.now());
            latest.last_scrubbed = sample.last().copied().unwrap_or_default().to_owned();
            Ok(())
        })?;
        state.object_count = listed.len() as i64;

        // Stop tracking uncommitted chunks that have disappeared, or that were committed after all.
        state
            .uncommitted_chunks
            .retain(|_, object| listed.contains(object) && !inventory.objects.contains(object));

        self.repository.delete(&find_garbage(listed, &inventory, state))?;
        Ok(checked)
    }

    /// Removes expired base backups and log segments from the manifest.
    ///
    /// This commit is also a barrier for garbage collection: a log segment that was uploaded before
    /// the call is either in the returned manifest, or can never be committed.
    fn commit_expiry(&self, token: FencingToken) -> BackupResult<Arc<Manifest>> {
        let _archiver_guard = self.archiver.lock();
        self.commit(token, |manifest| {
            manifest.expire(self.now().saturating_sub(self.options.retention_millis));
            Ok(())
        })
    }
}

/// Selects the objects whose checksums this integrity check verifies: the next few names after
/// `cursor`, wrapping around at the end of the listing.
fn scrub_sample<'a>(listed: &'a BTreeSet<String>, cursor: &str, object_count: i64) -> Vec<&'a str> {
    let check_interval = object_count * CHECK_MILLIS_PER_OBJECT;
    let share = object_count * check_interval / SCRUB_PERIOD_MILLIS;

    let names = listed.iter().map(String::as_str);
    let after_cursor = names.clone().filter(|name| *name > cursor);
    after_cursor.chain(names).take(SCRUBBED_OBJECTS_MIN + share as usize).collect()
}

/// Returns the listed objects that the backup does not reference, and never will.
fn find_garbage(
    listed: BTreeSet<String>,
    inventory: &Inventory,
    state: &MaintenanceState,
) -> Vec<String> {
    let uncommitted: BTreeSet<&String> = state.uncommitted_chunks.values().collect();
    let is_garbage = |object: &String| {
        // Never delete files that Quire did not create, or the uploads of a later writer.
        let is_deletable = epoch_of(object).is_some_and(|epoch| epoch <= state.token.epoch);
        is_deletable && !inventory.may_need(object) && !uncommitted.contains(object)
    };
    listed.into_iter().filter(is_garbage).collect()
}
