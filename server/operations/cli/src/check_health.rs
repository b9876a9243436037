//! `--checkHealth`: probes the `/livez` endpoint of a server with the same settings, for
//! containers that have no HTTP client.

use quire_config::exit::{BAD_OPTIONS, FAILURE};
use quire_process::exit::FatalError;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::time::Duration;

/// Connect and read timeout of the health check. The supervisor that runs the check usually has a
/// shorter timeout of its own.
const TIMEOUT: Duration = Duration::from_secs(10);

const LINE_BYTES_MAX: u64 = 1024;

/// Succeeds only if the server at this HTTP address reports that it needs no restart.
pub fn run(http: Option<SocketAddr>) -> Result<(), FatalError> {
    let address = http.map(unspecified_to_loopback).ok_or_else(|| {
        let message = "--checkHealth requires --httpPort";
        FatalError::new(BAD_OPTIONS, message)
    })?;

    let status = status(address).map_err(|error| {
        FatalError::new(FAILURE, format!("health check request to {address} failed: {error}"))
    })?;
    if status.contains(" 200 ") {
        return Ok(());
    }
    Err(FatalError::new(
        FAILURE,
        format!("health check failed: the server at {address} returned '{status}'"),
    ))
}

fn unspecified_to_loopback(mut address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    address
}

/// Requests `/livez` and returns the HTTP status line.
fn status(address: SocketAddr) -> io::Result<String> {
    let mut server = TcpStream::connect_timeout(&address, TIMEOUT)?;
    server.set_read_timeout(Some(TIMEOUT))?;
    server.write_all(b"GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")?;

    let mut line = String::new();
    BufReader::new(server.take(LINE_BYTES_MAX)).read_line(&mut line)?;
    Ok(line.trim_end().to_owned())
}
