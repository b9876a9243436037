//! The `onPrimaryTransactionalWrite` fail point: a retryable write fails before or after its
//! commit.
//!
//! It triggers once per commit: for each update or delete statement that changes data, and for each
//! log entry of an insert command. Driver tests rely on small inserts sharing a commit and on 15 MB
//! documents committing separately.

use crate::fields::PointFields;
use crate::point::FailPointData;
use crate::requests::AppNameFilter;
use quire_errors::{Code, CommandError, Result};

pub const NAME: &str = "onPrimaryTransactionalWrite";

#[derive(Debug)]
pub struct OnTransactionalWrite {
    /// Whether to close the connection instead of replying. A committed write is not undone.
    pub close_connection: bool,
    before_commit: Option<Code>,
    app_name: AppNameFilter,
}

impl FailPointData for OnTransactionalWrite {
    fn read(fields: &mut PointFields<'_>) -> Result<OnTransactionalWrite> {
        let close_connection = fields.optional_flag("closeConnection")?.unwrap_or(true);
        let before_commit = super::code(fields, "failBeforeCommitExceptionCode")?;
        let app_name = AppNameFilter::read(fields)?;
        Ok(OnTransactionalWrite { close_connection, before_commit, app_name })
    }
}

impl OnTransactionalWrite {
    pub fn applies_to(&self, app_name: Option<&str>) -> bool {
        self.app_name.includes(app_name)
    }

    /// Returns the error with which the write fails before its commit, if one is configured.
    pub fn error(&self, number: i64) -> Option<CommandError> {
        let code = self.before_commit?;
        Some(CommandError::new(
            code,
            format!(
                "Failing write of command {number} due to failpoint. The write must not be \
                 reflected."
            ),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::OnTransactionalWrite;
    use crate::fields::PointFields;
    use crate::point::FailPointData;
    use quire_bson::{DocBuf, Document, doc};

    fn read(data: Document) -> Option<(bool, Option<i32>)> {
        let data = DocBuf::from(&data);
        let point = OnTransactionalWrite::read(&mut PointFields::new(data.as_raw())).ok()?;
        Some((point.close_connection, point.error(1).map(|error| error.code().number())))
    }

    #[test]
    fn close_connection_defaults_to_true() {
        let table = [
            (doc! {}, Some((true, None))),
            (doc! { "closeConnection": false }, Some((false, None))),
            (doc! { "failBeforeCommitExceptionCode": 91 }, Some((true, Some(91)))),
            (
                doc! { "failBeforeCommitExceptionCode": 1.0, "closeConnection": false },
                Some((false, Some(1))),
            ),
            (doc! { "failBeforeCommitExceptionCode": "x" }, None),
            (doc! { "closeConnection": 1 }, None),
        ];
        for (data, wanted) in table {
            assert_eq!(read(data.clone()), wanted, "{data}");
        }
    }
}
