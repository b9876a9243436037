//! A blocking client connection for benchmark setup and monitoring.
//!
//! Any unsuccessful reply is returned as an error.

use crate::dataset::Dataset;
use crate::op_msg::DATABASE;
use quire_bson::{DocBuf, Document, RawDoc, RawValue, as_exact_i64, doc};
use quire_harness::{TestFailure, TestResult};
use quire_protocol::{
    ClientReply, DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, MessageFlags, MsgRequest,
};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const REPLY_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) const LOAD_BATCH_DOCUMENTS: usize = 2000;

pub(crate) struct BenchClient {
    stream: TcpStream,
    frames: FrameBuffer,
    next_request: i32,
    received: Vec<u8>,
}

impl BenchClient {
    pub(crate) fn connect(address: SocketAddr) -> TestResult<BenchClient> {
        let stream = TcpStream::connect(address).map_err(TestFailure::during("connecting"))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        Ok(BenchClient {
            stream,
            frames: FrameBuffer::new(),
            next_request: 1,
            received: vec![0; 256 << 10],
        })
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
        Ok(self.successful_reply()?.body().to_document())
    }

    fn successful_reply(&mut self) -> TestResult<ClientReply> {
        let reply = self.reply()?;
        let body = reply.body();
        let ok = body.get("ok").and_then(as_exact_i64) == Some(1);
        if !ok || body.get("writeErrors").is_some() {
            return Err(TestFailure::new(format!("a request failed: {body:?}")));
        }
        Ok(reply)
    }

    /// Runs a command and exhausts its cursor. Returns the number of documents or values that it
    /// returned, counted or wrote.
    pub(crate) fn count_results(&mut self, command: Document) -> TestResult<usize> {
        let length = |list: Option<RawValue<'_>>| Some(list?.as_array()?.iter().count());
        let collection = command.values().next().cloned();
        self.send(DATABASE, command)?;
        let mut total = 0;
        loop {
            let reply = self.successful_reply()?;
            let body = reply.body();
            let Some(cursor) = body.get("cursor").and_then(RawValue::as_document) else {
                let count = body.get("n").and_then(as_exact_i64).unwrap_or(1);
                return Ok(length(body.get("values")).unwrap_or(count as usize));
            };
            total += length(cursor.get("firstBatch").or(cursor.get("nextBatch"))).unwrap_or(0);
            match cursor.get("id").and_then(as_exact_i64) {
                None | Some(0) => return Ok(total),
                Some(id) => {
                    self.send(DATABASE, doc! { "getMore": id, "collection": collection.clone() })?;
                }
            }
        }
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
            let length = self
                .stream
                .read(&mut self.received)
                .map_err(TestFailure::during("reading a reply"))?;
            if length == 0 {
                return Err(TestFailure::new("the server closed the connection"));
            }
            self.frames
                .read_buffer()
                .extend_from_slice(self.received.get(..length).unwrap_or_default());
        }
    }
}
