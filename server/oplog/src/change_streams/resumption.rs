//! The beginning of a stream that goes on where another one was.

use super::resume_token::{EventPlace, ResumeToken};
use quire_bson::shell_text;
use quire_errors::{Code, CommandError, Result};
use std::cmp::Ordering;

/// Lets nothing through up to the place of a token.
pub(super) struct Resumption {
    token: ResumeToken,
    is_found: bool,
}

impl Resumption {
    pub(super) fn behind(token: ResumeToken) -> Resumption {
        Resumption { token, is_found: false }
    }

    pub(super) fn token(&self) -> &ResumeToken {
        &self.token
    }

    /// Whether an event is behind the place. Fails when that was another event's, or nobody's: then the
    /// client's token is from somewhere else, and what it has seen is not what happened here.
    pub(super) fn is_passed(
        &mut self,
        place: EventPlace,
        token: impl FnOnce() -> ResumeToken,
    ) -> Result<bool> {
        let order = place.cmp(&self.token.place());
        let found = if order == Ordering::Equal { self.token.is_of(&token()) } else { None };
        if let Some(part) = found {
            self.is_found = true;
            // Of an event that was split, the other parts are still to come.
            return Ok(part.is_some());
        }
        match order {
            Ordering::Less => Ok(false),
            Ordering::Greater if self.is_found || !self.token.place().is_event => Ok(true),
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
