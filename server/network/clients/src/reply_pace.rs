//! The `proxyTest` command field: sends a reply late and in pieces, like the proxy in the drivers'
//! specification tests.
//!
//! With test commands enabled, the server handles the field itself and removes it from the command.
//! The `actions` run in order, and the rest of the reply is sent afterwards.
//!
//! | action field | meaning |
//! |---|---|
//! | `delayMs` | wait this long first |
//! | `sendBytes` | then send this many bytes |
//! | `sendAll` | or send all remaining bytes |

use quire_bson::{Number, RawDoc, RawValue};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};

pub(crate) const FIELD: &str = "proxyTest";

/// A schedule for sending one reply in delayed chunks.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ReplyPace(Vec<PaceStep>);

#[derive(Debug, PartialEq, Eq)]
struct PaceStep {
    delay: Duration,
    bytes: usize,
}

impl ReplyPace {
    /// Parses the `proxyTest` field of a command. Returns `None` if it is missing or invalid.
    pub(crate) fn read(command: RawDoc<'_>) -> Option<ReplyPace> {
        let actions = command.get(FIELD)?.as_document()?.get("actions")?.as_array()?;
        let steps = actions.iter().map(|action| PaceStep::read(action.value().as_document()?));
        steps.collect::<Option<Vec<_>>>().map(ReplyPace)
    }

    pub(crate) async fn send(
        self,
        stream: &mut (impl AsyncWrite + Unpin),
        mut reply: &[u8],
    ) -> io::Result<()> {
        for PaceStep { delay, bytes } in self.0 {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            let (piece, rest) = reply.split_at(bytes.min(reply.len()));
            stream.write_all(piece).await?;
            // Flush now, because the TLS layer would otherwise buffer this part of the reply.
            stream.flush().await?;
            reply = rest;
        }
        stream.write_all(reply).await?;
        stream.flush().await
    }
}

impl PaceStep {
    fn read(action: RawDoc<'_>) -> Option<PaceStep> {
        let mut step = PaceStep { delay: Duration::ZERO, bytes: 0 };
        for field in action {
            let value = field.value();
            let count = || u64::try_from(Number::from_raw(value)?.to_i64_clamped()).ok();
            match field.key() {
                "delayMs" => step.delay = Duration::from_millis(count()?),
                "sendBytes" => step.bytes = step.bytes.max(usize::try_from(count()?).ok()?),
                "sendAll" if matches!(value, RawValue::Boolean(true)) => step.bytes = usize::MAX,
                "sendAll" => {}
                _ => return None,
            }
        }
        Some(step)
    }
}

#[cfg(test)]
mod tests {
    use super::{PaceStep, ReplyPace};
    use quire_bson::{Bson, DocBuf, bson, doc};
    use std::time::Duration;

    fn read(actions: Bson) -> Option<ReplyPace> {
        ReplyPace::read(DocBuf::from(&doc! { "proxyTest": { "actions": actions } }).as_raw())
    }

    #[test]
    fn actions_parse_into_delays_and_sizes() {
        let steps = [(0, 1), (200, 0), (5, usize::MAX)];
        let steps = steps.map(|(delay, bytes)| {
            let delay = Duration::from_millis(delay);
            PaceStep { delay, bytes }
        });
        let actions = bson!([
            { "sendBytes": 1 }, { "delayMs": 200_i64 }, { "delayMs": 5, "sendAll": true },
        ]);
        assert_eq!(read(actions), Some(ReplyPace(steps.into())));
    }

    #[test]
    fn invalid_actions_are_ignored() {
        for actions in [
            bson!(1),
            bson!([1]),
            bson!([{ "delay": 1 }]),
            bson!([{ "delayMs": -1 }]),
            bson!([{ "sendBytes": "all" }]),
        ] {
            assert_eq!(read(actions.clone()), None, "{actions}");
        }
    }
}
