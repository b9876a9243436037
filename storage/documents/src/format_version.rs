//! The replicated format version, which keeps a new release from writing what an older one cannot read.
//!
//! To change a format, increment the newest version, keep the old encoder, and select one by
//! [`Documents::format_version`](crate::Documents::format_version). A log entry starts with its
//! version, so a member can reject it without decoding it. See `docs/src/operations/upgrade.md`.

use quire_log::{Entry, EntryKind};
use std::sync::atomic::{AtomicU8, Ordering};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FormatVersion(pub u8);

static NEWEST: AtomicU8 = AtomicU8::new(4);

impl Default for FormatVersion {
    fn default() -> FormatVersion {
        FormatVersion::FIRST
    }
}

impl FormatVersion {
    /// The format of Quire 1.0, with which every store starts.
    pub const FIRST: FormatVersion = FormatVersion(4);

    pub fn newest() -> FormatVersion {
        FormatVersion(NEWEST.load(Ordering::Relaxed))
    }

    /// Only for the program that stands in for the next release in tests.
    pub fn support_next() {
        NEWEST.fetch_add(1, Ordering::Relaxed);
    }

    /// A parity bit keeps a flipped bit from looking like another version.
    pub(crate) fn to_byte(self) -> u8 {
        self.0 << 1 | u8::from(self.0.count_ones().is_multiple_of(2))
    }

    pub(crate) fn from_byte(byte: u8) -> Option<FormatVersion> {
        Some(FormatVersion(byte >> 1))
            .filter(|it| it.to_byte() == byte && *it >= FormatVersion::FIRST)
    }

    pub(crate) fn of_entry(entry: &Entry) -> Option<FormatVersion> {
        FormatVersion::from_byte(
            *entry.payload.first().filter(|_| entry.kind == EntryKind::Effects)?,
        )
    }

    /// Returns the version of an entry that only a newer release can apply.
    pub fn of_newer_entry(entry: &Entry) -> Option<FormatVersion> {
        FormatVersion::of_entry(entry).filter(|it| *it > FormatVersion::newest())
    }
}
