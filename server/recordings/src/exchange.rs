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

const FORM: i32 = 1;

/// Message-level fields that are not recorded. `$clusterTime` contains a signature made with a key.
const OF_THE_MESSAGE: &[&str] = &["$clusterTime", "$db"];

/// The header of a recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordingStart {
    /// The emulated version, such as `8.0`.
    pub version: String,
    pub at_millis: i64,
}

impl RecordingStart {
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut start = DocBuilder::new();
        start.append_i32("quireRecording", FORM);
        start.append_str("version", &self.version);
        start.append("at", RawValue::DateTime(self.at_millis));
        start.finish().into_bytes()
    }

    /// Parses the header. Returns the format version as an error if it is unsupported, and `None`
    /// if the file is not a recording.
    pub(crate) fn read(first: RawDoc<'_>) -> Option<Result<RecordingStart, i32>> {
        let Some(RawValue::Int32(form)) = first.get("quireRecording") else { return None };
        if form != FORM {
            return Some(Err(form));
        }
        let version = first.get("version")?.as_str()?.to_owned();
        Some(Ok(RecordingStart { version, at_millis: at(first)? }))
    }
}

/// Returns the marker that ends a recording which reached its size limit.
pub fn full_mark() -> Vec<u8> {
    DocBuf::from(&doc! { "full": true }).into_bytes()
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Answered<T> {
    Reply(T),
    /// The client requested no reply (`moreToCome`).
    Silence,
    /// The server closed the connection instead of replying.
    HangUp,
}

/// A request and its outcome, borrowed from the server for recording.
#[derive(Debug)]
pub struct ServedExchange<'a> {
    pub at_millis: i64,
    pub connection: i64,
    pub application: Option<&'a str>,
    pub request: &'a Request,
    pub answered: Answered<RawDoc<'a>>,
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
        match self.answered {
            Answered::Reply(reply) => {
                exchange.append_with("reply", |own| copy(reply, own));
            }
            Answered::Silence => {
                exchange.append_bool("silent", true);
            }
            Answered::HangUp => {}
        }
        exchange.finish_buffer()
    }
}

fn copy(said: RawDoc<'_>, out: &mut DocBuilder) {
    for field in said {
        if !OF_THE_MESSAGE.contains(&field.key()) {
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
    pub answered: Answered<Document>,
}

impl Exchange {
    pub(crate) fn read(exchange: RawDoc<'_>) -> Option<Exchange> {
        let reply = exchange.get("reply").and_then(RawValue::as_document);
        let answered = match (reply, exchange.get("silent")) {
            (Some(reply), _) => Answered::Reply(reply.to_document()),
            (None, Some(_)) => Answered::Silence,
            (None, None) => Answered::HangUp,
        };
        let application = exchange.get("application").and_then(RawValue::as_str);
        Some(Exchange {
            at_millis: at(exchange)?,
            application: application.map(str::to_owned),
            database: exchange.get("database")?.as_str()?.to_owned(),
            command: exchange.get("command")?.as_document()?.to_document(),
            answered,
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
