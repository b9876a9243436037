//! The state of each directed link between nodes and clients: open or cut, and its delay.
//!
//! One direction can be cut while the other stays open.

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

pub(crate) const NODES: usize = 3;

/// The number of network endpoints: each node, plus one for all clients together.
const PARTIES: usize = NODES + 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Party {
    Node(usize),
    Clients,
}

impl Party {
    fn index(self) -> usize {
        match self {
            Party::Node(node) => node.min(NODES - 1),
            Party::Clients => NODES,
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

type Table = [[ProxyLink; PARTIES]; PARTIES];

#[derive(Clone)]
pub(crate) struct ProxyLinks {
    table: Arc<watch::Sender<Table>>,
}

impl ProxyLinks {
    pub(crate) fn healthy() -> ProxyLinks {
        ProxyLinks { table: Arc::new(watch::Sender::new([[ProxyLink::HEALTHY; PARTIES]; PARTIES])) }
    }

    pub(crate) fn set(&self, from: Party, to: Party, link: ProxyLink) {
        self.table.send_modify(|table| table[from.index()][to.index()] = link);
    }

    pub(crate) fn set_bidirectional(&self, one: Party, other: Party, link: ProxyLink) {
        self.set(one, other, link);
        self.set(other, one, link);
    }

    pub(crate) fn heal(&self) {
        self.table.send_replace([[ProxyLink::HEALTHY; PARTIES]; PARTIES]);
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
