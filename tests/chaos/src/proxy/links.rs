//! The state of each directed link between nodes and clients: open or cut, and its delay.
//!
//! One direction can be cut while the other stays open.

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Party {
    Node(usize),
    Clients,
}

impl Party {
    fn index(self) -> usize {
        match self {
            Party::Node(node) => node + 1,
            Party::Clients => 0,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProxyLink {
    pub(crate) open: bool,
    pub(crate) delay: Duration,
}

impl ProxyLink {
    pub(crate) const HEALTHY: ProxyLink = ProxyLink { open: true, delay: Duration::ZERO };
    pub(crate) const CUT: ProxyLink = ProxyLink { open: false, delay: Duration::ZERO };
}

type Table = Vec<Vec<ProxyLink>>;

#[derive(Clone)]
pub(crate) struct ProxyLinks {
    table: Arc<watch::Sender<Table>>,
}

impl ProxyLinks {
    pub(crate) fn healthy(nodes: usize) -> ProxyLinks {
        // All clients together count as one party.
        let parties = nodes + 1;
        let table = vec![vec![ProxyLink::HEALTHY; parties]; parties];
        ProxyLinks { table: Arc::new(watch::Sender::new(table)) }
    }

    pub(crate) fn set(&self, from: Party, to: Party, link: ProxyLink) {
        self.table.send_modify(|table| table[from.index()][to.index()] = link);
    }

    pub(crate) fn set_bidirectional(&self, one: Party, other: Party, link: ProxyLink) {
        self.set(one, other, link);
        self.set(other, one, link);
    }

    pub(crate) fn heal(&self) {
        self.table.send_modify(|table| {
            for row in table {
                row.fill(ProxyLink::HEALTHY);
            }
        });
    }

    pub(crate) fn directed(&self, from: Party, to: Party) -> DirectedLink {
        DirectedLink { table: self.table.subscribe(), from: from.index(), to: to.index() }
    }
}

#[derive(Clone)]
pub(crate) struct DirectedLink {
    table: watch::Receiver<Table>,
    from: usize,
    to: usize,
}

impl DirectedLink {
    fn link(&self) -> ProxyLink {
        self.table.borrow()[self.from][self.to]
    }

    pub(crate) fn delay(&self) -> Duration {
        self.link().delay
    }

    /// Waits until traffic may flow on this link. Never returns once the test run has ended.
    pub(crate) async fn until_open(&self) {
        let (from, to) = (self.from, self.to);
        let mut table = self.table.clone();
        if table.wait_for(|table| table[from][to].open).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
