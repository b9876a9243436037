//! Handling of messages that cannot be decoded.
//!
//! As in mongod, a well-framed message with invalid content gets an error reply, and a protocol
//! violation closes the connection.

use crate::compressed::Compression;
use crate::header::{Header, MESSAGE_BYTES_MAX, OpCode};
use crate::op_msg::{self, MessageFlags};
use crate::reply::{OpenReply, ReplyTo, ReplyTooLarge};
use crate::violation::Violation;
use quire_bson::{DocBuilder, RawValue};
use quire_errors::CommandError;

/// The outcome for a message that could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejected {
    /// Send this error reply and keep the connection open.
    WithReply(MessageRejection),
    /// Close the connection without replying.
    Closed(Violation),
}

impl From<Violation> for Rejected {
    fn from(violation: Violation) -> Rejected {
        Rejected::Closed(violation)
    }
}

/// The response sent before closing a connection for [`Violation::Http`].
pub const HTTP_RESPONSE: &[u8] = b"HTTP/1.0 200 OK\r\nConnection: close\r\n\
    Content-Type: text/plain\r\nContent-Length: 85\r\n\r\n\
    It looks like you are trying to access MongoDB over HTTP on the native driver port.\r\n";

/// The error reply to a rejected message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageRejection {
    /// How to address the error reply; `None` if the sender expects no reply (`moreToCome`).
    pub reply_to: Option<ReplyTo>,
    pub error: CommandError,
    shape: ErrorReplyFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ErrorReplyFormat {
    /// A command error reply: `{ok: 0, errmsg, code, codeName}`.
    Command,
    /// A legacy error reply, for OP_QUERY and OP_GET_MORE reads: `{$err, code, ok: 0}`.
    QueryFailure,
}

impl MessageRejection {
    /// Builds the error reply to a message that is not decoded. Returns `None` if it is unknown whether the client
    /// expects a reply, as for a compressed message. The caller must then close the connection, because a surplus reply
    /// would be taken for that of the next request.
    pub fn for_partial_message(received: &[u8], error: CommandError) -> Option<MessageRejection> {
        let header = Header::parse(received, usize::MAX).ok()??;
        match OpCode::from_number(header.op_code)? {
            OpCode::Msg => {
                let is_answered =
                    !op_msg::flags(received).ok()?.contains(MessageFlags::MORE_TO_COME);
                let reply_to = ReplyTo::msg(header.request_id, MessageFlags::NONE, None);
                Some(MessageRejection::command(is_answered.then_some(reply_to), error))
            }
            // Without the failure flag, the client of a legacy query would take the error for a result.
            OpCode::Query | OpCode::GetMore => {
                Some(MessageRejection::failed_query(ReplyTo::query(header.request_id, None), error))
            }
            OpCode::Insert | OpCode::Update | OpCode::Delete | OpCode::KillCursors => {
                Some(MessageRejection::command(None, error))
            }
            OpCode::Compressed | OpCode::Reply => None,
        }
    }

    /// Builds a command error reply. `reply_to` is `None` if the client expects no reply.
    pub fn command(reply_to: Option<ReplyTo>, error: CommandError) -> MessageRejection {
        MessageRejection { reply_to, error: shortened(error), shape: ErrorReplyFormat::Command }
    }

    /// Builds the "no longer supported" reply for the legacy op code named `op`.
    pub(crate) fn query_failure(reply_to: ReplyTo, op: &str) -> MessageRejection {
        let error = CommandError::location(
            5_739_101,
            format!(
                "{op} is no longer supported. The client driver may require an upgrade. \
                 For more details see https://dochub.mongodb.org/core/legacy-opcode-removal"
            ),
        );
        MessageRejection::failed_query(reply_to, error)
    }

    /// Builds the `$err` reply to an invalid legacy query.
    pub(crate) fn failed_query(reply_to: ReplyTo, error: CommandError) -> MessageRejection {
        MessageRejection {
            reply_to: Some(reply_to.with_query_failure()),
            error: shortened(error),
            shape: ErrorReplyFormat::QueryFailure,
        }
    }

    /// Suppresses the reply, for op codes that never get one.
    pub(crate) fn without_reply(self) -> MessageRejection {
        MessageRejection { reply_to: None, ..self }
    }

    /// Appends the error reply to `out`, if the client expects one. Returns the compression
    /// statistics.
    pub fn write(
        &self,
        out: &mut Vec<u8>,
        response_id: i32,
    ) -> Result<Option<Compression>, ReplyTooLarge> {
        let Some(reply_to) = self.reply_to else {
            return Ok(None);
        };
        let open = OpenReply::begin(out, reply_to, response_id, false);
        let mut builder = DocBuilder::in_buffer(std::mem::take(out));
        self.append_fields(&mut builder);
        *out = builder.finish_buffer();
        open.finish(out, MESSAGE_BYTES_MAX)
    }

    fn append_fields(&self, doc: &mut DocBuilder) {
        let code = self.error.code();
        match self.shape {
            ErrorReplyFormat::Command => doc
                .append_f64("ok", 0.0)
                .append_str("errmsg", self.error.message())
                .append_i32("code", code.number())
                .append_str("codeName", &code.name()),
            ErrorReplyFormat::QueryFailure => doc
                .append_str("$err", self.error.message())
                .append_i32("code", code.number())
                .append_f64("ok", 0.0),
        };
        if !self.error.labels().is_empty() {
            doc.append_array("errorLabels", |list| {
                for label in self.error.labels() {
                    list.push(RawValue::String(label));
                }
            });
        }
    }
}

/// Truncates the error's message. It can quote the request, and no memory is reserved for a rejection.
fn shortened(error: CommandError) -> CommandError {
    const TEXT_BYTES_MAX: usize = 2 << 10;

    let text = error.message();
    let (kept, _) = text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX));
    let kept = kept.to_owned();
    error.with_message(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_response_has_correct_content_length() {
        let text = std::str::from_utf8(HTTP_RESPONSE).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(head.ends_with(&format!("Content-Length: {}", body.len())), "{}", body.len());
    }

    #[test]
    fn rejection_quotes_little_of_its_request() {
        let reply_to = ReplyTo::query(1, None);
        let error = CommandError::bad_value("€".repeat(100_000));
        for rejection in [
            MessageRejection::command(Some(reply_to), error.clone()),
            MessageRejection::failed_query(reply_to, error),
        ] {
            let mut out = Vec::new();
            rejection.write(&mut out, 1).unwrap();
            assert!(out.len() < 4096);
        }
    }

    #[test]
    fn undecoded_message_is_answered_only_if_its_client_waits() {
        let reject = |op_code: OpCode, flags: i32| {
            let received = [100_000, 7, 0, op_code.number(), flags].map(i32::to_le_bytes).concat();
            let rejection =
                MessageRejection::for_partial_message(&received, CommandError::bad_value("no"))?;
            Some(rejection.reply_to.map(|_| rejection.shape))
        };

        assert_eq!(reject(OpCode::Msg, 0), Some(Some(ErrorReplyFormat::Command)));
        assert_eq!(reject(OpCode::Query, 0), Some(Some(ErrorReplyFormat::QueryFailure)));
        assert_eq!(reject(OpCode::GetMore, 0), Some(Some(ErrorReplyFormat::QueryFailure)));
        assert_eq!(reject(OpCode::Msg, 2), Some(None));
        assert_eq!(reject(OpCode::Insert, 0), Some(None));
        assert_eq!(reject(OpCode::Compressed, OpCode::Msg.number()), None);
    }

    #[test]
    fn rejection_without_reply_writes_nothing() {
        let mut out = vec![7];
        MessageRejection::command(None, CommandError::bad_value("no")).write(&mut out, 1).unwrap();
        assert_eq!(out, [7]);
    }
}
