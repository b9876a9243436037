//! A TCP proxy in front of each node, for simulating network faults.
//!
//! A link that is cut in [`ProxyLinks`] behaves like a network that drops all packets: traffic
//! stalls until the link heals, and neither side receives an error.

mod links;
mod origin;
mod pump;

pub(crate) use links::{Party, ProxyLink, ProxyLinks};
pub(crate) use origin::NodeProcesses;

use quire_harness::{TestFailure, TestResult};
use std::net::{Ipv4Addr, SocketAddr};
use tokio::net::{TcpListener, TcpStream};

pub(crate) async fn serve(
    node: usize,
    node_port: u16,
    port: u16,
    links: ProxyLinks,
    processes: NodeProcesses,
) -> TestResult<()> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let listener =
        TcpListener::bind(address).await.map_err(TestFailure::during("binding the proxy port"))?;
    tokio::spawn(async move {
        // Ignore accept errors: they affect one connection or are temporary.
        loop {
            if let Ok((near, peer)) = listener.accept().await {
                let processes = processes.clone();
                let links = links.clone();
                tokio::spawn(async move {
                    let lookup =
                        tokio::task::spawn_blocking(move || processes.owner_of(peer, address));
                    let Ok(owner) = lookup.await else { return };

                    let from = owner.map_or(Party::Clients, Party::Node);
                    connect(near, from, node, node_port, links).await;
                });
            }
        }
    });
    Ok(())
}

async fn connect(near: TcpStream, from: Party, node: usize, node_port: u16, links: ProxyLinks) {
    let (forward, back) =
        (links.directed(from, Party::Node(node)), links.directed(Party::Node(node), from));
    forward.until_open().await;
    match TcpStream::connect((Ipv4Addr::LOCALHOST, node_port)).await {
        Ok(far) => {
            let _ = (near.set_nodelay(true), far.set_nodelay(true));
            pump::forward_bidirectional(near, far, forward, back).await;
        }
        Err(_) => {
            back.until_open().await;
            pump::reset(near);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, Instant};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// Long enough for data to cross the proxy if the link were open.
    const SOON: Duration = Duration::from_millis(200);

    async fn echo() -> (ProxyLinks, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let node_port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut read, mut write) = stream.split();
                    let _ = tokio::io::copy(&mut read, &mut write).await;
                });
            }
        });
        let links = ProxyLinks::healthy(3);
        let port = quire_harness::free_port();
        serve(1, node_port, port, links.clone(), NodeProcesses::default()).await.unwrap();
        (links, TcpStream::connect(("127.0.0.1", port)).await.unwrap())
    }

    async fn read_byte(stream: &mut TcpStream) -> Option<u8> {
        tokio::time::timeout(quire_harness::HANG_TIMEOUT, stream.read_u8()).await.ok()?.ok()
    }

    async fn receives_nothing(stream: &mut TcpStream) -> bool {
        tokio::time::timeout(SOON, stream.read_u8()).await.is_err()
    }

    #[tokio::test]
    async fn cut_link_stalls_data_until_healed() {
        let directions = [(Party::Clients, Party::Node(1)), (Party::Node(1), Party::Clients)];
        for (from, to) in directions {
            let (links, mut stream) = echo().await;
            stream.write_u8(1).await.unwrap();
            assert_eq!(read_byte(&mut stream).await, Some(1));
            links.set(from, to, ProxyLink::CUT);
            stream.write_u8(2).await.unwrap();
            assert!(receives_nothing(&mut stream).await);
            links.heal();
            assert_eq!(read_byte(&mut stream).await, Some(2));
        }
    }

    #[tokio::test]
    async fn cut_affects_only_its_link() {
        let (links, mut stream) = echo().await;
        links.set_bidirectional(Party::Node(0), Party::Node(1), ProxyLink::CUT);
        stream.write_u8(1).await.unwrap();
        assert_eq!(read_byte(&mut stream).await, Some(1));
    }

    #[tokio::test]
    async fn slow_link_delays_data() {
        let (links, mut stream) = echo().await;
        let delay = Duration::from_millis(60);
        links.set(Party::Clients, Party::Node(1), ProxyLink { open: true, delay });
        let begun = Instant::now();
        stream.write_u8(1).await.unwrap();
        assert_eq!(read_byte(&mut stream).await, Some(1));
        assert!(begun.elapsed() >= delay);
    }

    #[tokio::test]
    async fn connection_failure_is_reported_unless_cut() {
        let links = ProxyLinks::healthy(3);
        let ports = [quire_harness::free_port(), quire_harness::free_port()];
        serve(1, ports[0], ports[1], links.clone(), NodeProcesses::default()).await.unwrap();
        let mut stream = TcpStream::connect(("127.0.0.1", ports[1])).await.unwrap();
        let end = tokio::time::timeout(quire_harness::HANG_TIMEOUT, stream.read_u8()).await;
        assert!(end.expect("the connection ends in time").is_err());
        links.set(Party::Clients, Party::Node(1), ProxyLink::CUT);
        let mut stream = TcpStream::connect(("127.0.0.1", ports[1])).await.unwrap();
        assert!(receives_nothing(&mut stream).await);
    }
}
