//! Identifies whether a proxied connection comes from a node or a client.
//!
//! All connections come from the loopback address, so the owning process is looked up in `/proc`.

use std::collections::HashMap;
use std::fmt::Write;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

#[derive(Clone, Default)]
pub(crate) struct NodeProcesses {
    ids: Arc<Mutex<Vec<Option<u32>>>>,
    latest_scan: Arc<Mutex<Option<SocketScan>>>,
}

struct SocketScan {
    started: Instant,
    sockets: SocketTable,
    /// Maps the target of each open file descriptor to its node.
    owners: HashMap<PathBuf, usize>,
}

impl NodeProcesses {
    pub(crate) fn set(&self, node: usize, process: Option<u32>) {
        let mut ids = self.ids.lock().unwrap_or_else(PoisonError::into_inner);
        if ids.len() <= node {
            ids.resize(node + 1, None);
        }
        ids[node] = process;
    }

    /// Returns the node that owns the socket with these local and remote addresses.
    ///
    /// Blocks while it scans `/proc`. Concurrent callers share a scan; otherwise the reconnections
    /// after a fault would time out faster than the proxy could identify them.
    pub(super) fn owner_of(&self, own: SocketAddr, other: SocketAddr) -> Option<usize> {
        let requested = Instant::now();
        let mut latest_scan = self.latest_scan.lock().unwrap_or_else(PoisonError::into_inner);
        if latest_scan.as_ref().is_none_or(|scan| scan.started <= requested) {
            *latest_scan = self.scan();
        }

        let scan = latest_scan.as_ref()?;
        let socket = scan.sockets.inode(own, other)?;
        scan.owners.get(&PathBuf::from(format!("socket:[{socket}]"))).copied()
    }

    fn scan(&self) -> Option<SocketScan> {
        let started = Instant::now();
        let sockets = SocketTable::parse(&fs::read_to_string("/proc/net/tcp").ok()?);

        let ids = self.ids.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut owners = HashMap::new();
        for (node, process) in ids.into_iter().enumerate() {
            let Some(process) = process else { continue };
            owners.extend(open_files(process).map(|target| (target, node)));
        }
        Some(SocketScan { started, sockets, owners })
    }
}

/// The contents of `/proc/net/tcp`, indexed by local and remote address.
///
/// The file lists every socket of the machine, which can be tens of thousands during a test run.
/// Searching it for each connection would delay handshakes until they time out.
struct SocketTable {
    /// Maps the two address columns to the columns that follow them.
    rows: HashMap<String, String>,
}

impl SocketTable {
    fn parse(text: &str) -> SocketTable {
        const ADDRESSES_WIDTH: usize = "0100007F:4E20 0100007F:9C41".len();
        const TIME_WAIT: &str = " 06";

        let rows = text.lines().filter_map(|line| {
            let (_number, columns) = line.split_once(':')?;
            let (addresses, rest) = columns.trim_start().split_at_checked(ADDRESSES_WIDTH)?;
            (!rest.starts_with(TIME_WAIT)).then(|| (addresses.to_owned(), rest.to_owned()))
        });
        SocketTable { rows: rows.collect() }
    }

    fn inode(&self, own: SocketAddr, other: SocketAddr) -> Option<&str> {
        let addresses = format!("{} {}", proc_format(own)?, proc_format(other)?);
        // Skip the state, queue, timer, retransmission, uid and timeout columns.
        self.rows.get(&addresses)?.split_whitespace().nth(6)
    }
}

/// Formats an address as `/proc/net/tcp` does: the IP's bytes reversed and the port, in
/// hexadecimal.
fn proc_format(address: SocketAddr) -> Option<String> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    let mut text = String::new();
    for byte in ip.octets().iter().rev() {
        write!(text, "{byte:02X}").ok()?;
    }
    write!(text, ":{:04X}", address.port()).ok()?;
    Some(text)
}

fn open_files(process: u32) -> impl Iterator<Item = PathBuf> {
    let descriptors = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten();
    descriptors.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn inode_is_found_by_endpoints() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   \
                     uid  timeout inode\n   0: 0100007F:4E20 0100007F:9C41 01 00000000:00000000 \
                     00:00000000 00000000     0        0 4711 1 0000000000000000\n";
        let (own, other) = ("127.0.0.1:20000".parse().unwrap(), "127.0.0.1:40001".parse().unwrap());
        let sockets = SocketTable::parse(table);
        assert_eq!(sockets.inode(own, other), Some("4711"));
        assert_eq!(sockets.inode(other, own), None);
    }

    #[test]
    fn connection_is_attributed_to_its_process() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (own, other) = (near.local_addr().unwrap(), near.peer_addr().unwrap());
        let processes = NodeProcesses::default();
        assert_eq!(processes.owner_of(own, other), None);
        processes.set(2, Some(std::process::id()));
        assert_eq!(processes.owner_of(own, other), Some(2));
        assert_eq!(processes.owner_of(other, "127.0.0.1:1".parse().unwrap()), None);
    }
}
