//! The writer's background work: merging log segments, integrity checks, expiry, garbage collection,
//! and scheduling base backups.

use super::base_backup::ChunkNames;
use super::{BackupService, epoch_of};
use crate::integrity::Inventory;
use crate::manifest::{FencingToken, LIST_LEVEL, LogSegment, Manifest};
use crate::repository::{LOG, to_json};
use crate::{BackupError, BackupResult, RestorePoint};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Scrubbing: each check reads some objects in full, in rotation, so that all are read in this time.
const SCRUB_PERIOD_MILLIS: i64 = 30 * super::DAY_MILLIS;
const SCRUBBED_MIN: usize = 4;

/// A check lists all objects, so a large backup is checked less often.
const CHECK_MILLIS_PER_OBJECT: i64 = 10;

#[derive(Default)]
pub(super) struct MaintenanceState {
    token: FencingToken,
    uploaded: ChunkNames,
    objects: i64,
    /// The period in which a failure is not retried. A retry may scan all data again.
    pause: std::ops::Range<i64>,
}

impl BackupService {
    /// Does the work that is due, if this member is the writer.
    pub fn maintain(&self) {
        let mut state = self.maintenance.lock();
        let Some(request) = self.progress.lock().begin_maintenance() else { return };
        let started = self.now();
        if request.is_none() && state.pause.contains(&started) {
            return;
        }
        let outcome = self.run_due_work(request.is_some(), &mut state);
        if outcome.is_err() {
            let (now, limit) = (self.now(), self.options.check_millis);
            state.pause = now..now + (now - started).saturating_mul(10).min(limit);
        }
        self.note_maintained(outcome, request);
    }

    fn run_due_work(
        &self,
        is_base_requested: bool,
        state: &mut MaintenanceState,
    ) -> BackupResult<Option<RestorePoint>> {
        let manifest = self.repository.cached_manifest().filter(|it| self.is_writer(it));
        let manifest = manifest.ok_or(BackupError::NotWriter)?;
        if state.token != manifest.writer.token {
            *state = MaintenanceState { token: manifest.writer.token, ..Default::default() };
        }
        let interval = self.options.check_millis.max(state.objects * CHECK_MILLIS_PER_OBJECT);
        let is_recent = |checked: i64| self.now().abs_diff(checked) < interval.unsigned_abs();
        let mut base = None;
        if is_base_requested || self.is_base_due(&manifest) {
            // Check first, so that the base backup does not reuse a missing chunk.
            let manifest = self.check(state)?;
            base = Some(self.take_base(&manifest, &mut state.uploaded)?);
        }
        if base.is_some() || !manifest.checked_millis.is_some_and(is_recent) {
            self.check(state)?;
        }
        self.merge_segments(state.token).map(|()| base)
    }

    /// Expires old backups, records damage, and deletes the objects that are no longer needed.
    fn check(&self, state: &mut MaintenanceState) -> BackupResult<Arc<Manifest>> {
        let (token, listed) = (state.token, self.repository.list()?);
        // After this commit, every listed log segment is either in the manifest or abandoned.
        let archiver = self.archiver.lock();
        let manifest = self.commit(token, |manifest| {
            manifest.expire(self.now().saturating_sub(self.options.retention_millis));
            Ok(())
        })?;
        drop(archiver);
        let following = listed.iter().filter(|object| **object > manifest.last_scrubbed);
        let share = state.objects * state.objects * CHECK_MILLIS_PER_OBJECT / SCRUB_PERIOD_MILLIS;
        let scrubbed: Vec<_> =
            following.chain(&listed).take(SCRUBBED_MIN + share as usize).collect();
        let known = &manifest.damage.objects;
        let inventory = Inventory::take(&self.repository, &manifest, |object| {
            self.check_running()?;
            let is_suspect = !listed.contains(object) || known.contains_key(object);
            Ok(is_suspect || scrubbed.iter().any(|it| *it == object))
        })?;
        let checked = self.commit(token, |latest| {
            // Keep the findings of a concurrent verification, which has read every object.
            if latest.verification == manifest.verification {
                latest.damage = inventory.damage.clone();
            }
            latest.checked_millis = Some(self.now());
            latest.last_scrubbed = scrubbed.last().copied().cloned().unwrap_or_default();
            Ok(())
        })?;
        state.objects = listed.len() as i64;
        state
            .uploaded
            .retain(|_, object| listed.contains(object) && !inventory.objects.contains(object));
        let uploaded: BTreeSet<&String> = state.uploaded.values().collect();
        let is_garbage = |object: &String| {
            epoch_of(object).is_some_and(|epoch| epoch <= token.epoch)
                && !inventory.may_need(object)
                && !uploaded.contains(object)
        };
        self.repository.delete(&listed.into_iter().filter(is_garbage).collect::<Vec<_>>())?;
        Ok(checked)
    }

    /// Tiered merging: small segments are concatenated twice, and after that they are collected in
    /// lists. The size of the manifest is therefore logarithmic in the size of the log.
    ///
    /// Fails if the service is stopping or the writer has changed, even if there is nothing to merge.
    pub(super) fn merge_segments(&self, token: FencingToken) -> BackupResult<()> {
        loop {
            self.check_running()?;
            let manifest = self.repository.cached_manifest().filter(|it| it.writer.token == token);
            let timeline = manifest.as_ref().and_then(|manifest| manifest.timelines.last());
            let segments = &timeline.ok_or(BackupError::NotWriter)?.segments;
            let mut levels = segments.chunk_by(|a, b| a.level == b.level);
            let Some(old) = levels.find_map(|it| it.get(..self.options.merge_width)) else {
                return Ok(());
            };
            let (mut merged, mut obsolete, mut rest) = (Vec::new(), Vec::new(), old);
            while let Some(first) = rest.first() {
                let (level, mut bytes) = (first.level + 1, 0);
                let fitting = rest.iter().take_while(|segment| {
                    bytes += segment.bytes;
                    level >= LIST_LEVEL || bytes <= self.options.segment_bytes as u64
                });
                let group;
                (group, rest) = rest.split_at(fitting.count().max(1));
                match self.combine(token, group, level)? {
                    Some(combined) => {
                        merged.push(combined);
                        let copied = group.iter().filter(|_| level < LIST_LEVEL);
                        obsolete.extend(copied.map(|segment| segment.object.clone()));
                    }
                    None => {
                        merged.extend(group.iter().map(|it| LogSegment { level, ..it.clone() }))
                    }
                }
            }
            self.commit(token, |manifest| {
                let segments =
                    &mut manifest.timelines.last_mut().ok_or(BackupError::NotWriter)?.segments;
                let at = segments.windows(old.len()).position(|found| found == old);
                let at = at.ok_or(BackupError::NotWriter)?;
                segments.splice(at..at + old.len(), merged.iter().cloned());
                Ok(())
            })?;
            self.repository.delete(&obsolete)?;
        }
    }

    /// Uploads one segment that replaces `group`. Returns `None` if the group stays as it is.
    fn combine(
        &self,
        token: FencingToken,
        group: &[LogSegment],
        level: u8,
    ) -> BackupResult<Option<LogSegment>> {
        let [first, .., last] = group else { return Ok(None) };
        let content = if level >= LIST_LEVEL {
            to_json(group)?
        } else {
            let parts = group.iter().map(|segment| self.repository.read(&segment.object));
            match parts.collect::<BackupResult<Vec<_>>>() {
                Err(BackupError::Damaged { object, problem }) => {
                    // Schedule a check, which works out what the damage affects.
                    let report = |manifest: &mut Manifest| {
                        manifest.damage.objects.insert(object.clone(), problem.clone());
                        manifest.checked_millis = None;
                        Ok(())
                    };
                    return self.commit(token, report).map(|_| None);
                }
                parts => parts?.concat(),
            }
        };
        let object = self.upload(token, LOG, &content)?;
        let bytes = group.iter().map(|segment| segment.bytes).sum();
        Ok(Some(LogSegment { object, last: last.last, bytes, level, ..first.clone() }))
    }
}
