//! Locates the resume point when a change stream is resumed.

use crate::resume_token::{EventPosition, ResumeToken};
use quire_bson::shell_text;
use quire_errors::{Code, CommandError, Result};
use std::cmp::Ordering;

/// Filters out events up to and including a resume token's position.
pub(crate) struct Resumption {
    token: ResumeToken,
    is_found: bool,
}

impl Resumption {
    pub(crate) fn after(token: ResumeToken) -> Resumption {
        Resumption { token, is_found: false }
    }

    pub(crate) fn token(&self) -> &ResumeToken {
        &self.token
    }

    /// Returns whether an event comes after the resume point. Fails if the stream passes that point
    /// without finding the token's event.
    pub(crate) fn is_passed(
        &mut self,
        position: EventPosition,
        token: impl FnOnce() -> ResumeToken,
    ) -> Result<bool> {
        let order = position.cmp(&self.token.position());
        let found =
            if order == Ordering::Equal { self.token.matches_event(&token()) } else { None };
        if let Some(part) = found {
            self.is_found = true;
            // The remaining fragments of a split event must still be returned.
            return Ok(part.is_some());
        }
        match order {
            Ordering::Less => Ok(false),
            Ordering::Greater if self.is_found || !self.token.position().is_event => Ok(true),
            Ordering::Equal | Ordering::Greater => Err(CommandError::new(
                Code::ChangeStreamFatalError,
                format!(
                    "cannot resume stream; the resume token was not found. {}",
                    shell_text(self.token.to_doc().as_raw())
                ),
            )),
        }
    }
}
