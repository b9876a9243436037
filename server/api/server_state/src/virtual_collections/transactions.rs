//! The `config.transactions` virtual collection: session records of retryable writes and
//! transactions.

use super::VirtualCollection;
use crate::context::Context;
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_documents::{Namespace, ReadView, SessionHeader, SessionKey};
use quire_errors::Result;
use quire_execution::{DocumentGenerator, local_failure};
use std::ops::ControlFlow;

/// Maximum storage keys scanned per batch.
const KEYS_MAX: usize = 256;

pub fn open(context: &Context<'_>, _: &Namespace) -> Option<VirtualCollection> {
    context.server.replica_set()?;
    Some(VirtualCollection::from_makers(Transactions::default))
}

#[derive(Default)]
struct Transactions {
    after: Option<SessionKey>,
    ended: bool,
}

impl DocumentGenerator for Transactions {
    fn next_batch(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let mut output = Vec::new();
        if self.ended {
            return Ok(output);
        }
        let mut make = |session: SessionKey, header: SessionHeader| {
            output.push(document(&session, &header));
            ControlFlow::Continue(())
        };
        let next = view.scan_sessions(self.after, KEYS_MAX, &mut make).map_err(local_failure)?;
        self.ended = next.is_none();
        self.after = next;
        Ok(output)
    }
}

fn document(session: &SessionKey, header: &SessionHeader) -> DocBuf {
    let time = header.revision;
    let mut output = DocBuilder::new();
    output.append_with("_id", |id| {
        id.append("id", RawValue::Binary { subtype: 4, bytes: &session.id });
        id.append("uid", RawValue::Binary { subtype: 0, bytes: &session.user });
    });
    output.append_i64("txnNum", header.txn_number);
    output.append_with("lastWriteOpTime", |last| {
        let (time, increment) = (time.seconds(), time.increment());
        last.append("ts", RawValue::Timestamp { time, increment });
        last.append_i64("t", i64::try_from(header.term.0).unwrap_or(i64::MAX));
    });
    output.append("lastWriteDate", RawValue::DateTime(header.wall_millis));
    if header.is_transaction() {
        output.append_str("state", "committed");
    }
    output.finish()
}
