//! The recording file format: concatenated BSON documents, as `mongodump` writes and `bsondump`
//! reads them.
//!
//! | header field | meaning |
//! |---|---|
//! | `quireRecording` | the format version: 1 |
//! | `version` | the MongoDB version that the server emulates |
//! | `at` | the start time, by the server's clock |
//!
//! Each following document is one exchange:
//!
//! | field | meaning |
//! |---|---|
//! | `at` | when the reply was ready; exchanges are in this order |
//! | `connection` `application` | the connection id, and the application name if the client sent one |
//! | `database` `command` | the request; document sequences are inlined as arrays |
//! | `silent` | `true` if the client requested no reply |
//! | `reply` | the reply; otherwise absent if the connection was closed instead |
//!
//! A recording that reached its size limit ends with `{full: true}`.

use quire_bson::{DocBuf, DocBuilder, Document, RawDoc, RawValue, doc};
use quire_protocol::Request;

const FORMAT_VERSION: i32 = 1;

/// Wire protocol fields that are left out of recordings. `$clusterTime` is omitted because it
/// contains a signature made with a secret key.
const MESSAGE_FIELDS: &[&str] = &["$clusterTime", "$db"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordingHeader {
    pub version: String,
    pub at_millis: i64,
}

impl RecordingHeader {
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut start = DocBuilder::new();
        start.append_i32("quireRecording", FORMAT_VERSION);
        start.append_str("version", &self.version);
        start.append("at", RawValue::DateTime(self.at_millis));
        start.finish().into_bytes()
    }

    /// Parses the header. Returns the format version as an error if it is unsupported, and `None`
    /// if the file is not a recording.
    pub(crate) fn read(first: RawDoc<'_>) -> Option<Result<RecordingHeader, i32>> {
        let Some(RawValue::Int32(format_version)) = first.get("quireRecording") else {
            return None;
        };
        if format_version != FORMAT_VERSION {
            return Some(Err(format_version));
        }
        let version = first.get("version")?.as_str()?.to_owned();
        Some(Ok(RecordingHeader { version, at_millis: at(first)? }))
    }
}

/// Returns the marker that ends a recording which reached its size limit.
pub fn full_marker() -> Vec<u8> {
    DocBuf::from(&doc! { "full": true }).into_bytes()
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ExchangeOutcome<T> {
    Reply(T),
    /// The client requested no reply (`moreToCome`).
    NoReply,
    /// The server closed the connection instead of replying.
    HangUp,
}

/// A request and its reply, ready to be recorded.
#[derive(Debug)]
pub struct ServedExchange<'a> {
    pub at_millis: i64,
    pub connection: i64,
    pub application: Option<&'a str>,
    pub request: &'a Request,
    pub outcome: ExchangeOutcome<RawDoc<'a>>,
}

impl ServedExchange<'_> {
    /// Appends the encoded exchange to `out`.
    pub fn write(&self, out: Vec<u8>) -> Vec<u8> {
        let mut exchange = DocBuilder::in_buffer(out);
        exchange.append("at", RawValue::DateTime(self.at_millis));
        exchange.append_i64("connection", self.connection);
        if let Some(application) = self.application {
            exchange.append_str("application", application);
        }
        exchange.append_str("database", self.request.database());
        exchange.append_with("command", |command| {
            copy(self.request.body(), command);
            for sequence in self.request.sequences() {
                command.append_array(sequence.name, |items| {
                    for document in sequence.documents {
                        items.push_doc(document);
                    }
                });
            }
        });
        match self.outcome {
            ExchangeOutcome::Reply(reply) => {
                exchange.append_with("reply", |own| copy(reply, own));
            }
            ExchangeOutcome::NoReply => {
                exchange.append_bool("silent", true);
            }
            ExchangeOutcome::HangUp => {}
        }
        exchange.finish_buffer()
    }
}

fn copy(source: RawDoc<'_>, out: &mut DocBuilder) {
    for field in source {
        if !MESSAGE_FIELDS.contains(&field.key()) {
            out.append_element(field);
        }
    }
}

/// A request and its outcome, read from a recording.
#[derive(Clone, Debug, PartialEq)]
pub struct Exchange {
    pub at_millis: i64,
    pub application: Option<String>,
    pub database: String,
    pub command: Document,
    pub outcome: ExchangeOutcome<Document>,
}

impl Exchange {
    pub(crate) fn read(exchange: RawDoc<'_>) -> Option<Exchange> {
        let reply = exchange.get("reply").and_then(RawValue::as_document);
        let outcome = match (reply, exchange.get("silent")) {
            (Some(reply), _) => ExchangeOutcome::Reply(reply.to_document()),
            (None, Some(_)) => ExchangeOutcome::NoReply,
            (None, None) => ExchangeOutcome::HangUp,
        };
        let application = exchange.get("application").and_then(RawValue::as_str);
        Some(Exchange {
            at_millis: at(exchange)?,
            application: application.map(str::to_owned),
            database: exchange.get("database")?.as_str()?.to_owned(),
            command: exchange.get("command")?.as_document()?.to_document(),
            outcome,
        })
    }

    pub fn name(&self) -> &str {
        name_of(&self.command)
    }
}

pub(crate) fn name_of(command: &Document) -> &str {
    command.keys().next().map_or("", String::as_str)
}

fn at(document: RawDoc<'_>) -> Option<i64> {
    match document.get("at") {
        Some(RawValue::DateTime(millis)) => Some(millis),
        _ => None,
    }
}
