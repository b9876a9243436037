//! Load generation through the official Rust driver, including its connection pool, sessions and
//! monitors.
//!
//! Each generator thread has one client. The results include the driver's overhead.

use super::LoadPlan;
use crate::action::BenchAction;
use crate::op_msg::{self, Concern, DATABASE, RequestWriter};
use crate::stream::Stream;
use mongodb::bson::{RawDocumentBuf, raw::RawDocument};
use mongodb::options::{ClientOptions, ServerAddress};
use mongodb::{Client, Database};
use quire_bson::{DocBuilder, RawDoc};
use quire_protocol::{DecodeLimits, decode};
use quire_tests::{TestFailure, TestResult};

/// Fields that the driver adds itself.
const DRIVER_FIELDS: &[&str] = &["lsid", "$db"];

pub(super) async fn client(plan: &LoadPlan, connections: usize) -> TestResult<Client> {
    let address = plan.target.address;
    let host = ServerAddress::Tcp { host: address.ip().to_string(), port: Some(address.port()) };
    let pool = u32::try_from(connections).unwrap_or(u32::MAX);
    let options = ClientOptions::builder()
        .hosts(vec![host])
        .direct_connection(true)
        .max_pool_size(pool)
        .min_pool_size(pool)
        .build();
    let client =
        Client::with_options(options).map_err(TestFailure::during("creating the driver client"))?;
    let ping = client.database("admin").run_command(mongodb::bson::doc! { "ping": 1 }).await;
    ping.map_err(TestFailure::during("the driver's ping"))?;
    Ok(client)
}

pub(super) struct DriverLink {
    database: Database,
    writer: RequestWriter,
    command: RawDocumentBuf,
    reply: RawDocumentBuf,
}

impl DriverLink {
    pub(super) fn new(client: &Client, stream: Stream, concern: Concern) -> DriverLink {
        DriverLink {
            database: client.database(DATABASE),
            writer: RequestWriter::new(stream, concern),
            command: RawDocumentBuf::new(),
            reply: RawDocumentBuf::new(),
        }
    }

    pub(super) fn prepare(&mut self, action: BenchAction) -> TestResult<()> {
        let mut message = Vec::new();
        self.writer.write(action, 1, &mut message);
        self.command = command(message)?;
        Ok(())
    }

    pub(super) async fn exchange(&mut self) -> TestResult<()> {
        let command = std::mem::take(&mut self.command);
        let reply = self.database.run_raw_command(command).await;
        let reply = reply.map_err(TestFailure::during("running a command through the driver"))?;
        self.reply =
            RawDocumentBuf::try_from(&reply).map_err(TestFailure::during("converting a reply"))?;
        Ok(())
    }

    pub(super) fn check(&mut self, action: BenchAction) -> TestResult<()> {
        let bytes: &RawDocument = &self.reply;
        let reply = RawDoc::from_validated(bytes.as_bytes());
        match op_msg::fault(action, reply) {
            None => Ok(()),
            Some(fault) => Err(TestFailure::new(format!("{fault}: {reply:?}"))),
        }
    }
}

/// Converts an OP_MSG to a single command document, with its sequences as arrays.
fn command(message: Vec<u8>) -> TestResult<RawDocumentBuf> {
    let request = decode(message, DecodeLimits::default())
        .map_err(|rejected| TestFailure::new(format!("{rejected:?}")))?;
    let mut builder = DocBuilder::new();
    for element in request.body() {
        if !DRIVER_FIELDS.contains(&element.key()) {
            builder.append_element(element);
        }
    }
    for sequence in request.sequences() {
        builder.append_array(sequence.name, |array| {
            for document in sequence.documents {
                array.push_doc(document);
            }
        });
    }
    RawDocumentBuf::from_bytes(builder.finish().into_bytes())
        .map_err(TestFailure::during("converting a command"))
}
