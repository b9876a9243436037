//! The acknowledgement file: detects the loss of acknowledged log entries and votes.
//!
//! A log that has lost its tail (a zeroed sector, a deleted segment, a restored old copy) looks
//! like a valid shorter log. So after each append, its end is also recorded in a small file next to
//! the log. That write is not synced: a power failure at worst leaves an older record.
//!
//! Invariant: the record is never ahead of an intact log, even after a crash, because a false alarm
//! costs the replica set a voter. It is therefore raised after an append is synced, and lowered and
//! synced before a truncation. See `docs/src/design/0005-lost-log-entries.md`.

use super::files::{SegmentFile, SegmentFiles};
use super::format::{ALIGN, AckRecord, FramePosition};
use super::segment::SegmentEnd;
use super::{corruption, decode_error};
use crate::encoding::LogDecodeError;
use crate::{HardState, IdentityOrigin, LogError, StateLoss};
use std::sync::Arc;

pub(super) struct AckFile {
    file: Arc<dyn SegmentFile>,
    /// While this is set, the record is not updated, so that a restart finds the same evidence.
    state_loss: Option<StateLoss>,
    identity_origin: IdentityOrigin,
}

impl AckFile {
    /// Opens the file, and compares its record with the recovered log.
    pub(super) fn open(
        files: &dyn SegmentFiles,
        log_end: &SegmentEnd,
    ) -> Result<AckFile, LogError> {
        let file = files.ack_file()?;
        let record = read_record(file.as_ref())?;

        let has_identity = log_end.mark.identity != 0;
        let is_copy = has_identity && files.is_copy()?;
        let state_loss = match &record {
            Some(record) => compare(record, log_end)?.or(is_copy.then_some(StateLoss::Copy)),
            None => has_identity.then_some(StateLoss::MissingRecord),
        };

        let identity_origin = record.map_or(IdentityOrigin::Other, |record| record.identity_origin);
        let ack_file = AckFile { file, state_loss, identity_origin };
        ack_file.write_and_sync(log_end)?;
        Ok(ack_file)
    }

    pub(super) fn state_loss(&self) -> Option<StateLoss> {
        self.state_loss
    }

    pub(super) fn identity_origin(&self) -> IdentityOrigin {
        self.identity_origin
    }

    /// Prepares for a log write that moves the end from `current` to `next`.
    pub(super) fn lower(&self, current: &SegmentEnd, next: &SegmentEnd) -> Result<(), LogError> {
        if is_behind(next.last, current.last) {
            self.write_and_sync(&SegmentEnd { last: next.last, ..*current })?;
        }
        Ok(())
    }

    /// Records a synced log write.
    pub(super) fn raise(&self, log_end: &SegmentEnd) {
        // After a failure, the previous record is still a valid lower bound.
        let _ = self.write(log_end);
    }

    /// Erases the record before the node id changes, so that a crash cannot leave two ids.
    pub(super) fn erase(&self) -> Result<(), LogError> {
        self.file.write_at(0, &[0; ALIGN])?;
        Ok(self.file.sync()?)
    }

    /// Accepts the log as complete, and resumes recording its end.
    pub(super) fn reset(&mut self, log_end: &SegmentEnd) -> Result<(), LogError> {
        self.identity_origin = match self.state_loss {
            Some(StateLoss::Copy) => IdentityOrigin::Copy,
            Some(StateLoss::Entries { .. }) => IdentityOrigin::LostEntries,
            Some(StateLoss::Vote | StateLoss::MissingRecord) | None => IdentityOrigin::Other,
        };
        self.state_loss = None;
        self.write_and_sync(log_end)
    }

    fn write_and_sync(&self, log_end: &SegmentEnd) -> Result<(), LogError> {
        self.write(log_end)?;
        Ok(self.file.sync()?)
    }

    fn write(&self, log_end: &SegmentEnd) -> Result<(), LogError> {
        if self.state_loss.is_some() {
            return Ok(());
        }
        let HardState { term, vote, .. } = log_end.mark.hard_state;
        let record = AckRecord {
            identity: log_end.mark.identity,
            term,
            vote,
            last: log_end.last,
            identity_origin: self.identity_origin,
        };
        Ok(self.file.write_at(0, &record.write())?)
    }
}

/// Returns the file's record, or `None` if it is absent or corrupt.
fn read_record(file: &dyn SegmentFile) -> Result<Option<AckRecord>, LogError> {
    if file.bytes()? < ALIGN as u64 {
        return Ok(None);
    }
    let mut bytes = [0; ALIGN];
    file.read_at(0, &mut bytes)?;

    match AckRecord::read(&bytes) {
        Ok(record) => Ok(record),
        Err(LogDecodeError::Corrupt(_)) => Ok(None),
        Err(newer) => Err(decode_error("the log acknowledgement file", newer)),
    }
}

/// Returns the state that the record has and the log lacks.
fn compare(record: &AckRecord, log_end: &SegmentEnd) -> Result<Option<StateLoss>, LogError> {
    let identity = log_end.mark.identity;
    if identity != 0 && record.identity != 0 && record.identity != identity {
        return Err(corruption(
            "the Raft log belongs to a different node than its acknowledgement file \
             'log.acknowledged'"
                .to_owned(),
        ));
    }

    if is_behind(log_end.last, record.last) {
        let (acknowledged, _) = record.last;
        return Ok(Some(StateLoss::Entries { acknowledged }));
    }

    let HardState { term, vote, .. } = log_end.mark.hard_state;
    let lost_vote = term < record.term || (term == record.term && vote == 0 && record.vote != 0);
    Ok(lost_vote.then_some(StateLoss::Vote))
}

/// Raft's comparison of log ends: by term, and then by index.
fn is_behind((index, term): FramePosition, (other_index, other_term): FramePosition) -> bool {
    (term, index) < (other_term, other_index)
}
