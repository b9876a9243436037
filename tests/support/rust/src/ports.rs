//! Port reservation, for servers that must know their port in advance or keep it across restarts.
//!
//! A reservation is a socket that is bound but does not listen. Linux then assigns the port to no
//! other socket of any process, and refuses connections to it. A server can still listen on it,
//! because both sockets set `SO_REUSEADDR`.

use rustix::net::{
    AddressFamily, SocketFlags, SocketType, bind, getsockname, socket_with, sockopt,
};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;

/// A loopback port that is reserved until this value is dropped.
pub struct ReservedPort {
    address: SocketAddr,
    _socket: OwnedFd,
}

impl ReservedPort {
    /// Reserves a port that the kernel selects.
    pub fn any() -> ReservedPort {
        ReservedPort::at(0).expect("a free port")
    }

    /// Reserves the given port. Fails if it is in use or reserved.
    pub fn at(port: u16) -> io::Result<ReservedPort> {
        let socket =
            socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;

        // Bind before allowing reuse, so that two reservations conflict.
        bind(&socket, &SocketAddr::from((Ipv4Addr::LOCALHOST, port)))?;
        sockopt::set_socket_reuseaddr(&socket, true)?;

        let address = getsockname(&socket)?.try_into()?;
        Ok(ReservedPort { address, _socket: socket })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn number(&self) -> u16 {
        self.address.port()
    }
}

/// Returns a port that stays reserved until this process exits.
pub fn free_port() -> u16 {
    Box::leak(Box::new(ReservedPort::any())).number()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn port_stays_reserved_across_restarts() {
        let port = ReservedPort::any();
        assert!(TcpStream::connect(port.address()).is_err());

        for _ in 0..2 {
            assert!(ReservedPort::at(port.number()).is_err());
            let _listener = TcpListener::bind(port.address()).unwrap();
            TcpStream::connect(port.address()).unwrap();
        }
    }
}
