//! What a command answers.
//!
//! Owns the reply under construction. A command appends its fields; `ok` and what belongs to every
//! reply is added by the dispatcher.

use crate::reply_memory::ReplyMemory;
use quire_bson::{DocBuf, DocBuilder, Document, RawDoc};
use quire_compat::persona::{Persona, wording};
use quire_errors::CommandError;

pub const WRITE_CONCERN_ERROR: &str = "writeConcernError";

/// What a short reply takes with all that belongs to every one.
const USUAL_BYTES: usize = 512;

/// One reply.
pub struct Answer {
    pub body: DocBuf,
    /// Another reply to the same request follows: run it again.
    pub more: bool,
    /// Given back when the client has read it.
    pub memory: ReplyMemory,
}

impl Answer {
    /// A short one, and the only one.
    pub fn of(body: DocBuf) -> Answer {
        Answer { body, more: false, memory: ReplyMemory::default() }
    }
}

/// The fields of a successful reply, but for `ok`.
pub struct Reply {
    builder: DocBuilder,
    /// The reply is one of several to the same request: the next one is asked for at once.
    pub more: bool,
    /// A command-level failure that comes with results: `ok` stays 1.
    pub write_concern_error: Option<CommandError>,
    /// The primary gave it when it was asked from here. It has waited as the concerns ask.
    pub is_from_primary: bool,
    /// What it takes of the server's memory.
    pub memory: ReplyMemory,
}

impl Reply {
    /// Nothing but `ok: 1`.
    pub fn ok() -> Reply {
        Reply::begun(DocBuilder::in_buffer(Vec::with_capacity(USUAL_BYTES)))
    }

    /// A reply of which some fields are there already.
    pub fn begun(builder: DocBuilder) -> Reply {
        Reply {
            builder,
            more: false,
            write_concern_error: None,
            is_from_primary: false,
            memory: ReplyMemory::default(),
        }
    }

    /// A reply whose fields `fill` appends.
    pub fn with(fill: impl FnOnce(&mut DocBuilder)) -> Reply {
        let mut reply = Reply::ok();
        fill(&mut reply.builder);
        reply
    }

    /// A reply assembled off the hot path.
    pub fn of(doc: &Document) -> Reply {
        Reply::with(|builder| {
            for (key, value) in doc {
                builder.append_bson(key, value);
            }
        })
    }

    /// Its bytes so far.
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
pub fn append_error(builder: &mut DocBuilder, persona: Persona, error: &CommandError) {
    builder.append_i32("code", error.code().number());
    builder.append_str("codeName", &wording::code_name(persona, error.code()));
    builder.append_str("errmsg", &wording::message(persona, error));
    append_extra(builder, error);
}

fn append_extra(builder: &mut DocBuilder, error: &CommandError) {
    for element in RawDoc::from_validated(error.extra()) {
        builder.append_element(element);
    }
}

/// A failure, and beside it that the write concern was not met either.
pub fn with_write_concern_error(
    error: CommandError,
    persona: Persona,
    unmet: &CommandError,
) -> CommandError {
    let mut extra = DocBuilder::new();
    append_extra(&mut extra, &error);
    extra.append_with(WRITE_CONCERN_ERROR, |b| append_error(b, persona, unmet));
    error.with_extra(extra.finish().into_bytes())
}

/// The whole reply of a failed command, where nothing is known of the server that failed.
pub fn error_reply(error: &CommandError) -> DocBuf {
    let mut builder = DocBuilder::new();
    append_failure(&mut builder, Persona::default(), error);
    append_labels(&mut builder, error.labels());
    builder.finish()
}

/// Appends what the reply of a failed command begins with.
pub fn append_failure(builder: &mut DocBuilder, persona: Persona, error: &CommandError) {
    builder.append_f64("ok", 0.0);
    builder.append_str("errmsg", &wording::message(persona, error));
    builder.append_i32("code", error.code().number());
    builder.append_str("codeName", &wording::code_name(persona, error.code()));
    append_extra(builder, error);
}

/// The labels of an error.
pub fn append_labels(builder: &mut DocBuilder, labels: &[&str]) {
    if !labels.is_empty() {
        builder.append_array("errorLabels", |list| {
            for label in labels {
                list.push(quire_bson::RawValue::String(label));
            }
        });
    }
}

/// One entry of `writeErrors`.
pub fn append_write_error(builder: &mut DocBuilder, index: usize, error: &CommandError) {
    builder.append_i32("index", i32::try_from(index).unwrap_or(i32::MAX));
    builder.append_i32("code", error.code().number());
    append_extra(builder, error);
    builder.append_str("errmsg", error.message());
}
