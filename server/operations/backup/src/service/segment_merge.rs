//! Tiered merging of archived log segments, which keeps the manifest small.
//!
//! Archiving adds about one segment per second, at level 0. When enough adjacent segments have the
//! same level, they are merged into the next level:
//!
//! - Merges into levels 1 and 2 concatenate the entries into larger objects.
//! - Merges into higher levels copy no entries, but write an object that lists the merged segments.
//!
//! An entry is therefore copied at most twice, and the manifest grows logarithmically with the log.
//! A merge replaces segments with others that hold the same entries, in one commit, and deletes the
//! old objects only afterwards.

use super::BackupService;
use crate::manifest::{FencingToken, LIST_LEVEL, LogSegment, Manifest};
use crate::repository::{LOG, to_json};
use crate::{BackupError, BackupResult};

/// The output of a merge of log segments, uploaded but not yet committed.
#[derive(Default)]
struct MergeOutput {
    segments: Vec<LogSegment>,
    /// The objects whose entries were copied, which can be deleted after the merge is committed.
    obsolete: Vec<String>,
}

impl BackupService {
    /// Merges log segments until no level has enough of them for another merge.
    ///
    /// Fails if the service is stopping or another server has become the writer, even if there is
    /// nothing to merge. A base backup relies on this to abort early.
    pub(super) fn merge_segments(&self, token: FencingToken) -> BackupResult<()> {
        loop {
            self.check_running()?;
            let manifest = self
                .repository
                .cached_manifest()
                .filter(|manifest| manifest.writer.token == token)
                .ok_or(BackupError::NotWriter)?;
            let timeline = manifest.timelines.last().ok_or(BackupError::NotWriter)?;

            let mut levels = timeline.segments.chunk_by(|left, right| left.level == right.level);
            let Some(inputs) = levels.find_map(|level| level.get(..self.options.merge_width))
            else {
                return Ok(());
            };

            let output = self.merge(token, inputs)?;
            self.commit(token, |latest| replace_segments(latest, inputs, &output.segments))?;
            self.repository.delete(&output.obsolete)?;
        }
    }

    /// Merges adjacent segments of one level into as few segments of the next level as their sizes
    /// allow.
    fn merge(&self, token: FencingToken, inputs: &[LogSegment]) -> BackupResult<MergeOutput> {
        let mut output = MergeOutput::default();
        let mut remaining = inputs;

        while let Some(first) = remaining.first() {
            let level = first.level + 1;
            let (group, rest) = remaining.split_at(self.group_length(remaining, level));
            remaining = rest;

            match self.combine(token, group, level)? {
                Some(combined) => {
                    if !combined.is_list() {
                        output.obsolete.extend(group.iter().map(|input| input.object.clone()));
                    }
                    output.segments.push(combined);
                }
                // Segments that cannot be combined still move up a level, so that merging
                // terminates.
                None => {
                    let promoted = group.iter().map(|input| LogSegment { level, ..input.clone() });
                    output.segments.extend(promoted);
                }
            }
        }
        Ok(output)
    }

    /// Returns how many of the leading `segments` fit into one segment of `level`, but at least
    /// one.
    fn group_length(&self, segments: &[LogSegment], level: u8) -> usize {
        debug_assert!(!segments.is_empty());
        if level >= LIST_LEVEL {
            return segments.len();
        }

        let mut total_bytes = 0;
        for (fitting, segment) in segments.iter().enumerate() {
            total_bytes += segment.bytes;
            if total_bytes > self.options.segment_bytes as u64 {
                return fitting.max(1);
            }
        }
        segments.len()
    }

    /// Uploads one segment that can replace all segments of `group`. Returns `None` if the group
    /// has only one segment, or includes a damaged one.
    fn combine(
        &self,
        token: FencingToken,
        group: &[LogSegment],
        level: u8,
    ) -> BackupResult<Option<LogSegment>> {
        debug_assert!(group.iter().all(|segment| segment.level + 1 == level));
        let [first, .., last] = group else { return Ok(None) };

        let encoded = if level >= LIST_LEVEL { to_json(group) } else { self.concatenate(group) };
        let content = match encoded {
            Ok(content) => content,
            Err(BackupError::Damaged { object, problem }) => {
                self.report_damage(token, &object, &problem)?;
                return Ok(None);
            }
            Err(error) => return Err(error),
        };

        let object = self.upload(token, LOG, &content)?;
        let bytes = group.iter().map(|segment| segment.bytes).sum();
        Ok(Some(LogSegment {
            object,
            first: first.first,
            last: last.last,
            before: first.before,
            bytes,
            level,
        }))
    }

    /// Downloads log segments, and concatenates their encoded entries.
    fn concatenate(&self, segments: &[LogSegment]) -> BackupResult<Vec<u8>> {
        let mut content = Vec::new();
        for segment in segments {
            content.extend(self.repository.read(&segment.object)?);
        }
        Ok(content)
    }

    /// Records a damaged object in the manifest, and schedules an immediate integrity check to
    /// determine which times can no longer be restored.
    fn report_damage(&self, token: FencingToken, object: &str, problem: &str) -> BackupResult<()> {
        self.commit(token, |manifest| {
            manifest.damage.objects.insert(object.to_owned(), problem.to_owned());
            manifest.checked_millis = None;
            Ok(())
        })?;
        Ok(())
    }
}

/// Replaces the segments `old` with `new` in the current timeline. Fails if `old` is no longer
/// there.
fn replace_segments(
    manifest: &mut Manifest,
    old: &[LogSegment],
    new: &[LogSegment],
) -> BackupResult<()> {
    debug_assert_eq!(
        old.first().map(|segment| segment.first),
        new.first().map(|segment| segment.first)
    );
    debug_assert_eq!(
        old.last().map(|segment| segment.last),
        new.last().map(|segment| segment.last)
    );

    let timeline = manifest.timelines.last_mut().ok_or(BackupError::NotWriter)?;
    let Some(start) = timeline.segments.windows(old.len()).position(|window| window == old) else {
        return Err(BackupError::NotWriter);
    };

    timeline.segments.splice(start..start + old.len(), new.iter().cloned());
    Ok(())
}
