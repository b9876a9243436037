//! The acknowledgement file: detects the loss of acknowledged log entries.
//!
//! A log that has lost its tail (a zeroed sector, a deleted segment, a restored old copy) looks
//! like a valid shorter log. So after each append, the last position is also written to a small
//! file next to the log. That write is not synced: it survives a process crash, and a power failure
//! at worst leaves an older record, which is still a valid lower bound.

use super::files::{SegmentFile, SegmentFiles};
use super::format::{ALIGN, Acknowledged};
use super::segment::SegmentEnd;
use super::{SegmentLog, Writer, damaged, unreadable};
use crate::{Gap, HardState, LogError};
use std::sync::Arc;

pub(super) struct Notes {
    file: Arc<dyn SegmentFile>,
}

/// The contents of the acknowledgement file.
pub(super) enum AcknowledgedNote {
    Nothing,
    Unreadable,
    All(Acknowledged),
}

impl Notes {
    pub(super) fn in_file(file: Arc<dyn SegmentFile>) -> Notes {
        Notes { file }
    }

    pub(super) fn read(&self) -> Result<AcknowledgedNote, LogError> {
        let mut bytes = [0; ALIGN];
        if self.file.bytes()? < ALIGN as u64 {
            return Ok(AcknowledgedNote::Unreadable);
        }
        self.file.read_at(0, &mut bytes)?;
        match Acknowledged::read(&bytes) {
            Ok(None) => Ok(AcknowledgedNote::Nothing),
            Ok(Some(all)) => Ok(AcknowledgedNote::All(all)),
            Err(crate::encoding::Unreadable::Damaged(_)) => Ok(AcknowledgedNote::Unreadable),
            Err(newer) => Err(unreadable("the log acknowledgement file", newer)),
        }
    }

    /// Returns whether the file holds a valid record with a node id, so that the log can be
    /// discarded safely.
    pub(super) fn tell_all(&self) -> Result<bool, LogError> {
        Ok(matches!(self.read()?, AcknowledgedNote::All(all) if all.identity != 0))
    }

    /// Records the log's end, or the end of the gap if there is one. Returns false on failure,
    /// which is tolerable because the previous record remains a valid lower bound.
    pub(super) fn write(&self, log_end: &SegmentEnd, gap: Option<Gap>) -> bool {
        let last = gap.map_or(log_end.last, |gap| (gap.through, gap.term));
        let HardState { term, vote, .. } = log_end.mark.hard_state;
        let all = Acknowledged { identity: log_end.mark.identity, term, vote, last };
        self.file.write_at(0, &all.write()).is_ok()
    }

    /// Makes the last record durable.
    pub(super) fn sync(&self) -> Result<(), LogError> {
        Ok(self.file.sync()?)
    }
}

/// Reconciles the recovered log with the acknowledgement record. Returns the log end with the
/// recorded term, vote and node id restored, and the gap, if any.
pub(super) fn compare(
    noted: &AcknowledgedNote,
    mut found: SegmentEnd,
) -> Result<(SegmentEnd, Option<Gap>), LogError> {
    let is_promised = found.mark.identity != 0;
    let all = match noted {
        AcknowledgedNote::All(all) => *all,
        // The log predates acknowledgement files.
        AcknowledgedNote::Nothing if !found.mark.is_noted => return Ok((found, None)),
        AcknowledgedNote::Nothing | AcknowledgedNote::Unreadable => {
            return Ok((found, is_promised.then_some(Gap::UNKNOWN)));
        }
    };
    let Acknowledged { identity, term, vote, last } = all;
    if is_promised && identity != 0 && identity != found.mark.identity {
        return Err(damaged("the log belongs to a different node than its acknowledgement file".to_owned()));
    }
    if !is_promised {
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
    /// Opens the log of a replica set member. A corrupt log is quarantined and replaced by an empty
    /// one with a gap, and the corruption message is returned. Fails if the acknowledgement file
    /// cannot show how far the log went.
    pub fn open_among_others(
        files: &Arc<dyn SegmentFiles>,
        segment_bytes: u64,
    ) -> Result<(SegmentLog, Option<String>), LogError> {
        let damage = match SegmentLog::open(Arc::clone(files), segment_bytes) {
            Err(LogError::Corruption(damage)) => damage,
            opened => return Ok((opened?, None)),
        };
        if !Notes::in_file(files.apart()?).tell_all()? {
            return Err(LogError::Corruption(damage));
        }
        files.set_aside()?;
        Ok((SegmentLog::open(Arc::clone(files), segment_bytes)?, Some(damage)))
    }

    /// Persists any term, vote or node id restored from the acknowledgement file, and enables
    /// acknowledgement records.
    pub(super) fn keep_promises(&self, mut promised: SegmentEnd) -> Result<(), LogError> {
        let mut writer = self.writer.lock();
        let found = self.log_end().mark;
        let has_lost = promised.mark != found;
        promised.mark.is_noted = true;
        self.state.write().log_end.mark.is_noted = true;
        if has_lost {
            return self.write(&mut writer, &[], promised);
        }
        self.note(&mut writer);
        self.notes.sync()
    }

    /// Writes the acknowledgement record. Must be called after the log is synced and before the
    /// append is acknowledged.
    pub(super) fn note(&self, writer: &mut Writer) {
        let (log_end, gap) = {
            let state = self.state.read();
            (state.log_end, state.gap)
        };
        let noted = Gap { through: writer.noted.0, term: writer.noted.1 };
        if self.notes.write(&log_end, gap) {
            writer.noted = log_end.last;
        }
        if !noted.is_closed_by(log_end.last) {
            // After a truncation, an older record would report the truncated entries as lost. A
            // failed sync is tolerable: that false gap closes once a leader overwrites them.
            let _ = self.notes.sync();
        }
    }
}
