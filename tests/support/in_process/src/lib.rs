//! An in-process test server with in-memory storage, a manual clock and no sockets.
//!
//! Commands and replies are documents, and go through the same decoding, dispatch and commit path
//! as over the network.

#![allow(clippy::unwrap_used)] // `unwrap` is allowed because panicking is the right way for a fixture to fail a test.

pub mod login;
mod set;

use parking_lot::Mutex;
use quire_bson::{Binary, BinarySubtype, DocBuf, Document, ObjectId, RawDoc, doc};
use quire_compat::emulated_version::EmulatedVersion;
use quire_compat::parameters::Parameters;
use quire_compat::server_info::ServerInfo;
use quire_consensus::{Replica, ReplicaOptions, Retention};
use quire_dispatch::Response;
use quire_documents::{Collection, Documents, Effect, Layout, Namespace};
use quire_engine::MemoryEngine;
use quire_execution::wait::{BoxedFuture, Signal};
use quire_execution::{Clock, NewCollection, NotifyingStateMachine, Sequencer, create_collection};
use quire_groups::RaftGroup;
use quire_keys::KeySpace;
use quire_log::{SegmentLog, VOLATILE_SEGMENT_BYTES, VolatileFiles};
use quire_privileges::MemberKeys;
use quire_protocol::{DecodeLimits, MessageFlags, MsgRequest, Request};
use quire_query::Workspace;
use quire_replset::ReplicaSet;
use quire_request::adjustable_clock::{AdjustableClock, ClockSetting};
use quire_request::client::Client;
use quire_request::host::{
    BlockingWork, CompressionCounts, ConnectionCounts, DiskSpace, Host, HostProcessUsage,
    MemoryUse, NetworkCounts, ShutdownRequest,
};
use quire_request::reply::FinishedReply;
use quire_request::tls::TlsHost;
use quire_security::access_control::AccessControl;
use quire_security::audit::{AuditFormat, AuditLog, AuditSink};
use quire_server_state::{Server, ServerParts};
use std::collections::HashMap;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant, SystemTime};

pub struct Rig {
    pub server: Arc<Server>,
    pub client: Arc<Client>,
    pub host: Arc<FakeHost>,
}

impl Default for Rig {
    fn default() -> Rig {
        Rig::new()
    }
}

impl Rig {
    pub fn new() -> Rig {
        Rig::on(Arc::default(), |parts| parts)
    }

    fn on(host: Arc<FakeHost>, change: impl FnOnce(ServerParts) -> ServerParts) -> Rig {
        let server = Arc::new(Server::new(change(parts(&host, EmulatedVersion::default(), None))));
        Rig { server, client: Arc::new(Client::new(1, None)), host }
    }

    pub fn with(workspace: Workspace) -> Rig {
        Rig::on(Arc::default(), |parts| ServerParts { workspace, ..parts })
    }

    pub fn with_scripts() -> Rig {
        let engine = quire_javascript::JavaScript::unsandboxed();
        Rig::on(Arc::default(), |parts| ServerParts {
            script_engine: Some(Arc::new(engine)),
            ..parts
        })
    }

    pub fn with_audit_log(filter: Option<&str>) -> Rig {
        let host = Arc::new(FakeHost::default());
        let audit_log = AuditLog::new(host.clone(), AuditFormat::Bson, filter).unwrap();
        Rig::on(host, |parts| ServerParts { audit_log: Some(audit_log), ..parts })
    }

    pub fn with_parameters(values: &[(&str, &str)]) -> Rig {
        Rig::on(Arc::default(), |parts| ServerParts { parameters: parameters(values), ..parts })
    }

    pub fn secured(keys: &[&str]) -> Rig {
        let keys: Vec<_> = keys.iter().map(|key| (*key).to_owned().into()).collect();
        let access = AccessControl::new(true, MemberKeys::new(&keys));
        Rig::on(Arc::default(), |parts| ServerParts { access, ..parts })
    }

    /// Creates a server with authentication, an audit log and the given startup parameters, and no
    /// member keys.
    pub fn secured_with(values: &[(&str, &str)]) -> Rig {
        let host = Arc::new(FakeHost::default());
        let audit_log = Some(AuditLog::new(host.clone(), AuditFormat::Bson, None).unwrap());
        let access = AccessControl::new(true, MemberKeys::new(&[]));
        let parameters = parameters(values);
        Rig::on(host, |parts| ServerParts { access, parameters, audit_log, ..parts })
    }

    pub fn connect(&self) -> Rig {
        self.connect_from(None)
    }

    /// Opens another connection from `remote`. `None` stands for a Unix socket.
    pub fn connect_from(&self, remote: Option<SocketAddr>) -> Rig {
        Rig {
            server: self.server.clone(),
            client: Arc::new(Client::new(self.client.id + 1, remote)),
            host: self.host.clone(),
        }
    }

    pub fn connect_at(&self, reached: SocketAddr) -> Rig {
        let client =
            Client::new(self.client.id + 1, Some(reached)).with_local_address(Some(reached));
        Rig { server: self.server.clone(), client: Arc::new(client), host: self.host.clone() }
    }

    pub fn may_run_scripts(&self, request: &Request) -> bool {
        quire_dispatch::may_run_scripts(&self.server, request)
    }

    pub fn run(&self, database: &str, command: Document) -> Document {
        self.run_with(database, command, &[])
    }

    /// Runs a command with OP_MSG document sequences, as drivers send them.
    pub fn run_with(
        &self,
        database: &str,
        command: Document,
        sequences: &[(&str, &[Document])],
    ) -> Document {
        self.respond(&request(database, command, sequences)).body.as_raw().to_document()
    }

    /// Runs a decoded request. Panics if the connection is closed instead of answered.
    #[track_caller]
    pub fn respond(&self, request: &Request) -> FinishedReply {
        answer(block_on(quire_dispatch::run(&self.server, &self.client, request)))
    }

    pub fn try_run(&self, database: &str, command: Document) -> Option<Document> {
        match block_on(quire_dispatch::run(
            &self.server,
            &self.client,
            &request(database, command, &[]),
        )) {
            Response::Answer(answer) => Some(answer.body.as_raw().to_document()),
            Response::HangUp => None,
        }
    }

    /// Enables test commands, which a real server allows only at startup.
    pub fn with_test_commands(self) -> Rig {
        self.server.parameters().set("enableTestCommands", true.into());
        self
    }

    pub fn collection(&self, database: &str, name: &str) -> Option<Arc<Collection>> {
        self.server.groups().replicated().documents.catalog().find_by_name(database, name).cloned()
    }

    /// Inserts the documents into `db.c`.
    #[track_caller]
    pub fn with_documents(self, documents: impl IntoIterator<Item = Document>) -> Rig {
        self.ok("db", doc! {"insert": "c", "documents": Vec::from_iter(documents)});
        self
    }

    /// Runs a command and asserts that it succeeds without write errors.
    #[track_caller]
    pub fn ok(&self, database: &str, command: Document) -> Document {
        let reply = self.run(database, command.clone());
        assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{command} returned {reply}");
        assert!(reply.get("writeErrors").is_none(), "{command} returned {reply}");
        reply
    }

    #[track_caller]
    pub fn rejected(&self, database: &str, command: Document) -> (i32, String) {
        let reply = self.run(database, command.clone());
        let first = reply.get_array("writeErrors").ok().and_then(|errors| errors.first());
        let failed = first.and_then(|error| error.as_document()).unwrap_or(&reply);
        let code = failed.get_i32("code").unwrap_or_else(|_| panic!("{command} returned {reply}"));
        (code, failed.get_str("errmsg").unwrap_or_default().to_owned())
    }

    pub fn create(&self, database: &str, collection: &str, options: Document) {
        let layout = match (options.get("viewOn"), options.get("clusteredIndex")) {
            (Some(_), _) => Layout::View,
            (None, Some(_)) => Layout::ById,
            (None, None) => Layout::ByRecordId,
        };
        let namespace = Namespace::new(database, collection).unwrap();
        let new = NewCollection { namespace, options: DocBuf::from(&options), layout };
        let server = self.server.as_ref();
        block_on(create_collection(&server.groups().replicated().sequencer, server, &new)).unwrap();
    }

    /// Creates an index on an empty collection, bypassing the command layer.
    pub fn index(&self, database: &str, collection: &str, spec: Document) {
        let spec = DocBuf::from(&spec);
        let added = self.server.groups().replicated().sequencer.change_catalog(|catalog| {
            let collection = catalog.find_by_name(database, collection).expect("a collection").id;
            let index = catalog.next_ids().index;
            let create = Effect::CreateIndex { collection, id: index, spec: spec.clone() };
            Ok((vec![create, Effect::IndexReady { collection, index }], ()))
        });
        block_on(added).unwrap();
    }

    pub fn drop_collection(&self, database: &str, collection: &str) {
        let dropped = self.server.groups().replicated().sequencer.change_catalog(|catalog| {
            let id = catalog.find_by_name(database, collection).expect("a collection").id;
            Ok((vec![Effect::DropCollection { id }], ()))
        });
        block_on(dropped).unwrap();
    }

    /// Asserts that a collection's indexes are consistent with its rows.
    #[track_caller]
    pub fn check_indexes(&self, database: &str, collection: &str) {
        let view = self.server.groups().replicated().documents.view();
        let collection = view.catalog().find_by_name(database, collection).unwrap();
        let report = view.validate(collection, None).unwrap();
        assert!(report.is_valid(), "{:?}", report.findings);
    }

    /// Returns the documents in `_id` order, or in insertion order if the collection is capped, has
    /// a collation or is a time series.
    pub fn stored(&self, database: &str, collection: &str) -> Vec<Document> {
        let view = self.server.groups().replicated().documents.view();
        let mut found = Vec::new();
        if let Some(collection) = view.catalog().find_by_name(database, collection) {
            let mut add = |_: &[u8], row: quire_documents::Row<'_>| {
                found.push(row.doc.to_document());
                std::ops::ControlFlow::Continue(())
            };
            let (all, forward) = (quire_documents::Range::ALL, quire_documents::Direction::Forward);
            match collection.has_binary_id_keys() && collection.capped().is_none() {
                true => view.scan_by_id(collection, &all, &mut add),
                false => view.scan_rows(collection.id, &all, forward, &mut add),
            }
            .unwrap();
        }
        found
    }
}

pub fn lsid(n: u8) -> Document {
    doc! {"id": Binary { subtype: BinarySubtype::Uuid, bytes: vec![n; 16] }}
}

pub fn with_txn_number(mut command: Document, number: i64) -> Document {
    command.extend(doc! {"lsid": lsid(1), "txnNumber": number});
    command
}

pub fn first_batch(reply: &Document) -> Vec<Document> {
    let batch = reply.get_document("cursor").and_then(|cursor| cursor.get_array("firstBatch"));
    batch.unwrap().iter().map(|doc| doc.as_document().unwrap().clone()).collect()
}

pub fn request(database: &str, command: Document, sequences: &[(&str, &[Document])]) -> Request {
    flagged_request(database, command, sequences, MessageFlags::NONE)
}

pub fn flagged_request(
    database: &str,
    mut command: Document,
    sequences: &[(&str, &[Document])],
    flags: MessageFlags,
) -> Request {
    command.insert("$db", database);
    let body = DocBuf::from(&command);
    let owned: Vec<(&str, Vec<DocBuf>)> = sequences
        .iter()
        .map(|(name, docs)| (*name, docs.iter().map(DocBuf::from).collect()))
        .collect();
    let views: Vec<(&str, Vec<RawDoc<'_>>)> = owned
        .iter()
        .map(|(name, docs)| (*name, docs.iter().map(DocBuf::as_raw).collect()))
        .collect();
    let slices: Vec<(&str, &[RawDoc<'_>])> =
        views.iter().map(|(name, docs)| (*name, docs.as_slice())).collect();
    let mut message = Vec::new();
    MsgRequest { request_id: 1, flags, body: body.as_raw(), sequences: &slices }
        .write(&mut message);
    quire_protocol::decode(message, DecodeLimits::default()).expect("a well-formed request")
}

fn parts(
    host: &Arc<FakeHost>,
    emulated_version: EmulatedVersion,
    replica_set: Option<Arc<ReplicaSet>>,
) -> ServerParts {
    let data = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
    let documents = Arc::new(Documents::open(data).expect("an empty store"));
    let files = Arc::new(VolatileFiles::default());
    let log = SegmentLog::open(files, VOLATILE_SEGMENT_BYTES).expect("an empty log");
    let applied = Arc::new(Signal::default());
    let machine = Arc::new(NotifyingStateMachine::new(documents.clone(), applied.clone()));
    let history = machine.history().clone();
    let replica = match &replica_set {
        Some(set) => set::join(Arc::new(log), machine, set.clone()),
        None => {
            Replica::open(Arc::new(log), machine, ReplicaOptions::default()).expect("a new replica")
        }
    };
    let clock: Arc<dyn Clock> = host.clone();
    let sequencer = Sequencer::new(documents.clone(), Arc::new(replica), clock, applied);
    let server_info = ServerInfo { emulated_version, ..server_info() };
    let group = RaftGroup { documents, sequencer: Arc::new(sequencer), history };
    let parts = ServerParts::new(
        quire_dispatch::registry(),
        group,
        host.clone(),
        server_info,
        Parameters::of(emulated_version),
    );
    ServerParts { replica_set, ..parts }
}

fn parameters(values: &[(&str, &str)]) -> Parameters {
    let owned = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Parameters::new(EmulatedVersion::default(), &owned.collect()).unwrap()
}

fn server_info() -> ServerInfo {
    ServerInfo {
        emulated_version: EmulatedVersion::default(),
        host: "localhost".to_owned(),
        port: 27017,
        process: ObjectId::from_bytes([1; 12]),
        process_id: 1,
        started: Instant::now(),
        started_at: SystemTime::UNIX_EPOCH,
        argv: vec!["quired".to_owned()],
        parsed: Document::new(),
        storage_engine: "inMemory",
        git_revision: "unknown",
        compressors: Vec::new(),
        read_only: false,
    }
}

#[track_caller]
pub fn answer(response: Response) -> FinishedReply {
    match response {
        Response::Answer(answer) => answer,
        Response::HangUp => panic!("the connection was closed"),
    }
}

/// A fake host whose clock moves only when a test advances it. Timers use real time.
pub struct FakeHost {
    now_millis: AtomicI64,
    dial: AdjustableClock,
    random: AtomicU64,
    pub shutdown: Mutex<Option<ShutdownRequest>>,
    /// How many times the server asked to close all client connections.
    pub closings: AtomicU64,
    /// The log retention setting that the server last asked the host to persist.
    pub retention: Mutex<Option<Retention>>,
    pub audited: Mutex<Vec<Document>>,
    pub tls: OnceLock<Box<dyn TlsHost>>,
    pub web: Mutex<HashMap<String, String>>,
}

/// The fake clock's initial time: 2026-01-01T00:00:00Z.
const START_MILLIS: i64 = 1_767_225_600_000;

impl Default for FakeHost {
    fn default() -> FakeHost {
        FakeHost {
            now_millis: AtomicI64::new(START_MILLIS),
            dial: AdjustableClock::new(),
            random: AtomicU64::new(0),
            closings: AtomicU64::new(0),
            shutdown: Mutex::new(None),
            retention: Mutex::new(None),
            audited: Mutex::default(),
            tls: OnceLock::new(),
            web: Mutex::default(),
        }
    }
}

impl AuditSink for FakeHost {
    fn write(&self, record: &[u8]) {
        self.audited.lock().push(RawDoc::from_validated(record).to_document());
    }

    fn rotate(&self) -> Result<(), String> {
        Ok(())
    }
}

impl FakeHost {
    pub fn advance(&self, by: Duration) {
        self.now_millis.fetch_add(i64::try_from(by.as_millis()).unwrap(), Ordering::Relaxed);
    }
}

impl Clock for FakeHost {
    fn now_millis(&self) -> i64 {
        self.dial.read(self.now_millis.load(Ordering::Relaxed))
    }
}

impl Host for FakeHost {
    fn now(&self) -> SystemTime {
        let millis = u64::try_from(Clock::now_millis(self)).unwrap();
        SystemTime::UNIX_EPOCH + Duration::from_millis(millis)
    }

    fn clock(&self) -> ClockSetting {
        self.dial.setting(|| self.now_millis.load(Ordering::Relaxed))
    }

    fn set_clock(&self, setting: ClockSetting) {
        self.dial.set(setting, self.now_millis.load(Ordering::Relaxed));
    }

    fn sleep(&self, duration: Duration) -> BoxedFuture<'static, ()> {
        let ends = Instant::now() + duration;
        let mut started = false;
        Box::pin(std::future::poll_fn(move |cx: &mut Context<'_>| {
            let left = ends.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Poll::Ready(());
            }
            if !started {
                started = true;
                let waker = cx.waker().clone();
                std::thread::spawn(move || {
                    std::thread::sleep(left);
                    waker.wake();
                });
            }
            Poll::Pending
        }))
    }

    fn random(&self) -> u64 {
        let n = self.random.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        let mixed = n.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        (mixed ^ (mixed >> 29)).wrapping_mul(0xBF58_476D_1CE4_E5B9)
    }

    fn log_lines(&self, name: &str) -> Option<(Vec<String>, u64)> {
        ["global", "startupWarnings"].contains(&name).then(|| (Vec::new(), 0))
    }

    fn clear_log(&self) {}

    fn spawn_blocking(
        &self,
        _: BlockingWork,
        work: Box<dyn FnOnce() + Send>,
    ) -> BoxedFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }

    fn persist_retention(&self, retention: Retention) -> Result<(), String> {
        *self.retention.lock() = Some(retention);
        Ok(())
    }

    fn rotate_log(&self) -> Result<(), String> {
        Ok(())
    }

    fn set_log_verbosity(&self, _level: u8) {}

    fn set_component_verbosity(&self, _path: &str, _level: Option<u8>) {}

    fn tls(&self) -> Option<&dyn TlsHost> {
        self.tls.get().map(AsRef::as_ref)
    }

    fn send_command(
        &self,
        host: String,
        _command: DocBuf,
    ) -> BoxedFuture<'static, Result<DocBuf, String>> {
        Box::pin(async move { Err(format!("no server is listening at {host}")) })
    }

    fn fetch(&self, address: String) -> BoxedFuture<'static, Result<Vec<u8>, String>> {
        let found = self.web.lock().get(&address).map(|text| text.clone().into_bytes());
        Box::pin(std::future::ready(found.ok_or_else(|| format!("no page at {address}"))))
    }

    fn shut_down(&self, request: ShutdownRequest) {
        *self.shutdown.lock() = Some(request);
    }

    fn connections(&self) -> ConnectionCounts {
        ConnectionCounts::default()
    }

    fn close_connections(&self, _: &dyn Fn(&Client) -> bool) {
        self.closings.fetch_add(1, Ordering::Relaxed);
    }

    fn network(&self) -> NetworkCounts {
        NetworkCounts::default()
    }

    fn compression(&self, _compressor: &str) -> CompressionCounts {
        CompressionCounts::default()
    }

    fn memory(&self) -> MemoryUse {
        MemoryUse::default()
    }

    fn defects(&self) -> u64 {
        0
    }

    fn system_metrics(&self) -> Document {
        quire_bson::doc! { "cpu": { "num_cpus": 1 } }
    }

    fn process_usage(&self) -> HostProcessUsage {
        HostProcessUsage::default()
    }

    fn disk(&self) -> Option<DiskSpace> {
        None
    }

    fn host_info(&self) -> Document {
        Document::new()
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut cx = Context::from_waker(&waker);
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(value) = future.as_mut().poll(&mut cx) {
            return value;
        }
        std::thread::park();
    }
}

#[cfg(test)]
mod tests {
    use super::Rig;
    use quire_bson::doc;

    #[test]
    fn command_runs_and_replies() {
        let rig = Rig::new();
        assert_eq!(rig.ok("admin", doc! {"ping": 1}), doc! {"ok": 1.0});
    }

    #[test]
    fn unknown_command_is_rejected() {
        let rejected = Rig::new().rejected("admin", doc! {"nonesuch": 1});
        assert_eq!(rejected, (59, "no such command: 'nonesuch'".to_owned()));
    }
}
