//! The acknowledgement file: detects the loss of acknowledged log entries.
//!
//! A log that has lost its tail (a zeroed sector, a deleted segment, a restored old copy) looks
//! like a valid shorter log. So after each append, the last position is also written to a small
//! file next to the log. That write is not synced: it survives a process crash, and a power failure
//! at worst leaves an older record, which is still a valid lower bound.

use super::files::{SegmentFile, SegmentFiles};
use super::format::{ALIGN, AckRecord};
use super::segment::SegmentEnd;
use super::{SegmentLog, Writer, corruption, decode_error};
use crate::{Gap, HardState, LogError};
use std::sync::Arc;

pub(super) struct AckFile {
    file: Arc<dyn SegmentFile>,
}

pub(super) enum AckFileContents {
    Nothing,
    Unreadable,
    All(AckRecord),
}

impl AckFile {
    pub(super) fn in_file(file: Arc<dyn SegmentFile>) -> AckFile {
        AckFile { file }
    }

    pub(super) fn read(&self) -> Result<AckFileContents, LogError> {
        let mut bytes = [0; ALIGN];
        if self.file.bytes()? < ALIGN as u64 {
            return Ok(AckFileContents::Unreadable);
        }
        self.file.read_at(0, &mut bytes)?;
        match AckRecord::read(&bytes) {
            Ok(None) => Ok(AckFileContents::Nothing),
            Ok(Some(all)) => Ok(AckFileContents::All(all)),
            Err(crate::encoding::LogDecodeError::Corrupt(_)) => Ok(AckFileContents::Unreadable),
            Err(newer) => Err(decode_error("the log acknowledgement file", newer)),
        }
    }

    /// Returns whether the acknowledgement file holds a valid record with a node id. If so, a
    /// corrupt log can be discarded safely, because the record identifies the last acknowledged
    /// entry.
    pub(super) fn has_complete_record(&self) -> Result<bool, LogError> {
        Ok(matches!(self.read()?, AckFileContents::All(all) if all.identity != 0))
    }

    /// Records the last acknowledged log position, including lost entries. Returns false on
    /// failure; the previous record remains a valid lower bound.
    pub(super) fn write(&self, log_end: &SegmentEnd, gap: Option<Gap>) -> bool {
        let last = gap.map_or(log_end.last, |gap| (gap.through, gap.term));
        let HardState { term, vote, .. } = log_end.mark.hard_state;
        let all = AckRecord { identity: log_end.mark.identity, term, vote, last };
        self.file.write_at(0, &all.write()).is_ok()
    }

    pub(super) fn sync(&self) -> Result<(), LogError> {
        Ok(self.file.sync()?)
    }
}

/// Restores the recovered log's term, vote and node id from the acknowledgement file. Also returns
/// the range of acknowledged entries that the log has lost, if any.
pub(super) fn reconcile(
    recorded: &AckFileContents,
    mut found: SegmentEnd,
) -> Result<(SegmentEnd, Option<Gap>), LogError> {
    let has_identity = found.mark.identity != 0;
    let all = match recorded {
        AckFileContents::All(all) => *all,
        // The log was written by a version that kept no acknowledgement file, so its absence is
        // expected.
        AckFileContents::Nothing if !found.mark.has_ack_file => return Ok((found, None)),
        AckFileContents::Nothing | AckFileContents::Unreadable => {
            return Ok((found, has_identity.then_some(Gap::UNKNOWN)));
        }
    };
    let AckRecord { identity, term, vote, last } = all;
    if has_identity && identity != 0 && identity != found.mark.identity {
        return Err(corruption(
            "the Raft log belongs to a different node than its acknowledgement file \
             'log.acknowledged'"
                .to_owned(),
        ));
    }
    if !has_identity {
        found.mark.identity = identity;
    }
    let kept = &mut found.mark.hard_state;
    if term > kept.term || (term == kept.term && kept.vote == 0) {
        (kept.term, kept.vote) = (term, vote);
    }
    let gap = Gap { through: last.0, term: last.1 };
    Ok((found, (!gap.is_closed_by(found.last)).then_some(gap)))
}

impl SegmentLog {
    /// Opens a member's log. A corrupt log is quarantined and replaced with an empty one, and the
    /// corruption message is returned too. Fails if the acknowledgement file cannot identify the
    /// lost entries.
    pub fn open_or_quarantine(
        files: &Arc<dyn SegmentFiles>,
        segment_bytes: u64,
    ) -> Result<(SegmentLog, Option<String>), LogError> {
        let corruption = match SegmentLog::open(Arc::clone(files), segment_bytes) {
            Err(LogError::Corruption(corruption)) => corruption,
            opened => return Ok((opened?, None)),
        };
        if !AckFile::in_file(files.ack_file()?).has_complete_record()? {
            return Err(LogError::Corruption(corruption));
        }
        files.quarantine()?;
        Ok((SegmentLog::open(Arc::clone(files), segment_bytes)?, Some(corruption)))
    }

    /// Writes any term, vote or node id recovered from the acknowledgement file to the log, then
    /// resumes updating that file.
    pub(super) fn persist_reconciled_state(
        &self,
        mut reconciled: SegmentEnd,
    ) -> Result<(), LogError> {
        let mut writer = self.writer.lock();
        let found = self.log_end().mark;
        let has_lost = reconciled.mark != found;
        reconciled.mark.has_ack_file = true;
        self.state.write().log_end.mark.has_ack_file = true;
        if has_lost {
            return self.write(&mut writer, &[], reconciled);
        }
        self.record_acknowledged(&mut writer);
        self.ack_file.sync()
    }

    /// Writes the acknowledgement record. Must be called after the log is synced and before the
    /// append is acknowledged.
    pub(super) fn record_acknowledged(&self, writer: &mut Writer) {
        let (log_end, gap) = {
            let state = self.state.read();
            (state.log_end, state.gap)
        };
        let recorded = Gap { through: writer.last_recorded.0, term: writer.last_recorded.1 };
        if self.ack_file.write(&log_end, gap) {
            writer.last_recorded = log_end.last;
        }
        if !recorded.is_closed_by(log_end.last) {
            // Sync after a truncation, or a crash could make the truncated entries look lost.
            // Ignore a sync failure: a false report of lost entries ends once a leader replaces
            // them.
            let _ = self.ack_file.sync();
        }
    }
}
