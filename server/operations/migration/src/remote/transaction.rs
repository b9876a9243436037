//! Transactions in MongoDB. Each stays on one connection, as `mongos` requires.

use super::Remote;
use super::pool::PooledConnection;
use crate::document::reopen;
use mongodb::bson::Uuid;
use parking_lot::Mutex;
use quire_bson::{DocBuf, Document, doc};
use quire_errors::Result;
use quire_protocol::ClientReply;
use std::sync::Arc;

/// A logical session in MongoDB, with the number of its latest transaction.
#[derive(Clone, Copy)]
pub(super) struct RemoteSession {
    id: Uuid,
    transaction_number: i64,
}

impl Remote {
    pub(crate) async fn start_transaction(&self) -> Result<RemoteTransaction> {
        let connection = self.pool.check_out().await?;

        let idle = self.idle_session.lock().take();
        let mut session =
            idle.unwrap_or_else(|| RemoteSession { id: Uuid::new(), transaction_number: 0 });
        session.transaction_number += 1;

        let idle_session = self.idle_session.clone();
        Ok(RemoteTransaction { connection, session, idle_session, is_open: false })
    }
}

/// A transaction in MongoDB. Dropping it without a commit aborts it.
pub(crate) struct RemoteTransaction {
    connection: PooledConnection,
    session: RemoteSession,
    idle_session: Arc<Mutex<Option<RemoteSession>>>,
    /// Whether a statement has been sent, and the commit has not succeeded.
    is_open: bool,
}

impl RemoteTransaction {
    pub(super) async fn run(&mut self, database: &str, command: DocBuf) -> Result<ClientReply> {
        let mut statement = reopen(command);
        for (name, value) in &self.arguments() {
            statement.append_bson(name, value);
        }
        if !self.is_open {
            statement.append_bool("startTransaction", true);
            self.is_open = true;
        }

        self.connection.run(database, statement.finish()).await
    }

    /// Commits with majority write concern. After an error, the outcome is unknown.
    pub(crate) async fn commit(mut self) -> Result<()> {
        if self.is_open {
            let command = doc! { "commitTransaction": 1, "writeConcern": { "w": "majority" } };
            self.run("admin", DocBuf::from(&command)).await?;
            self.is_open = false;
        }

        *self.idle_session.lock() = Some(self.session);
        Ok(())
    }

    fn arguments(&self) -> Document {
        let RemoteSession { id, transaction_number } = self.session;
        doc! { "lsid": { "id": id }, "txnNumber": transaction_number, "autocommit": false }
    }
}

impl Drop for RemoteTransaction {
    fn drop(&mut self) {
        if self.is_open {
            let mut abort = doc! { "abortTransaction": 1 };
            abort.extend(self.arguments());
            self.connection.release_with_cleanup("admin".to_owned(), abort);
        }
    }
}
