//! Measures the cost to writers of 1,000 change streams that each receive every change.
//!
//! The stream clients share one thread. With a thread each, they would all wake on every write and
//! starve the server, which would measure the clients instead. As a baseline for the cost of the
//! replies alone, the same number of clients run `find` at the same rate.

use super::idle::{allow_descriptors, per_second};
use super::idle_streams::{WATCHED, start};
use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::histogram::Histogram;
use crate::op_msg::DATABASE;
use crate::options::BenchOptions;
use quire_bson::{DocBuf, Document, RawDoc, RawValue, as_exact_i64, doc};
use quire_harness::{TestFailure, TestResult};
use quire_protocol::{
    ClientReply, DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, MessageFlags, MsgRequest,
};
use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::{LocalSet, spawn_local};

const CLIENTS: u32 = 1000;

/// The interval between inserts. Each insert causes a reply on every stream.
const PACE: Duration = Duration::from_millis(50);

pub(super) static LISTENING_STREAMS: Measure = Measure {
    name: "listening-streams",
    summary: "1,000 change streams that receive up to 20 events per second; inserts into the \
              watched collection and into another one, with and without the streams",
    run: listening_streams,
};

fn listening_streams(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    allow_descriptors(u64::from(CLIENTS) + 1000)?;
    let (quired, target) = start(options, "listening-streams")?;
    let first = doc! { "insert": WATCHED, "documents": [{ "_id": 0, "text": "x".repeat(100) }] };
    BenchClient::connect(quired.address)?.command(DATABASE, first)?;
    per_second(options, &target, "insert", 0)?;
    let audiences =
        [BackgroundClients::Absent, BackgroundClients::Streams, BackgroundClients::Finds];
    let mut seen = audiences.map(|audience| (audience, BackgroundRun::new()));
    for round in 0..options.rounds {
        for (window, (audience, sum)) in (1..).zip(&mut seen) {
            let inserts = || per_second(options, &target, "insert", window + 3 * round);
            sum.add(&run_with_background(quired.address, *audience, inserts)?);
        }
    }
    let [(_, without), (_, with), (_, finds)] = &seen;
    let median = |histogram: &Histogram| histogram.quantile(0.5).as_secs_f64() * 1e3;
    let elsewhere = |some: &BackgroundRun| some.per_second / without.per_second;
    let own = with.pace() / without.pace();
    Ok(vec![
        MeasuredValue::new("median event delivery latency", median(&with.received.latencies), "ms"),
        MeasuredValue::new(
            "unwatched insert throughput with vs. without streams",
            elsewhere(with),
            "x",
        ),
        MeasuredValue::new("watched insert rate with vs. without streams", own, "x"),
        MeasuredValue::new(
            "median watched insert latency with streams",
            median(&with.written),
            "ms",
        ),
        MeasuredValue::new(
            "median watched insert latency without streams",
            median(&without.written),
            "ms",
        ),
        MeasuredValue::new("replies to the streams", with.replies(), "/s"),
        MeasuredValue::new("replies to the same number of find clients", finds.replies(), "/s"),
        MeasuredValue::new(
            "unwatched insert throughput with vs. without find clients",
            elsewhere(finds),
            "x",
        ),
    ])
}

#[derive(Clone, Copy)]
enum BackgroundClients {
    Absent,
    Streams,
    /// The baseline for change streams: clients that run `find` as often as a stream receives
    /// events.
    Finds,
}

struct ReceivedReplies {
    replies: u64,
    latencies: Histogram,
}

impl ReceivedReplies {
    fn new() -> ReceivedReplies {
        ReceivedReplies { replies: 0, latencies: Histogram::new() }
    }

    /// Records a reply that has just arrived. The server runs on this machine, so the clocks agree.
    fn record(&mut self, reply: RawDoc<'_>) {
        self.replies += 1;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let cursor = reply.get("cursor").and_then(RawValue::as_document);
        let events = cursor.and_then(|cursor| cursor.get("nextBatch")?.as_array());
        for event in events.into_iter().flatten().filter_map(|event| event.value().as_document()) {
            if let Some(RawValue::DateTime(written)) = event.get("wallTime") {
                let written = Duration::from_millis(u64::try_from(written).unwrap_or_default());
                self.latencies.record(now.saturating_sub(written));
            }
        }
    }
}

struct BackgroundRun {
    /// The foreground workload's throughput, summed over all measurement intervals.
    per_second: f64,
    received: ReceivedReplies,
    written: Histogram,
    writing: Duration,
}

impl BackgroundRun {
    fn new() -> BackgroundRun {
        let written = Histogram::new();
        BackgroundRun {
            per_second: 0.0,
            received: ReceivedReplies::new(),
            written,
            writing: Duration::ZERO,
        }
    }

    fn add(&mut self, other: &BackgroundRun) {
        self.per_second += other.per_second;
        self.received.replies += other.received.replies;
        self.received.latencies.add(&other.received.latencies);
        self.written.add(&other.written);
        self.writing += other.writing;
    }

    fn pace(&self) -> f64 {
        self.written.total() as f64 / self.writing.as_secs_f64()
    }

    fn replies(&self) -> f64 {
        self.received.replies as f64 / self.writing.as_secs_f64()
    }
}

fn run_with_background(
    address: SocketAddr,
    audience: BackgroundClients,
    work: impl FnOnce() -> TestResult<f64>,
) -> TestResult<BackgroundRun> {
    let is_over = Arc::new(AtomicBool::new(false));
    std::thread::scope(|scope| {
        let (is_ready, ready) = channel();
        let over = is_over.clone();
        let background =
            scope.spawn(move || run_background_clients(address, audience, &is_ready, &over));
        // Wait until the background clients have connected, so that connection setup is not
        // measured.
        let are_ready = ready.recv().is_ok();
        let writing = scope.spawn(|| write(address, &is_over));
        let worked = if are_ready {
            work()
        } else {
            Err(TestFailure::new("the background clients failed to connect"))
        };
        is_over.store(true, Ordering::Relaxed);
        let received =
            background.join().map_err(|_| TestFailure::new("the clients panicked"))??;
        let writing = writing.join().map_err(|_| TestFailure::new("the writer panicked"))?;
        let (written, writing) = writing?;
        Ok(BackgroundRun { per_second: worked?, received, written, writing })
    })
}

fn write(address: SocketAddr, is_over: &AtomicBool) -> TestResult<(Histogram, Duration)> {
    let mut client = BenchClient::connect(address)?;
    let (mut written, begun) = (Histogram::new(), Instant::now());
    while !is_over.load(Ordering::Relaxed) {
        let insert = doc! { "insert": WATCHED, "documents": [{ "text": "x".repeat(100) }] };
        let sent = Instant::now();
        client.command(DATABASE, insert)?;
        written.record(sent.elapsed());
        std::thread::sleep(PACE);
    }
    Ok((written, begun.elapsed()))
}

fn run_background_clients(
    address: SocketAddr,
    audience: BackgroundClients,
    is_ready: &Sender<()>,
    is_over: &Arc<AtomicBool>,
) -> TestResult<ReceivedReplies> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let local = LocalSet::new();
    let received = Rc::new(RefCell::new(ReceivedReplies::new()));
    let all = async {
        let mut clients = Vec::new();
        let count = if matches!(audience, BackgroundClients::Absent) { 0 } else { CLIENTS };
        for number in 0..count {
            clients.push(BackgroundClient::open(address, audience, number).await?);
        }
        let _ = is_ready.send(());
        let run =
            |client: BackgroundClient| spawn_local(client.run(is_over.clone(), received.clone()));
        let tasks: Vec<_> = clients.into_iter().map(run).collect();
        for task in tasks {
            task.await.map_err(|_| TestFailure::new("a client panicked"))??;
        }
        Ok::<_, TestFailure>(())
    };
    runtime.block_on(local.run_until(all))?;
    Ok(received.replace(ReceivedReplies::new()))
}

struct BackgroundClient {
    stream: TcpStream,
    frames: FrameBuffer,
    request: Vec<u8>,
    /// The delay before the first request, which staggers clients, and the delay between requests.
    pauses: (Duration, Duration),
}

impl BackgroundClient {
    async fn open(
        address: SocketAddr,
        audience: BackgroundClients,
        number: u32,
    ) -> TestResult<BackgroundClient> {
        let stream = TcpStream::connect(address).await;
        let stream = stream.map_err(TestFailure::during("connecting"))?;
        stream.set_nodelay(true)?;
        let find =
            doc! { "find": WATCHED, "filter": { "_id": 0 }, "limit": 1, "singleBatch": true };
        let (request, pauses) = (message_of(find), (PACE * number / CLIENTS, PACE));
        let mut client = BackgroundClient { stream, frames: FrameBuffer::new(), request, pauses };
        if matches!(audience, BackgroundClients::Streams) {
            let stages = vec![doc! { "$changeStream": {} }];
            let open = doc! { "aggregate": WATCHED, "pipeline": stages, "cursor": {} };
            client.request = get_more_request(&client.exchange(&message_of(open)).await?)?;
            client.pauses = (Duration::ZERO, Duration::ZERO);
        }
        Ok(client)
    }

    async fn run(
        mut self,
        is_over: Arc<AtomicBool>,
        received: Rc<RefCell<ReceivedReplies>>,
    ) -> TestResult<()> {
        let request = std::mem::take(&mut self.request);
        let (mut pause, next) = self.pauses;
        while !is_over.load(Ordering::Relaxed) {
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            pause = next;
            let reply = self.exchange(&request).await?;
            received.borrow_mut().record(reply.body());
        }
        Ok(())
    }

    async fn exchange(&mut self, request: &[u8]) -> TestResult<ClientReply> {
        let sent = self.stream.write_all(request).await;
        sent.map_err(TestFailure::during("sending a request"))?;
        loop {
            let message = self.frames.next_message(MESSAGE_BYTES_MAX);
            if let Some(message) = message.map_err(|e| TestFailure::new(e.to_string()))? {
                let reply = ClientReply::decode(message, DecodeLimits::default())
                    .map_err(|fault| TestFailure::new(format!("invalid reply: {fault}")))?;
                let is_ok = reply.body().get("ok").and_then(as_exact_i64) == Some(1);
                return match is_ok {
                    true => Ok(reply),
                    false => Err(TestFailure::new(format!("a request failed: {:?}", reply.body()))),
                };
            }
            let read = self.stream.read_buf(self.frames.read_buffer()).await;
            if read.map_err(TestFailure::during("waiting for a reply"))? == 0 {
                return Err(TestFailure::new("the server closed the connection"));
            }
        }
    }
}

fn message_of(mut command: Document) -> Vec<u8> {
    command.insert("$db", DATABASE);
    let (body, mut out) = (DocBuf::from(&command), Vec::new());
    let (flags, body) = (MessageFlags::NONE, body.as_raw());
    MsgRequest { request_id: 1, flags, body, sequences: &[] }.write(&mut out);
    out
}

fn get_more_request(opened: &ClientReply) -> TestResult<Vec<u8>> {
    let cursor = opened.body().get("cursor").and_then(RawValue::as_document);
    let id = cursor.and_then(|cursor| as_exact_i64(cursor.get("id")?));
    let id = id.ok_or_else(|| TestFailure::new("the change stream reply has no cursor id"))?;
    Ok(message_of(doc! { "getMore": id, "collection": WATCHED, "maxTimeMS": 1000 }))
}
