//! A server being benchmarked: its address, protocol and process ids. The
//! processes are owned elsewhere.

use crate::stream::Store;
use rustls::ClientConfig;
use std::net::SocketAddr;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct BenchTarget {
    pub(crate) address: SocketAddr,
    /// The ids of the server's processes.
    pub(crate) processes: Vec<u32>,
    pub(crate) protocol: TargetProtocol,
    pub(crate) store: Arc<Store>,
}

#[derive(Clone, Debug)]
pub(crate) enum TargetProtocol {
    OpMsg,
    Encrypted(Arc<ClientConfig>),
}
