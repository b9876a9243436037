//! The `failGetMoreAfterCursorCheckout` fail point: fails a `getMore` after it has acquired its
//! cursor.

use crate::fields::PointFields;
use crate::point::FailPointData;
use crate::requests::{FailPointRequest, RequestFilter};
use quire_errors::{Code, CommandError, Result};

pub const NAME: &str = "failGetMoreAfterCursorCheckout";

#[derive(Debug)]
pub struct FailGetMore {
    requests: RequestFilter,
    pub close_connection: bool,
    code: Code,
}

impl FailPointData for FailGetMore {
    fn read(fields: &mut PointFields<'_>) -> Result<FailGetMore> {
        let requests = RequestFilter::read(fields)?;
        let close_connection = fields.flag("closeConnection")?;
        let code = super::error_code(fields)?.unwrap_or(Code::InternalError);
        Ok(FailGetMore { requests, close_connection, code })
    }
}

impl FailGetMore {
    pub fn applies_to(&self, request: &FailPointRequest<'_>) -> bool {
        self.requests.include(request)
    }

    pub fn error(&self) -> CommandError {
        CommandError::new(self.code, "Hit the 'failGetMoreAfterCursorCheckout' failpoint")
    }
}
