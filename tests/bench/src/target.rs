//! The target of a measurement window: its address, protocol and processes.
//!
//! A target does not own its processes.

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

/// How the generator connects to a target.
#[derive(Clone, Debug)]
pub(crate) enum TargetProtocol {
    OpMsg,
    /// OP_MSG over TLS.
    Encrypted(Arc<ClientConfig>),
    /// OP_MSG through the official Rust driver.
    Driver,
}
