//! The closed-loop load generator: each connection sends its next request as soon as the previous
//! one is answered.
//!
//! With one outstanding request per connection, throughput and latency determine each other. A
//! thread drives up to 32 connections. The generator's own CPU time is reported, because it shares
//! the machine with the server. Requests are encoded and replies are checked outside the timed
//! section.

mod op_msg;

use crate::action::Actions;
use crate::cpu_affinity;
use crate::histogram::Histogram;
use crate::op_msg::Concern;
use crate::stream::Stream;
use crate::target::{BenchTarget, TargetProtocol};
use crate::workloads::BenchWorkload;
use quire_harness::{TestFailure, TestResult};
use rustix::thread::CpuSet;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};
use tokio::task::LocalSet;

const CONNECTIONS_PER_THREAD: usize = 32;

/// Timeout for connecting and for the last replies.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The target, workload and duration of one measurement window.
#[derive(Clone)]
pub(crate) struct LoadPlan {
    pub(crate) target: BenchTarget,
    pub(crate) workload: &'static BenchWorkload,
    pub(crate) connections: u16,
    pub(crate) window: u32,
    pub(crate) warm_up: Duration,
    pub(crate) measured: Duration,
    /// The CPUs to pin the generator to, if any.
    pub(crate) cpus: Option<CpuSet>,
}

impl LoadPlan {
    fn stream(&self, connection: u16) -> Stream {
        Stream { window: self.window, connection, store: self.target.store.clone() }
    }

    fn concern(&self) -> Concern {
        if self.workload.members > 1 { Concern::Majority } else { Concern::Journalled }
    }
}

/// The interval in which replies are counted.
#[derive(Clone, Copy)]
struct Span {
    from: Instant,
    until: Instant,
}

pub(crate) struct LoadResult<S> {
    pub(crate) latencies: Histogram,
    pub(crate) took: Duration,
    pub(crate) before: S,
    pub(crate) after: S,
}

/// Runs the load. Returns the latencies recorded during the measurement interval, and the results
/// of calling `observe` at its start and end.
pub(crate) fn drive<S>(
    plan: &LoadPlan,
    mut observe: impl FnMut() -> TestResult<S>,
) -> TestResult<LoadResult<S>> {
    let numbers: Vec<u16> = (0..plan.connections).collect();
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        let (is_ready, ready) = channel();
        let mut starts: Vec<Sender<Span>> = Vec::new();
        for share in numbers.chunks(CONNECTIONS_PER_THREAD) {
            let (start, started) = channel();
            starts.push(start);
            let is_ready = is_ready.clone();
            threads.push(scope.spawn(move || run_thread(plan, share, is_ready, &started)));
        }
        drop(is_ready);
        // If a load thread fails to connect, it never reports ready. The other threads then exit,
        // because they get no start signal.
        let all_ready = ready.iter().take(threads.len()).count() == threads.len();
        let from = Instant::now() + plan.warm_up;
        let span = Span { from, until: from + plan.measured };
        if all_ready {
            starts.iter().for_each(|start| {
                let _ = start.send(span);
            });
        }
        let observed = all_ready.then(|| {
            sleep_until(span.from);
            let before = observe()?;
            sleep_until(span.until);
            Ok((before, observe()?))
        });
        // Close the connections only now, so that closing them is not part of the final sample.
        drop(starts);
        let mut latencies = Histogram::new();
        let mut last_answer = span.until;
        for thread in threads {
            let own = thread.join().map_err(|_| TestFailure::new("a load thread panicked"))??;
            latencies.add(&own.latencies);
            last_answer = last_answer.max(own.last_answer);
        }
        let (before, after) = observed
            .unwrap_or_else(|| Err(TestFailure::new("the load generator failed to start")))?;
        // A request still running at the end of the measurement period is counted, and the elapsed
        // time extends to its reply.
        Ok(LoadResult { latencies, took: last_answer - span.from, before, after })
    })
}

fn sleep_until(when: Instant) {
    std::thread::sleep(when.saturating_duration_since(Instant::now()));
}

struct ThreadResult {
    latencies: Histogram,
    /// When the last counted request was answered.
    last_answer: Instant,
}

fn run_thread(
    plan: &LoadPlan,
    numbers: &[u16],
    is_ready: Sender<()>,
    started: &Receiver<Span>,
) -> TestResult<ThreadResult> {
    if let Some(cpus) = &plan.cpus {
        cpu_affinity::pin_this_thread(cpus)?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let local = LocalSet::new();
    let connections = async {
        let mut connections = Vec::new();
        for number in numbers {
            connections.push(Connection::open(plan, *number).await?);
        }
        Ok::<_, TestFailure>(connections)
    };
    // `timeout` needs the runtime's timer, so it must be created inside the runtime.
    let opened = async { tokio::time::timeout(TIMEOUT, connections).await };
    let opened = runtime.block_on(local.run_until(opened));
    let connections = opened.map_err(|_| TestFailure::new("timed out while connecting"))??;
    let _ = is_ready.send(());
    drop(is_ready);
    let span = started.recv().map_err(|_| TestFailure::new("another connection failed"))?;
    let recorded = Rc::new(RefCell::new(ThreadResult {
        latencies: Histogram::new(),
        last_answer: span.until,
    }));
    let all = async {
        let run = |connection: Connection| connection.run(span, recorded.clone());
        let tasks: Vec<_> =
            connections.into_iter().map(|c| tokio::task::spawn_local(run(c))).collect();
        let mut open = Vec::new();
        for task in tasks {
            open.push(task.await.map_err(|_| TestFailure::new("a connection's task panicked"))??);
        }
        Ok::<_, TestFailure>(open)
    };
    let time_limit = plan.warm_up + plan.measured + TIMEOUT;
    let outcome = async { tokio::time::timeout(time_limit, all).await };
    let outcome = runtime.block_on(local.run_until(outcome));
    let open = outcome
        .map_err(|_| TestFailure::new("timed out waiting for replies from the server"))??;
    // Keep the connections open until the main thread has taken its final measurement and dropped
    // the sender.
    let _ = started.recv();
    drop(open);
    let recorded =
        recorded.replace(ThreadResult { latencies: Histogram::new(), last_answer: span.until });
    Ok(recorded)
}

struct Connection {
    link: op_msg::OpMsgLink,
    actions: Box<dyn Actions>,
}

impl Connection {
    async fn open(plan: &LoadPlan, number: u16) -> TestResult<Connection> {
        let stream = plan.stream(number);
        let actions = (plan.workload.actions)(stream.clone());
        let tls = match &plan.target.protocol {
            TargetProtocol::Encrypted(config) => Some(config),
            TargetProtocol::OpMsg => None,
        };
        let socket = op_msg::BenchSocket::open(plan.target.address, tls).await?;
        let link = op_msg::OpMsgLink::new(socket, stream, plan.concern());
        Ok(Connection { link, actions })
    }

    /// Sends requests until the measurement ends, then returns the connection for reuse.
    async fn run(
        mut self,
        span: Span,
        recorded: Rc<RefCell<ThreadResult>>,
    ) -> TestResult<Connection> {
        // When the first request of the current transaction was sent.
        let mut begun = None;
        loop {
            // Check the deadline before generating the next request, so that no `_id` is generated
            // without being inserted.
            if begun.is_none() && Instant::now() >= span.until {
                return Ok(self);
            }
            let action = self.actions.next();
            self.link.prepare(action);
            let sent = *begun.get_or_insert_with(Instant::now);
            self.link.exchange().await?;
            let answered = Instant::now();
            self.link.check(action)?;
            if action.continues_transaction() {
                continue;
            }
            begun = None;
            // Count requests sent during the measurement period, even if the reply arrives later.
            if answered >= span.from && sent < span.until {
                let mut recorded = recorded.borrow_mut();
                recorded.latencies.record(answered - sent);
                recorded.last_answer = recorded.last_answer.max(answered);
            }
        }
    }
}
