//! A blocking TCP client for replaying recordings.
//!
//! Each recorded application has its own connection, since fail points may select by application
//! name. Like drivers, it sends documents as OP_MSG document sequences, because a batch can exceed
//! the maximum document size.

use crate::exchange::ExchangeOutcome;
use crate::play::ReplayTarget;
use quire_bson::{Bson, DocBuf, DocBuilder, Document, RawDoc, doc};
use quire_protocol::{
    ClientReply, DecodeLimits, HEADER_BYTES, Header, MESSAGE_BYTES_MAX, MessageFlags, MsgRequest,
};
use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// The command fields that are sent as document sequences.
const SEQUENCES: &[&str] = &["deletes", "documents", "nsInfo", "ops", "updates"];

/// Maximum number of open connections, one per application.
const CONNECTIONS_MAX: usize = 100;

const IO_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct SocketServer {
    address: String,
    connections: HashMap<Option<String>, ServerSocket>,
}

impl SocketServer {
    pub fn at(address: String) -> SocketServer {
        SocketServer { address, connections: HashMap::new() }
    }
}

impl ReplayTarget for SocketServer {
    fn send_command(
        &mut self,
        application: Option<&str>,
        database: &str,
        command: &Document,
    ) -> io::Result<ExchangeOutcome<Document>> {
        let key = application.map(str::to_owned);
        let mut socket = match self.connections.remove(&key) {
            Some(socket) => socket,
            None => ServerSocket::open(&self.address, application)?,
        };
        match socket.exchange(database, command) {
            Ok(reply) => {
                if self.connections.len() >= CONNECTIONS_MAX {
                    self.connections.clear();
                }
                self.connections.insert(key, socket);
                Ok(ExchangeOutcome::Reply(reply))
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(error),
            // Treat any other I/O error as a closed connection. If the server is down, the next
            // connection attempt reports it.
            Err(_) => Ok(ExchangeOutcome::HangUp),
        }
    }
}

#[derive(Debug)]
struct ServerSocket(TcpStream);

impl ServerSocket {
    /// Connects and sends a handshake with the application's name.
    fn open(address: &str, application: Option<&str>) -> io::Result<ServerSocket> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(IO_TIMEOUT))?;
        stream.set_write_timeout(Some(IO_TIMEOUT))?;
        let mut socket = ServerSocket(stream);
        let driver = doc! { "name": "quired", "version": env!("CARGO_PKG_VERSION") };
        let mut client = doc! { "driver": driver, "os": { "type": std::env::consts::OS } };
        if let Some(name) = application {
            client.insert("application", doc! { "name": name });
        }
        // Use the legacy `isMaster`, which every server version supports. Ignore errors, since a
        // fail point may make the handshake fail.
        let _ = socket.exchange("admin", &doc! { "isMaster": 1, "client": client });
        Ok(socket)
    }

    fn exchange(&mut self, database: &str, command: &Document) -> io::Result<Document> {
        let message = message(database, command);
        self.0.write_all(&message)?;
        let mut reply = Vec::new();
        self.read_up_to(&mut reply, HEADER_BYTES)?;
        let header = Header::parse(&reply, MESSAGE_BYTES_MAX).map_err(invalid)?;
        let header = header.ok_or(io::ErrorKind::UnexpectedEof)?;
        self.read_up_to(&mut reply, header.message_bytes)?;
        let reply = ClientReply::decode(reply, DecodeLimits::default()).map_err(invalid)?;
        Ok(reply.body().to_document())
    }

    fn read_up_to(&mut self, reply: &mut Vec<u8>, bytes: usize) -> io::Result<()> {
        let missing = bytes.saturating_sub(reply.len()) as u64;
        Read::take(&mut self.0, missing).read_to_end(reply)?;
        if reply.len() < bytes { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
    }
}

fn message(database: &str, command: &Document) -> Vec<u8> {
    let mut body = DocBuilder::new();
    let mut sequences: Vec<(&str, Vec<DocBuf>)> = Vec::new();
    for (field, value) in command {
        match sequence(field, value) {
            Some(documents) => sequences.push((field.as_str(), documents)),
            None => {
                body.append_bson(field, value);
            }
        }
    }
    body.append_str("$db", database);
    let body = body.finish();
    let views = sequences.iter().map(|(field, documents)| {
        (*field, documents.iter().map(DocBuf::as_raw).collect::<Vec<RawDoc<'_>>>())
    });
    let views: Vec<(&str, Vec<RawDoc<'_>>)> = views.collect();
    let slices: Vec<(&str, &[RawDoc<'_>])> =
        views.iter().map(|(field, documents)| (*field, documents.as_slice())).collect();
    let mut message = Vec::new();
    let flags = MessageFlags::NONE;
    MsgRequest { request_id: 1, flags, body: body.as_raw(), sequences: &slices }
        .write(&mut message);
    message
}

/// Returns a field's documents if it is sent as a document sequence.
fn sequence(field: &str, value: &Bson) -> Option<Vec<DocBuf>> {
    let items = value.as_array().filter(|items| SEQUENCES.contains(&field) && !items.is_empty())?;
    items.iter().map(|item| item.as_document().map(DocBuf::from)).collect()
}

fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::{SocketServer, message};
    use crate::exchange::ExchangeOutcome;
    use crate::play::ReplayTarget;
    use quire_bson::doc;
    use quire_protocol::{
        DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, ReplyTo, decode, write_reply,
    };
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn documents_are_sent_as_sequences() {
        let command =
            doc! { "insert": "c", "documents": [{ "_id": 1 }, { "_id": 2 }], "ordered": false };
        let request = decode(message("shop", &command), DecodeLimits::default()).unwrap();
        assert_eq!(request.sequence("documents").unwrap().len(), 2);
        let body = request.body().to_document();
        assert_eq!(body, doc! { "insert": "c", "ordered": false, "$db": "shop" });
        let strange = doc! { "insert": "c", "documents": [1] };
        let request = decode(message("shop", &strange), DecodeLimits::default()).unwrap();
        assert_eq!(request.sequences().count(), 0);
    }

    /// A fake server that replies to each command, but disconnects on one named `last`.
    fn serve(mut stream: TcpStream) {
        let mut frames = FrameBuffer::new();
        let mut part = [0; 1000];
        loop {
            while let Some(message) = frames.next_message(MESSAGE_BYTES_MAX).unwrap() {
                let request = decode(message, DecodeLimits::default()).unwrap();
                if request.command_name() == "last" {
                    return;
                }
                let mut reply = Vec::new();
                let reply_to = ReplyTo::msg(request.request_id(), request.flags(), None);
                write_reply(&mut reply, reply_to, 1, MESSAGE_BYTES_MAX, |body| {
                    body.append_str("heard", request.command_name());
                })
                .unwrap();
                stream.write_all(&reply).unwrap();
            }
            let read = stream.read(&mut part).unwrap();
            assert_ne!(read, 0, "the client stays connected");
            frames.read_buffer().extend_from_slice(&part[..read]);
        }
    }

    #[test]
    fn client_reconnects_after_connection_closes() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let mut server = SocketServer::at(listener.local_addr().unwrap().to_string());
        let serving = std::thread::spawn(move || {
            for _ in 0..2 {
                serve(listener.accept().unwrap().0);
            }
        });
        for _ in 0..2 {
            for name in ["ping", "find"] {
                let answered =
                    server.send_command(Some("till"), "shop", &doc! { name: 1 }).unwrap();
                assert_eq!(answered, ExchangeOutcome::Reply(doc! { "heard": name }));
            }
            let answered = server.send_command(Some("till"), "shop", &doc! { "last": 1 }).unwrap();
            assert_eq!(answered, ExchangeOutcome::HangUp);
        }
        serving.join().unwrap();
        assert!(
            server.send_command(None, "shop", &doc! { "ping": 1 }).is_err(),
            "the listener is closed"
        );
    }
}
