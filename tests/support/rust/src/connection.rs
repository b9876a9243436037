//! A minimal wire protocol client that can send commands or arbitrary bytes.

use crate::transport::TestTransport;
use quire_bson::{Bson, DocBuf, Document, RawDoc, doc};
use quire_protocol::{
    ClientReply, Compressor, DecodeLimits, HEADER_BYTES, MESSAGE_BYTES_MAX, MessageFlags,
    MsgRequest, QueryRequest, compress,
};
use rustls::ClientConfig;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::sync::Arc;

pub struct Connection {
    stream: TestTransport,
    last_id: i32,
}

impl Connection {
    pub fn open(port: u16) -> Connection {
        Connection::try_open(port).expect("the server accepts")
    }

    pub fn try_open(port: u16) -> io::Result<Connection> {
        Connection::open_with(port, None)
    }

    pub fn open_with(port: u16, tls: Option<&Arc<ClientConfig>>) -> io::Result<Connection> {
        Ok(Connection { stream: TestTransport::open(port, tls)?, last_id: 0 })
    }

    pub fn last_id(&self) -> i32 {
        self.last_id
    }

    pub fn next_id(&mut self) -> i32 {
        self.last_id += 1;
        self.last_id
    }

    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)?;
        self.stream.flush()
    }

    /// Shuts down the write half. Replies can still be received.
    pub fn shutdown_write(&self) -> io::Result<()> {
        self.stream.socket().shutdown(Shutdown::Write)
    }

    /// Aborts the connection with a TCP reset.
    pub fn reset(self) -> io::Result<()> {
        let at_once = Some(std::time::Duration::ZERO);
        rustix::net::sockopt::set_socket_linger(self.stream.socket(), at_once)?;
        Ok(())
    }

    pub fn send(
        &mut self,
        database: &str,
        mut command: Document,
        flags: MessageFlags,
        compressor: Option<Compressor>,
    ) -> io::Result<i32> {
        command.insert("$db", database);
        let request_id = self.next_id();
        let body = DocBuf::from(&command);
        let mut out = Vec::new();
        MsgRequest { request_id, flags, body: body.as_raw(), sequences: &[] }.write(&mut out);
        if let Some(compressor) = compressor {
            compress(&mut out, 0, compressor);
        }
        self.send_bytes(&out)?;
        Ok(request_id)
    }

    /// Sends a command as `OP_QUERY`, like a driver's initial handshake, and returns its request
    /// id.
    pub fn send_query(&mut self, database: &str, command: &Document) -> io::Result<i32> {
        let command = DocBuf::from(command);
        let request = QueryRequest {
            request_id: self.next_id(),
            flags: 0,
            namespace: &format!("{database}.$cmd"),
            number_to_return: -1,
            body: command.as_raw(),
        };
        let mut bytes = Vec::new();
        request.write(&mut bytes);
        self.send_bytes(&bytes)?;
        Ok(request.request_id)
    }

    /// Returns the next reply, or `None` if the server closed the connection.
    ///
    /// # Panics
    ///
    /// Panics on a malformed reply or a timeout.
    pub fn receive(&mut self) -> Option<ClientReply> {
        match self.read_message() {
            Ok(message) => {
                let reply = ClientReply::decode(message, DecodeLimits::default());
                Some(reply.unwrap_or_else(|fault| panic!("malformed reply: {fault}")))
            }
            Err(error) => {
                let waited =
                    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut);
                assert!(!waited, "timed out waiting for a reply or for the connection to close");
                None
            }
        }
    }

    fn read_message(&mut self) -> io::Result<Vec<u8>> {
        let mut message = vec![0; HEADER_BYTES];
        self.stream.read_exact(&mut message)?;
        let length = message.first_chunk().map_or(0, |bytes| i32::from_le_bytes(*bytes));
        let length = usize::try_from(length).unwrap_or(0);
        assert!(
            (HEADER_BYTES..=MESSAGE_BYTES_MAX).contains(&length),
            "invalid reply length {length}"
        );
        message.resize(length, 0);
        let (_, rest) = message.split_at_mut(HEADER_BYTES);
        self.stream.read_exact(rest)?;
        Ok(message)
    }

    pub fn read_to_end(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        if let Err(error) = self.stream.read_to_end(&mut bytes) {
            assert_eq!(error.kind(), io::ErrorKind::ConnectionReset, "{error}");
        }
        bytes
    }

    /// Runs a command. Returns `Err` if the connection breaks.
    pub fn command(&mut self, database: &str, command: Document) -> io::Result<Document> {
        let id = self.send(database, command, MessageFlags::NONE, None)?;
        let reply = self.receive().ok_or(io::ErrorKind::ConnectionReset)?;
        assert_eq!(reply.header().response_to, id, "the reply is for another request");
        Ok(reply.body().to_document())
    }

    /// Runs a command and returns its reply, successful or not. Panics if the connection breaks.
    pub fn reply(&mut self, database: &str, command: Document) -> Document {
        let shown = brief(&command);
        let reply = self.command(database, command);
        reply.unwrap_or_else(|error| panic!("{shown}: {error}"))
    }

    /// Runs a command and asserts that it succeeds without write errors.
    pub fn ok(&mut self, database: &str, command: Document) -> Document {
        let shown = brief(&command);
        let reply = self.reply(database, command);
        assert!(is_ok(&reply), "{shown}: {reply}");
        reply
    }

    pub fn fails(&mut self, database: &str, command: Document) -> (i32, String) {
        let shown = brief(&command);
        let reply = self.reply(database, command);
        failure(&reply).unwrap_or_else(|| panic!("{shown} did not fail: {reply}"))
    }

    /// Runs a cursor command (`find`, `aggregate`, `listIndexes`) and returns all its documents.
    pub fn documents(&mut self, database: &str, command: Document) -> Vec<Document> {
        let shown = brief(&command);
        let reply = self.reply(database, command);
        let found = self.drain(database, reply);
        found.unwrap_or_else(|(code, message)| panic!("{shown}: {code} {message}"))
    }

    pub fn drain(
        &mut self,
        database: &str,
        first: Document,
    ) -> Result<Vec<Document>, (i32, String)> {
        let mut found = Vec::new();
        let mut reply = first;
        loop {
            if let Some(failure) = failure(&reply) {
                return Err(failure);
            }
            let cursor = reply.get_document("cursor").expect("a cursor");
            let batch = cursor.get("firstBatch").or_else(|| cursor.get("nextBatch"));
            let Some(Bson::Array(batch)) = batch else { panic!("no batch: {reply}") };
            found
                .extend(batch.iter().map(|value| value.as_document().expect("a document").clone()));
            let id = cursor.get_i64("id").expect("a cursor id");
            if id == 0 {
                return Ok(found);
            }
            let namespace = cursor.get_str("ns").expect("a namespace");
            let collection = namespace.split_once('.').map_or("", |(_, name)| name).to_owned();
            reply = self.reply(database, doc! { "getMore": id, "collection": collection });
        }
    }
}

fn brief(command: &Document) -> String {
    const DISPLAY_CHARS_MAX: usize = 300;
    let mut text = command.to_string();
    if let Some((end, _)) = text.char_indices().nth(DISPLAY_CHARS_MAX) {
        text.truncate(end);
        text.push('…');
    }
    text
}

pub fn failure(reply: &Document) -> Option<(i32, String)> {
    let of = |error: &Document| {
        let code = error.get_i32("code").unwrap_or_default();
        (code, error.get_str("errmsg").unwrap_or_default().to_owned())
    };
    if !has_ok_status(reply) {
        return Some(of(reply));
    }
    if let Ok(errors) = reply.get_array("writeErrors") {
        return errors.first().and_then(Bson::as_document).map(of);
    }
    reply.get_document("writeConcernError").ok().map(of)
}

fn is_ok(reply: &Document) -> bool {
    failure(reply).is_none()
}

/// Returns whether a reply has `ok: 1`. The server always encodes `ok` as a double.
fn has_ok_status(reply: &Document) -> bool {
    reply.get_f64("ok").is_ok_and(|ok| ok == 1.0)
}

/// Encodes a command as an `OP_MSG`.
pub fn message(request_id: i32, flags: MessageFlags, body: RawDoc<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    MsgRequest { request_id, flags, body, sequences: &[] }.write(&mut out);
    out
}
