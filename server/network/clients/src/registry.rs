//! The registry of open connections, which lets the server close them.
//!
//! A connection's task is cancelled at its next await point, as if the client had disconnected, and
//! its current work is dropped. The operation of a congested tenant first waits for a turn.

use parking_lot::Mutex;
use quire_request::client::Client;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;

#[derive(Debug, Default)]
pub struct ConnectionRegistry {
    open: Mutex<BTreeMap<i64, Open>>,
}

#[derive(Debug)]
struct Open {
    client: Arc<Client>,
    end: oneshot::Sender<()>,
}

/// A guard that keeps a connection registered.
pub(crate) struct ConnectionRegistration {
    connections: Arc<ConnectionRegistry>,
    id: i64,
    end: oneshot::Receiver<()>,
}

impl ConnectionRegistry {
    pub(crate) fn register(self: &Arc<Self>, client: &Arc<Client>) -> ConnectionRegistration {
        let (sender, receiver) = oneshot::channel();
        self.open.lock().insert(client.id, Open { client: client.clone(), end: sender });
        ConnectionRegistration { connections: self.clone(), id: client.id, end: receiver }
    }

    pub fn clients(&self) -> Vec<Arc<Client>> {
        self.open.lock().values().map(|open| open.client.clone()).collect()
    }

    /// Closes the connections whose client satisfies `matches`.
    pub fn close_where(&self, matches: &dyn Fn(&Client) -> bool) {
        let ended: Vec<Open> = {
            let mut open = self.open.lock();
            open.extract_if(.., |_, open| matches(&open.client)).map(|(_, open)| open).collect()
        };
        for open in ended {
            // Ignore a send error: it means that the connection is already closing.
            let _ = open.end.send(());
        }
    }
}

impl ConnectionRegistration {
    /// Completes when the connection must close.
    pub(crate) async fn ended(&mut self) {
        // The registry always sends before dropping the sender, so the signal cannot be lost.
        let _ = (&mut self.end).await;
    }
}

impl Drop for ConnectionRegistration {
    fn drop(&mut self) {
        self.connections.open.lock().remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::ConnectionRegistry;
    use quire_request::client::Client;
    use std::sync::Arc;
    use tokio::time::{Duration, timeout};

    #[tokio::test]
    async fn only_matching_connections_are_closed() {
        let connections = Arc::new(ConnectionRegistry::default());
        let (client, member) = (Arc::new(Client::new(1, None)), Arc::new(Client::new(2, None)));
        let (mut one, mut two) = (connections.register(&client), connections.register(&member));
        member.note_internal();
        connections.close_where(&|client| !client.is_internal());
        one.ended().await;
        let delay = Duration::from_millis(20);
        assert!(timeout(delay, two.ended()).await.is_err());
        drop((one, two));
        assert!(connections.open.lock().is_empty());
    }
}
