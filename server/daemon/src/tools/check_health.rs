//! `--checkHealth`: asking the server of the same settings whether it is alive, for whoever watches a
//! container that has no other program in it.

use crate::process::exit::FatalError;
use quire_config::exit::{BAD_OPTIONS, FAILURE};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::time::Duration;

/// Whoever watches has a shorter one.
const PATIENCE: Duration = Duration::from_secs(10);

/// Far more than a status takes.
const LINE_BYTES_MAX: u64 = 1024;

/// Fails unless the server that has this port for HTTP says that it is well.
pub(crate) fn run(http: Option<SocketAddr>) -> Result<(), FatalError> {
    let address = http.map(within_this_machine).ok_or_else(|| {
        let message = "--checkHealth needs the port where the server tells: --httpPort";
        FatalError::new(BAD_OPTIONS, message)
    })?;
    let status = status(address).map_err(|error| {
        FatalError::new(FAILURE, format!("no server tells of its health at {address}: {error}"))
    })?;
    if status.contains(" 200 ") {
        return Ok(());
    }
    Err(FatalError::new(FAILURE, format!("the server at {address} says '{status}'")))
}

/// A server that listens on all addresses listens on this one.
fn within_this_machine(mut address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    address
}

/// The first line of the answer.
fn status(address: SocketAddr) -> io::Result<String> {
    let mut server = TcpStream::connect_timeout(&address, PATIENCE)?;
    server.set_read_timeout(Some(PATIENCE))?;
    server.write_all(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")?;
    let mut line = String::new();
    BufReader::new(server.take(LINE_BYTES_MAX)).read_line(&mut line)?;
    Ok(line.trim_end().to_owned())
}
