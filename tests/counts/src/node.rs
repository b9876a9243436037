//! An in-process server with in-memory engines and no sockets.
//!
//! It follows the daemon's request path, from decoding the message to encoding the reply.

use crate::host::FrozenHost;
use quire_bson::ObjectId;
use quire_compat::emulated_version::EmulatedVersion;
use quire_compat::parameters::Parameters;
use quire_compat::server_info::ServerInfo;
use quire_consensus::{Replica, ReplicaOptions};
use quire_dispatch::{Response, run};
use quire_documents::Documents;
use quire_engine::MemoryEngine;
use quire_execution::wait::Signal;
use quire_execution::{NotifyingStateMachine, Sequencer};
use quire_groups::RaftGroup;
use quire_keys::KeySpace;
use quire_log::{SegmentLog, VOLATILE_SEGMENT_BYTES, VolatileFiles};
use quire_protocol::{DecodeLimits, MESSAGE_BYTES_MAX, OpenReply, decode};
use quire_request::client::Client;
use quire_server_state::{Server, ServerParts};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant, SystemTime};

pub(crate) struct CountedNode {
    server: Arc<Server>,
    client: Arc<Client>,
    reply: Vec<u8>,
}

impl CountedNode {
    pub(crate) fn new() -> Result<CountedNode, String> {
        let data = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
        let documents = Arc::new(Documents::open(data).map_err(text)?);
        let files = Arc::new(VolatileFiles::default());
        let log = SegmentLog::open(files, VOLATILE_SEGMENT_BYTES).map_err(text)?;
        let applied = Arc::new(Signal::default());
        let machine = Arc::new(NotifyingStateMachine::new(documents.clone(), applied.clone()));
        let history = machine.history().clone();
        // Always sync the log on the calling thread, however slow instrumentation makes it, so that
        // each thread does the same work in every run.
        let options =
            ReplicaOptions { inline_sync_max: Duration::MAX, ..ReplicaOptions::default() };
        let replica = Replica::open(Arc::new(log), machine, options).map_err(text)?;
        let host = Arc::new(FrozenHost);
        let sequencer = Sequencer::new(documents.clone(), Arc::new(replica), host.clone(), applied);
        let emulated_version = EmulatedVersion::default();
        let group = RaftGroup { documents, sequencer: Arc::new(sequencer), history };
        let parameters = Parameters::of(emulated_version);
        let parts = ServerParts::new(
            quire_dispatch::registry(),
            group,
            host,
            server_info(emulated_version),
            parameters,
        );
        let client = Arc::new(Client::new(1, None));
        Ok(CountedNode { server: Arc::new(Server::new(parts)), client, reply: Vec::new() })
    }

    pub(crate) fn answer(&mut self, message: &[u8]) -> Result<&[u8], String> {
        let request = decode(message.to_vec(), DecodeLimits::default())
            .map_err(|rejected| format!("{rejected:?}"))?;
        // Pin the future in place: it is large, and copying it would inflate the instruction count.
        let response = drive(pin!(run(&self.server, &self.client, &request)));
        let Response::Answer(answer) = response else {
            return Err("the request received no reply".to_owned());
        };
        self.reply.clear();
        let open = OpenReply::begin(&mut self.reply, request.reply_to(), 1, answer.more);
        self.reply.extend_from_slice(answer.body.as_bytes());
        open.finish(&mut self.reply, MESSAGE_BYTES_MAX).map_err(|_| "too large".to_owned())?;
        Ok(&self.reply)
    }
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

fn server_info(emulated_version: EmulatedVersion) -> ServerInfo {
    ServerInfo {
        emulated_version,
        host: "localhost".to_owned(),
        port: 27017,
        process: ObjectId::from_bytes([1; 12]),
        process_id: 1,
        started: Instant::now(),
        started_at: SystemTime::UNIX_EPOCH,
        argv: Vec::new(),
        parsed: quire_bson::Document::new(),
        storage_engine: "inMemory",
        git_revision: "unknown",
        compressors: Vec::new(),
        read_only: false,
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

fn drive<T>(mut future: Pin<&mut impl Future<Output = T>>) -> T {
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut context = Context::from_waker(&waker);
    loop {
        if let Poll::Ready(value) = future.as_mut().poll(&mut context) {
            return value;
        }
        std::thread::park();
    }
}
