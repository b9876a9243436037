//! Compares the replies of two servers to the same command.
//!
//! Ignored differences: server-generated ids that map one-to-one, clock-derived times, field order,
//! numbers in error messages, and the content of diagnostic replies. The id mapping is learned
//! during the comparison.

use crate::exchange::{ExchangeOutcome, name_of};
use crate::id_mapping::{GeneratedId, IdMapping};
use crate::run_time::RunTime;
use quire_bson::{Bson, DocBuf, Document, RawValue, shell_value};
use std::mem::discriminant;

/// Reply metadata fields, which are not compared.
const REPLY_METADATA_FIELDS: &[&str] = &[
    "$clusterTime",
    "$configTime",
    "$gleStats",
    "$topologyTime",
    "electionId",
    "lastCommittedOpTime",
    "ok",
    "opTime",
    "operationTime",
    "topologyVersion",
];

/// Diagnostic commands whose replies describe the server or its host. Only success or the error
/// code is compared.
const DIAGNOSTIC_COMMANDS: &[&str] = &[
    "buildInfo",
    "collStats",
    "connPoolStats",
    "connectionStatus",
    "currentOp",
    "dataSize",
    "dbStats",
    "explain",
    "features",
    "getCmdLineOpts",
    "getDiagnosticData",
    "getLog",
    "getParameter",
    "hostInfo",
    "listCommands",
    "lockInfo",
    "profile",
    "quireClock",
    "replSetGetConfig",
    "replSetGetStatus",
    "serverStatus",
    "setParameter",
    "top",
    "usersInfo",
    "validate",
    "whatsmyuri",
];

/// Diagnostic aggregation stages. For pipelines that start with one, only success or the error code
/// is compared.
const DIAGNOSTIC_STAGES: &[&str] = &[
    "$collStats",
    "$currentOp",
    "$indexStats",
    "$listLocalSessions",
    "$listSessions",
    "$planCacheStats",
    "$queryStats",
];

/// The size fields of `listDatabases`, which are not compared.
const SIZES: &[&str] = &["sizeOnDisk", "totalSize", "totalSizeMb"];

const DISPLAY_CHARS_MAX: usize = 160;

/// The first difference between two replies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplyDifference {
    /// The field path in the reply; empty for the whole reply.
    pub location: String,
    pub expected: String,
    pub found: String,
}

impl ReplyDifference {
    fn new(expected: String, found: String) -> ReplyDifference {
        ReplyDifference { location: String::new(), expected, found }
    }

    fn within(mut self, field: &str) -> ReplyDifference {
        self.location = match self.location.is_empty() {
            true => field.to_owned(),
            false => [field, ".", &self.location].concat(),
        };
        self
    }
}

type Compared = Result<(), ReplyDifference>;

/// The state for comparing the replies of two servers: the mapping between their generated ids, and
/// the time span of each server's run (the reference server first).
pub(crate) struct Comparison<'a> {
    pub(crate) names: &'a mut IdMapping,
    pub(crate) runs: [RunTime; 2],
}

impl Comparison<'_> {
    /// Compares two responses to a command.
    pub(crate) fn responses(
        &mut self,
        command: &Document,
        expected: &ExchangeOutcome<Document>,
        found: &ExchangeOutcome<Document>,
    ) -> Compared {
        match (expected, found) {
            (ExchangeOutcome::Reply(expected), ExchangeOutcome::Reply(found)) => {
                self.replies(command, expected, found)
            }
            (ExchangeOutcome::NoReply, _) | (_, ExchangeOutcome::NoReply) => Ok(()),
            (ExchangeOutcome::HangUp, ExchangeOutcome::HangUp) => Ok(()),
            _ => Err(ReplyDifference::new(outcome(expected), outcome(found))),
        }
    }

    /// Learns the id mapping between two servers by comparing the same command as sent to each.
    pub(crate) fn learn(&mut self, expected: &Document, found: &Document) {
        // Compare only to learn the id mappings. Differences between the commands are ignored.
        let _ = self.documents(expected, found, &[]);
    }

    fn replies(&mut self, command: &Document, expected: &Document, found: &Document) -> Compared {
        self.learn_beforehand(expected, found);
        if code(expected) != code(found) {
            let [expected, found] = [expected, found].map(summarise);
            return Err(ReplyDifference::new(expected, found));
        }
        if is_diagnostic(command) {
            return Ok(());
        }
        if name_of(command).eq_ignore_ascii_case("listDatabases") {
            let [expected, found] = [expected, found].map(without_sizes);
            return self.documents(&expected, &found, REPLY_METADATA_FIELDS);
        }
        self.documents(expected, found, REPLY_METADATA_FIELDS)
    }

    /// Maps one server's cursor ids and operation times to the other's. Later commands need the
    /// mapping even if these replies differ.
    fn learn_beforehand(&mut self, expected: &Document, found: &Document) {
        let [own, other] = [expected, found].map(|reply| {
            reply.get_document("cursor").and_then(|cursor| cursor.get_i64("id")).unwrap_or(0)
        });
        if own != 0 && other != 0 {
            self.names.match_or_insert(GeneratedId::Cursor(own), GeneratedId::Cursor(other));
        }
        let [own, other] = [expected, found].map(|reply| reply.get_timestamp("operationTime"));
        if let (Ok(own), Ok(other)) = (own, other) {
            self.names.insert_time(own, other);
        }
    }

    /// Compares two documents field by field. Scalars are compared before nested values, because
    /// they give clearer differences and contain the generated ids.
    fn documents(&mut self, expected: &Document, found: &Document, ignored: &[&str]) -> Compared {
        let counts = |field: &str| !ignored.contains(&field);
        for nested in [false, true] {
            let fields = expected.iter().filter(|(field, value)| {
                let is_nested = matches!(value, Bson::Document(_) | Bson::Array(_));
                is_nested == nested && counts(field)
            });
            for (field, value) in fields {
                let compared = match found.get(field) {
                    Some(other) => self.values(field, value, other),
                    None => Err(ReplyDifference::new(display_value(value), "nothing".to_owned())),
                };
                compared.map_err(|difference| difference.within(field))?;
            }
        }
        let more = found.iter().find(|(field, _)| counts(field) && !expected.contains_key(field));
        match more {
            None => Ok(()),
            Some((field, value)) => {
                Err(ReplyDifference::new("nothing".to_owned(), display_value(value)).within(field))
            }
        }
    }

    fn values(&mut self, field: &str, expected: &Bson, found: &Bson) -> Compared {
        let is_same = match (expected, found) {
            (Bson::Document(expected), Bson::Document(found)) => {
                return self.documents(expected, found, &[]);
            }
            (Bson::Array(expected), Bson::Array(found)) => {
                return self.arrays(field, expected, found);
            }
            (Bson::String(expected), Bson::String(found)) if field == "errmsg" => {
                wording(expected).eq(wording(found))
            }
            (Bson::DateTime(expected), Bson::DateTime(found)) => {
                self.same_time(expected.timestamp_millis(), found.timestamp_millis())
            }
            (Bson::Timestamp(expected), Bson::Timestamp(found)) => {
                self.names.insert_time(*expected, *found);
                let millis = |seconds: u32| i64::from(seconds) * 1000;
                self.same_time(millis(expected.time), millis(found.time))
            }
            (Bson::Double(expected), Bson::Double(found)) => {
                expected == found || expected.to_bits() == found.to_bits()
            }
            _ => self.same_id(field, expected, found),
        };
        if is_same { Ok(()) } else { Err(describe_difference(expected, found)) }
    }

    fn arrays(&mut self, field: &str, expected: &[Bson], found: &[Bson]) -> Compared {
        if expected.len() != found.len() {
            let [expected, found] = [expected, found].map(|items| match items.len() {
                1 => "1 item".to_owned(),
                count => format!("{count} items"),
            });
            return Err(ReplyDifference::new(expected, found));
        }
        for (location, (expected, found)) in expected.iter().zip(found).enumerate() {
            let compared = self.values(field, expected, found);
            compared.map_err(|difference| difference.within(&location.to_string()))?;
        }
        Ok(())
    }

    fn same_time(&self, expected: i64, found: i64) -> bool {
        let [own, other] = self.runs;
        own.matches(expected, other, found)
    }

    fn same_id(&mut self, field: &str, expected: &Bson, found: &Bson) -> bool {
        match (GeneratedId::of(field, expected), GeneratedId::of(field, found)) {
            // Cursor ids match only if they are equal or were paired earlier. Do not record a new
            // pair here, because most 64-bit integers are not cursor ids.
            (Some(own @ GeneratedId::Cursor(_)), Some(other @ GeneratedId::Cursor(_))) => {
                own == other || self.names.contains_pair(&own, &other)
            }
            (Some(own @ GeneratedId::Token(_)), Some(other @ GeneratedId::Token(_))) => {
                self.names.insert_alias(own, other);
                true
            }
            (Some(own), Some(other)) => {
                discriminant(&own) == discriminant(&other) && self.names.match_or_insert(own, other)
            }
            _ => expected == found,
        }
    }
}

fn is_diagnostic(command: &Document) -> bool {
    let name = name_of(command);
    if DIAGNOSTIC_COMMANDS.iter().any(|known| known.eq_ignore_ascii_case(name)) {
        return true;
    }
    let stages = command.get_array("pipeline").ok();
    let first = stages.and_then(|stages| stages.first()?.as_document());
    first.is_some_and(|stage| DIAGNOSTIC_STAGES.contains(&name_of(stage)))
}

fn without_sizes(reply: &Document) -> Document {
    let mut kept = reply.clone();
    for size in SIZES {
        kept.remove(size);
    }
    for database in kept.get_array_mut("databases").into_iter().flatten() {
        if let Bson::Document(database) = database {
            database.remove("sizeOnDisk");
        }
    }
    kept
}

/// Returns an error message's words, omitting those that contain digits (such as ids and times).
fn wording(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()))
}

fn code(reply: &Document) -> Option<i32> {
    let is_ok = match reply.get("ok") {
        Some(Bson::Double(ok)) => *ok == 1.0,
        Some(Bson::Int32(ok)) => *ok == 1,
        Some(Bson::Int64(ok)) => *ok == 1,
        _ => false,
    };
    (!is_ok).then(|| reply.get_i32("code").unwrap_or_default())
}

fn summarise(reply: &Document) -> String {
    match code(reply) {
        None => "ok".to_owned(),
        Some(code) => {
            truncate_text(format!("error {code}: {}", reply.get_str("errmsg").unwrap_or_default()))
        }
    }
}

fn outcome(answered: &ExchangeOutcome<Document>) -> String {
    match answered {
        ExchangeOutcome::Reply(reply) => summarise(reply),
        ExchangeOutcome::NoReply | ExchangeOutcome::HangUp => "no reply".to_owned(),
    }
}

/// Describes two unequal values, adding their types if they print identically.
fn describe_difference(expected: &Bson, found: &Bson) -> ReplyDifference {
    let [was, is] = [expected, found].map(display_value);
    if was != is {
        return ReplyDifference::new(was, is);
    }
    let with_type = |value: &Bson| format!("{was} ({:?})", value.element_type());
    ReplyDifference::new(with_type(expected), with_type(found))
}

/// Formats a value in shell syntax, truncated if it is long.
fn display_value(value: &Bson) -> String {
    let value = DocBuf::of_value(value);
    truncate_text(shell_value(
        value.as_raw().nth(0).map_or(RawValue::Null, |element| element.value()),
    ))
}

pub(crate) fn truncate_text(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(DISPLAY_CHARS_MAX) {
        text.truncate(end);
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests;
