//! A client that writes continuously and records its writes in a ledger.

use super::ledger::{InFlightWrite, LedgerRow, WriteLedger};
use super::{COLLECTION, DATABASE};
use quire_bson::{Document, doc};
use quire_harness::{Connection, failure};
use std::sync::mpsc::Sender;

const DUPLICATE_KEY: i32 = 11000;

pub(super) struct CrashWriter<'a> {
    connection: Connection,
    ledger: &'a mut WriteLedger,
}

impl<'a> CrashWriter<'a> {
    pub(super) fn new(connection: Connection, ledger: &'a mut WriteLedger) -> CrashWriter<'a> {
        CrashWriter { connection, ledger }
    }

    /// Writes until the connection breaks, signalling each acknowledged write.
    pub(super) fn write_until_killed(mut self, acknowledge: &Sender<()>) {
        for iteration in 0.. {
            let (id, new_row, command) = self.next_write(iteration);
            self.ledger.in_flight = Some(InFlightWrite { id, new_row });
            let Ok(reply) = self.connection.command(DATABASE, command) else { return };
            assert_eq!(failure(&reply), None, "{reply}");
            assert_eq!(reply.get_i32("n").ok(), Some(1), "{reply}");
            self.ledger.acknowledge();
            let _ = acknowledge.send(());
            if iteration % 16 == 0 && !self.check_duplicate_rejected(id) {
                return;
            }
        }
    }

    fn next_write(&mut self, iteration: u64) -> (i64, Option<LedgerRow>, Document) {
        let some = self.ledger.rows.iter().nth(usize::try_from(iteration % 7).unwrap_or(0));
        match (iteration % 5, some) {
            (2 | 3, Some((&id, row))) => {
                let row = LedgerRow { version: row.version + 1 };
                let document = WriteLedger::document(id, row);
                let update = doc! { "q": { "unique": id }, "u": { "$set": document } };
                (id, Some(row), doc! { "update": COLLECTION, "updates": [update] })
            }
            (4, Some((&id, _))) => {
                let delete = doc! { "q": { "_id": id }, "limit": 1 };
                (id, None, doc! { "delete": COLLECTION, "deletes": [delete] })
            }
            _ => {
                let (id, row) = (self.ledger.next_id, LedgerRow { version: 0 });
                self.ledger.next_id += 1;
                let document = WriteLedger::document(id, row);
                (id, Some(row), doc! { "insert": COLLECTION, "documents": [document] })
            }
        }
    }

    /// Asserts that a duplicate unique key is rejected. Returns false if the connection breaks.
    fn check_duplicate_rejected(&mut self, id: i64) -> bool {
        if !self.ledger.rows.contains_key(&id) {
            return true;
        }
        let document = doc! { "_id": format!("twin of {id}"), "unique": id };
        let command = doc! { "insert": COLLECTION, "documents": [document] };
        let Ok(reply) = self.connection.command(DATABASE, command) else { return false };
        let code = failure(&reply).map(|(code, _)| code);
        assert_eq!(code, Some(DUPLICATE_KEY), "{reply}");
        true
    }
}
