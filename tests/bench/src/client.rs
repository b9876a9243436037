//! A blocking client connection for benchmark setup and monitoring.
//!
//! Any unsuccessful reply is returned as an error.

use crate::dataset::Dataset;
use crate::op_msg::DATABASE;
use quire_bson::{DocBuf, Document, RawDoc, as_exact_i64, doc};
use quire_protocol::{
    ClientReply, DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, MessageFlags, MsgRequest,
};
use quire_tests::{TestFailure, TestResult};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const REPLY_TIMEOUT: Duration = Duration::from_secs(600);

const LOAD_BATCH_DOCUMENTS: usize = 2000;

pub(crate) struct BenchClient {
    stream: TcpStream,
    frames: FrameBuffer,
    next_request: i32,
}

impl BenchClient {
    pub(crate) fn connect(address: SocketAddr) -> TestResult<BenchClient> {
        let stream = TcpStream::connect(address).map_err(TestFailure::during("connecting"))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        Ok(BenchClient { stream, frames: FrameBuffer::new(), next_request: 1 })
    }

    pub(crate) fn command(
        &mut self,
        database: &str,
        mut command: Document,
    ) -> TestResult<Document> {
        command.insert("$db", database);
        self.run(DocBuf::from(&command).as_raw(), &[])
    }

    pub(crate) fn send(&mut self, database: &str, mut command: Document) -> TestResult<()> {
        command.insert("$db", database);
        self.write(DocBuf::from(&command).as_raw(), &[])
    }

    fn write(&mut self, body: RawDoc<'_>, sequences: &[(&str, &[RawDoc<'_>])]) -> TestResult<()> {
        let mut out = Vec::new();
        let request_id = self.next_request;
        self.next_request = self.next_request.wrapping_add(1);
        MsgRequest { request_id, flags: MessageFlags::NONE, body, sequences }.write(&mut out);
        self.stream.write_all(&out).map_err(TestFailure::during("sending a request"))
    }

    fn run(
        &mut self,
        body: RawDoc<'_>,
        sequences: &[(&str, &[RawDoc<'_>])],
    ) -> TestResult<Document> {
        self.write(body, sequences)?;
        self.receive()
    }

    /// Reads the next reply. Returns an error if the command failed or had write errors.
    pub(crate) fn receive(&mut self) -> TestResult<Document> {
        let reply = self.reply()?;
        let reply = reply.body();
        let ok = reply.get("ok").and_then(as_exact_i64) == Some(1);
        if !ok || reply.get("writeErrors").is_some() {
            return Err(TestFailure::new(format!("a request failed: {reply:?}")));
        }
        Ok(reply.to_document())
    }

    pub(crate) fn load(&mut self, dataset: Dataset, records: u64) -> TestResult<()> {
        let mut batch: Vec<DocBuf> = Vec::new();
        dataset.for_each_document(records, &mut |_, document| {
            batch.push(DocBuf::from_validated(document.as_bytes().to_vec()));
            if batch.len() == LOAD_BATCH_DOCUMENTS {
                self.insert(DATABASE, dataset.name(), &batch)?;
                batch.clear();
            }
            Ok(())
        })?;
        if !batch.is_empty() {
            self.insert(DATABASE, dataset.name(), &batch)?;
        }
        let indexes = dataset.indexes();
        if !indexes.is_empty() {
            let command = doc! { "createIndexes": dataset.name(), "indexes": indexes };
            self.command(DATABASE, command)?;
        }
        Ok(())
    }

    pub(crate) fn insert(
        &mut self,
        database: &str,
        collection: &str,
        batch: &[DocBuf],
    ) -> TestResult<()> {
        let views: Vec<RawDoc<'_>> = batch.iter().map(DocBuf::as_raw).collect();
        let body = DocBuf::from(&doc! { "insert": collection, "$db": database });
        self.run(body.as_raw(), &[("documents", &views)]).map(drop)
    }

    fn reply(&mut self) -> TestResult<ClientReply> {
        loop {
            let message = self.frames.next_message(MESSAGE_BYTES_MAX);
            if let Some(message) = message.map_err(|e| TestFailure::new(e.to_string()))? {
                return ClientReply::decode(message, DecodeLimits::default())
                    .map_err(|fault| TestFailure::new(fault.to_string()));
            }
            let mut received = [0; 4096];
            let length =
                self.stream.read(&mut received).map_err(TestFailure::during("reading a reply"))?;
            if length == 0 {
                return Err(TestFailure::new("the server closed the connection"));
            }
            self.frames.read_buffer().extend_from_slice(received.get(..length).unwrap_or_default());
        }
    }
}
