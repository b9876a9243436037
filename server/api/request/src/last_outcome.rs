//! The outcome of a connection's last command, for `getLastError`.
//!
//! Recorded only when emulating a MongoDB version that has that command.

use crate::arguments::integer;
use crate::command::OperationClass;
use quire_bson::{Bson, DocBuilder, RawDoc, RawValue};
use quire_errors::{Code, CommandError};

/// The outcome of a command, as `getLastError` reports it.
#[derive(Debug, Default)]
pub struct LastOutcome {
    n: i64,
    /// Whether an update matched an existing document.
    updated_existing: Option<bool>,
    upserted: Option<Bson>,
    failure: Option<(Code, String)>,
}

impl LastOutcome {
    pub fn of(class: OperationClass, reply: RawDoc<'_>) -> LastOutcome {
        let upserted = first(reply, "upserted").and_then(|first| first.get("_id"));
        let n = reply.get("n").and_then(integer).unwrap_or(0);
        let is_update = class == OperationClass::Update;
        let failed = if reply.get("errmsg").is_some() { Some(reply) } else { None };
        let failed = failed
            .or_else(|| first(reply, "writeErrors"))
            .or_else(|| reply.get("writeConcernError")?.as_document());
        LastOutcome {
            n: if is_write(class) { n } else { 0 },
            updated_existing: is_update.then_some(n > 0 && upserted.is_none()),
            upserted: upserted.map(RawValue::to_bson),
            failure: failed.and_then(failure),
        }
    }

    pub fn rejected(error: &CommandError) -> LastOutcome {
        let failure = Some((error.code(), error.message().to_owned()));
        LastOutcome { failure, ..LastOutcome::default() }
    }

    pub fn append(&self, b: &mut DocBuilder) {
        if let Some(updated) = self.updated_existing {
            b.append_bool("updatedExisting", updated);
        }
        if let Some(id) = &self.upserted {
            b.append_bson("upserted", id);
        }
        b.append_bson("n", &i32::try_from(self.n).map_or(Bson::Int64(self.n), Bson::Int32));
        b.append_i32("syncMillis", 0);
        b.append("writtenTo", RawValue::Null);
        match &self.failure {
            None => _ = b.append("err", RawValue::Null),
            Some((code, message)) => {
                b.append_str("err", message);
                b.append_i32("code", code.number());
                b.append_str("codeName", &code.name());
            }
        }
    }
}

fn is_write(class: OperationClass) -> bool {
    use OperationClass::{Delete, Insert, Update};
    matches!(class, Insert | Update | Delete)
}

fn first<'a>(reply: RawDoc<'a>, list: &str) -> Option<RawDoc<'a>> {
    reply.get(list)?.as_array()?.nth(0)?.value().as_document()
}

fn failure(error: RawDoc<'_>) -> Option<(Code, String)> {
    let code = error.get("code").and_then(integer).and_then(|code| i32::try_from(code).ok())?;
    let message = error.get("errmsg").and_then(RawValue::as_str).unwrap_or_default();
    Some((Code::from_number(code), message.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{DocBuf, doc};

    #[test]
    fn write_concern_error_is_a_failure() {
        let error = doc! { "code": 64, "errmsg": "waiting for replication timed out" };
        let reply = DocBuf::from(&doc! { "n": 1, "writeConcernError": error, "ok": 1.0 });

        let outcome = LastOutcome::of(OperationClass::Insert, reply.as_raw());
        assert_eq!(outcome.failure.map(|(code, _)| code.number()), Some(64));
    }
}
