//! Parses the session, transaction number and statement ids of a retryable write.

use crate::SessionContext;
use quire_bson::{RawValue, fields};
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes::StatementIds;
use quire_request::arguments::integer;
use quire_request::lsid::session_key;

/// Returns the session and transaction number if the command is a retryable write.
pub fn session_and_txn_number(context: &SessionContext<'_>) -> Result<Option<(SessionKey, i64)>> {
    // Writes to the unreplicated `local` database are not recorded, although drivers send a
    // `txnNumber`.
    if context.manager.groups.is_unreplicated(context.request.database()) {
        return Ok(None);
    }
    let generic = context.generic;
    let number = generic.transaction_number.filter(|_| generic.is_retryable_write());
    let (Some(lsid), Some(number)) = (&generic.lsid, number) else { return Ok(None) };
    Ok(Some((session_key(lsid.as_raw())?, number)))
}

/// Returns the statement ids from `stmtId` or `stmtIds`; by default they count from 0.
pub fn statement_ids(context: &SessionContext<'_>, statements: usize) -> Result<StatementIds> {
    if !context.generic.has_statement_ids {
        return Ok(StatementIds::From(0));
    }
    let body = context.request.body();
    let one = body.get("stmtId").map(|value| statement_id("stmtId", value)).transpose()?;
    let Some(each) = body.get("stmtIds") else { return Ok(StatementIds::From(one.unwrap_or(0))) };
    let RawValue::Array(each) = each else {
        return Err(fields::wrong_type("stmtIds", each, "array"));
    };
    if one.is_some() {
        return Err(CommandError::invalid_options(
            "May not specify both stmtId and stmtIds in write command",
        ));
    }
    let each = each.iter().map(|element| statement_id("stmtIds", element.value()));
    let each = each.collect::<Result<Vec<_>>>()?;
    if each.len() != statements {
        return Err(CommandError::new(
            Code::InvalidLength,
            format!(
                "Number of statement ids must match the number of batch entries. Got {} statement \
                 ids but {statements} operations",
                each.len()
            ),
        ));
    }
    Ok(StatementIds::Each(each))
}

fn statement_id(name: &str, value: RawValue<'_>) -> Result<i32> {
    let id = integer(value).and_then(|id| i32::try_from(id).ok());
    id.ok_or_else(|| fields::wrong_type(name, value, "int"))
}
