//! Command replies and error replies.
//!
//! A command appends its own fields; the dispatcher adds `ok` and the fields common to all replies.

use crate::reply_memory::ReplyMemory;
use quire_bson::{DocBuf, DocBuilder, Document, RawDoc};
use quire_compat::emulated_version::{EmulatedVersion, error_wording};
use quire_errors::CommandError;

pub const WRITE_CONCERN_ERROR: &str = "writeConcernError";

const INITIAL_CAPACITY: usize = 512;

/// A complete reply, ready to send.
pub struct FinishedReply {
    pub body: DocBuf,
    /// True if the server will run the request again and send another reply (`moreToCome`).
    pub more: bool,
    /// The reply's reservation against the server's memory limit, released once the reply has been
    /// sent.
    pub memory: ReplyMemory,
}

impl FinishedReply {
    pub fn of(body: DocBuf) -> FinishedReply {
        FinishedReply { body, more: false, memory: ReplyMemory::default() }
    }
}

/// The fields of a successful reply, excluding `ok`.
pub struct Reply {
    builder: DocBuilder,
    /// Whether another reply to the same request follows (`moreToCome`).
    pub more: bool,
    /// A write concern error, reported alongside the results with `ok: 1`.
    pub write_concern_error: Option<CommandError>,
    /// True if this reply came from the primary, which has already waited for the read and write
    /// concerns.
    pub is_from_primary: bool,
    pub memory: ReplyMemory,
}

impl Reply {
    /// Returns an empty reply, which is sent as `{ok: 1}`.
    pub fn ok() -> Reply {
        Reply::from_builder(DocBuilder::in_buffer(Vec::with_capacity(INITIAL_CAPACITY)))
    }

    pub fn from_builder(builder: DocBuilder) -> Reply {
        Reply {
            builder,
            more: false,
            write_concern_error: None,
            is_from_primary: false,
            memory: ReplyMemory::default(),
        }
    }

    pub fn with(fill: impl FnOnce(&mut DocBuilder)) -> Reply {
        let mut reply = Reply::ok();
        fill(&mut reply.builder);
        reply
    }

    /// Creates a reply from a document; for use outside the hot path.
    pub fn of(doc: &Document) -> Reply {
        Reply::with(|builder| {
            for (key, value) in doc {
                builder.append_bson(key, value);
            }
        })
    }

    pub fn bytes(&self) -> usize {
        self.builder.len()
    }

    pub fn builder(&mut self) -> &mut DocBuilder {
        &mut self.builder
    }

    pub fn finish(self) -> DocBuf {
        self.builder.finish()
    }
}

/// Appends `code`, `codeName`, `errmsg` and the error's extra fields.
pub fn append_error(builder: &mut DocBuilder, version: EmulatedVersion, error: &CommandError) {
    builder.append_i32("code", error.code().number());
    builder.append_str("codeName", &error_wording::code_name(version, error.code()));
    builder.append_str("errmsg", &error_wording::message(version, error));
    append_extra(builder, error);
}

fn append_extra(builder: &mut DocBuilder, error: &CommandError) {
    for element in RawDoc::from_validated(error.extra()) {
        builder.append_element(element);
    }
}

/// Attaches a `writeConcernError` to a command error.
pub fn with_write_concern_error(
    error: CommandError,
    version: EmulatedVersion,
    unmet: &CommandError,
) -> CommandError {
    let mut extra = DocBuilder::new();
    append_extra(&mut extra, &error);
    extra.append_with(WRITE_CONCERN_ERROR, |b| append_error(b, version, unmet));
    error.with_extra(extra.finish().into_bytes())
}

/// Returns the `writeConcernError` that [`with_write_concern_error`] has attached.
pub fn attached_write_concern_error(error: &CommandError) -> Option<RawDoc<'_>> {
    let extra = RawDoc::from_validated(error.extra());
    extra.get(WRITE_CONCERN_ERROR)?.as_document()
}

/// Builds a complete error reply with the default emulated version, for callers without access to
/// the server.
pub fn error_reply(error: &CommandError) -> DocBuf {
    let mut builder = DocBuilder::new();
    append_failure(&mut builder, EmulatedVersion::default(), error);
    append_labels(&mut builder, error.labels());
    builder.finish()
}

/// Appends `ok: 0` and the error's fields.
pub fn append_failure(builder: &mut DocBuilder, version: EmulatedVersion, error: &CommandError) {
    builder.append_f64("ok", 0.0);
    builder.append_str("errmsg", &error_wording::message(version, error));
    builder.append_i32("code", error.code().number());
    builder.append_str("codeName", &error_wording::code_name(version, error.code()));
    append_extra(builder, error);
}

/// Appends `errorLabels`, unless there are none.
pub fn append_labels(builder: &mut DocBuilder, labels: &[&str]) {
    if !labels.is_empty() {
        builder.append_array("errorLabels", |list| {
            for label in labels {
                list.push(quire_bson::RawValue::String(label));
            }
        });
    }
}

/// Appends the fields of one `writeErrors` entry.
pub fn append_write_error(builder: &mut DocBuilder, index: usize, error: &CommandError) {
    builder.append_i32("index", i32::try_from(index).unwrap_or(i32::MAX));
    builder.append_i32("code", error.code().number());
    append_extra(builder, error);
    builder.append_str("errmsg", error.message());
}
