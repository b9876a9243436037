//! The `failCommand` fail point: delays or fails a command, or closes its connection.
//!
//! | field of `data` | meaning |
//! |---|---|
//! | `failCommands`, `failAllCommands` | the affected commands, by name or alias; unknown names are allowed |
//! | `appName` `namespace` `threadName` `failInternalCommands` | further filters on the request |
//! | `blockConnection` `blockTimeMS` | wait first |
//! | `closeConnection` | then close the connection; or else |
//! | `errorCode` `errorExtraInfo` | fail with this error; or else |
//! | `writeConcernError` | run the command and add this error to the reply |
//! | `tassert` | count the failure as a tripwire assertion |
//! | `errorLabels` | replace the reply's error labels |

use crate::fields::PointFields;
use crate::point::FailPointData;
use crate::requests::{FailPointRequest, RequestFilter};
use quire_bson::{DocBuf, RawDoc};
use quire_errors::{Code, CommandError, Result};
use std::time::Duration;

pub const NAME: &str = "failCommand";

/// `configureFailPoint` is exempt, so that the fail point can always be disabled.
const EXEMPT_COMMAND: &str = "configureFailPoint";

#[derive(Debug)]
pub struct FailCommand {
    commands: Vec<String>,
    all_commands: bool,
    requests: RequestFilter,
    /// How long to delay the request before it runs or fails (`blockTimeMS`).
    pub block: Option<Duration>,
    pub outcome: CommandOutcome,
    /// Whether the failure counts as a tripwire assertion (`tassert`).
    pub is_tripwire: bool,
    /// Replaces the reply's error labels.
    pub labels: Option<Vec<String>>,
}

/// What `failCommand` does with a request after the optional delay.
#[derive(Debug)]
pub enum CommandOutcome {
    Run,
    CloseConnection,
    Fail(CommandError),
    /// The command runs, and this error is added to its reply if it supports a write concern.
    WriteConcernError(DocBuf),
}

impl FailPointData for FailCommand {
    fn read(fields: &mut PointFields<'_>) -> Result<FailCommand> {
        Ok(FailCommand {
            // The drivers' test suites rely on a missing `failCommands` being accepted and matching
            // nothing.
            commands: fields.strings("failCommands")?.unwrap_or_default(),
            all_commands: fields.flag("failAllCommands")?,
            requests: RequestFilter::read(fields)?,
            block: read_block(fields)?,
            outcome: read_outcome(fields)?,
            is_tripwire: fields.flag("tassert")?,
            labels: fields.strings("errorLabels")?,
        })
    }
}

fn read_block(fields: &mut PointFields<'_>) -> Result<Option<Duration>> {
    let blocks = fields.flag("blockConnection")?;
    let millis = fields.integer("blockTimeMS")?;
    if !blocks {
        return Ok(None);
    }
    let invalid = |message: &str| CommandError::invalid_options(message);
    let millis = millis
        .ok_or_else(|| invalid("must specify 'blockTimeMS' when 'blockConnection' is true"))?;
    let millis =
        u64::try_from(millis).map_err(|_| invalid("'blockTimeMS' must be non-negative"))?;
    Ok(Some(Duration::from_millis(millis)))
}

/// Parses the fields that specify the command's outcome. All are read, so that none is rejected as
/// unknown. `closeConnection` takes precedence over `errorCode`, and `errorCode` over
/// `writeConcernError`.
fn read_outcome(fields: &mut PointFields<'_>) -> Result<CommandOutcome> {
    let closes = fields.flag("closeConnection")?;
    let code = super::error_code(fields)?;
    let extra = fields.document("errorExtraInfo")?;
    let concern_error = fields.document("writeConcernError")?;
    Ok(match (closes, code, concern_error) {
        (true, _, _) => CommandOutcome::CloseConnection,
        (false, Some(code), _) => CommandOutcome::Fail(error(code, extra)),
        (false, None, Some(concern_error)) => {
            CommandOutcome::WriteConcernError(concern_error.into())
        }
        (false, None, None) => CommandOutcome::Run,
    })
}

fn error(code: Code, extra: Option<RawDoc<'_>>) -> CommandError {
    let error = CommandError::new(code, "Failing command via 'failCommand' failpoint");
    match extra {
        Some(extra) => error.with_extra(extra.as_bytes().to_vec()),
        None => error,
    }
}

impl FailCommand {
    pub fn write_concern_error(&self) -> Option<RawDoc<'_>> {
        match &self.outcome {
            CommandOutcome::WriteConcernError(error) => Some(error.as_raw()),
            CommandOutcome::Run | CommandOutcome::CloseConnection | CommandOutcome::Fail(_) => None,
        }
    }

    /// Returns whether the reply will contain an injected error.
    pub fn fails(&self) -> bool {
        matches!(self.outcome, CommandOutcome::Fail(_) | CommandOutcome::WriteConcernError(_))
    }

    /// Returns whether the command is prevented from running.
    pub fn ends_command(&self) -> bool {
        matches!(self.outcome, CommandOutcome::CloseConnection | CommandOutcome::Fail(_))
    }

    /// Returns whether the fail point matches this request and would affect it.
    pub fn applies_to(&self, request: &FailPointRequest<'_>, takes_write_concern: bool) -> bool {
        let acts = match self.outcome {
            CommandOutcome::Run => self.block.is_some(),
            CommandOutcome::WriteConcernError(_) => takes_write_concern || self.block.is_some(),
            CommandOutcome::CloseConnection | CommandOutcome::Fail(_) => true,
        };
        acts && !request.has_name(EXEMPT_COMMAND)
            && (self.all_commands || self.commands.iter().any(|name| request.has_name(name)))
            && self.requests.include(request)
    }
}

#[cfg(test)]
mod tests;
