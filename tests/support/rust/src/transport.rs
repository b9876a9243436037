//! Plain TCP or TLS transport for test connections.

use crate::HANG_TIMEOUT;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;

pub(crate) enum TestTransport {
    Plain(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl TestTransport {
    pub(crate) fn open(port: u16, tls: Option<&Arc<ClientConfig>>) -> io::Result<TestTransport> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(HANG_TIMEOUT))?;
        stream.set_write_timeout(Some(HANG_TIMEOUT))?;
        let Some(config) = tls else { return Ok(TestTransport::Plain(stream)) };
        let name = ServerName::from(Ipv4Addr::LOCALHOST);
        let session = ClientConnection::new(config.clone(), name).map_err(io::Error::other)?;
        let mut stream = StreamOwned::new(session, stream);
        while stream.conn.is_handshaking() {
            stream.conn.complete_io(&mut stream.sock)?;
        }
        Ok(TestTransport::Tls(Box::new(stream)))
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        match self {
            TestTransport::Plain(stream) => stream,
            TestTransport::Tls(stream) => &stream.sock,
        }
    }
}

impl Read for TestTransport {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        match self {
            TestTransport::Plain(stream) => stream.read(bytes),
            TestTransport::Tls(stream) => stream.read(bytes),
        }
    }
}

impl Write for TestTransport {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            TestTransport::Plain(stream) => stream.write(bytes),
            TestTransport::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            TestTransport::Plain(stream) => stream.flush(),
            TestTransport::Tls(stream) => stream.flush(),
        }
    }
}
