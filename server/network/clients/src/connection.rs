//! The request loop of a client connection: read a message, execute it, write the reply.
//!
//! While a command runs, the socket is watched so that a disconnect cancels the command. Buffers
//! are released after a short idle period, so an idle connection costs little more than its task.

mod pre_auth;

use crate::intake::{FEW_REQUESTS, Intake, SHORT_BYTES, URGENT_BYTES, work_bytes};
use crate::listener::Undecided;
use crate::reply_pace::{self, ReplyPace};
use crate::script_threads::ScriptThreads;
use crate::traffic::Traffic;
use bytes::{Buf, BufMut};
use quire_bson::DocBuf;
use quire_compat::emulated_version::Behaviour;
use quire_dispatch::Response;
use quire_failpoints::{ClientMessage, TrafficDirection};
use quire_memory::{MemoryExhausted, Tenant};
use quire_peers::PeerLinks;
use quire_protocol::{
    Compression, DecodeLimits, FrameBuffer, HTTP_RESPONSE, MESSAGE_BYTES_MAX, MessageRejection,
    OpenReply, Rejected, ReplyTo, ReplyTooLarge, Request, Violation, decode, uncompressed_size,
};
use quire_request::client::{Client, HANG_UP_POLL};
use quire_request::command::Admission;
use quire_request::ingress::QueuedConnection;
use quire_request::redaction::has_secrets;
use quire_request::reply::FinishedReply;
use quire_request::reply_memory::ReplyMemory;
use quire_sasl::Zeroize;
use quire_security::access_control::{abandon_conversation, pre_auth_limits, tenant_of};
use quire_server_state::Server;
use quire_threads::large_messages::{BYTES_SERVING_MAX, run_codec, work_on};
use quire_threads::worker_admission::{Abandoned, WORKERS};
use quire_transport::socket::Socket;
use quire_transport::tls::{FirstBytes, TlsAcceptError};
use std::future::{pending, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, Sleep};

/// How often connections are checked for idleness. Buffers are released after one to two idle
/// intervals.
const IDLE: Duration = Duration::from_secs(1);

/// Maximum size of a read without a reservation. It suffices to recognise a large message.
const SHORT_READ_BYTES: usize = SHORT_BYTES + 1;

/// Maximum size of a single read of a large message.
const READ_STEP_MAX: usize = 1 << 20;

/// Maximum size of the reply buffer retained between requests.
const REPLY_BYTES_RETAINED: usize = 64 << 10;

/// With more connections, or if memory is tight, each retains only buffers of [`SMALL_BUFFER_BYTES`].
const FEW_CONNECTIONS: u64 = 256;
const SMALL_BUFFER_BYTES: usize = 5 << 10;

/// A reply body above this size is sent from its own buffer instead of being copied into the output
/// buffer.
const BODY_BYTES_COPIED_MAX: usize = 8 << 10;

/// With at least this many open transactions, replies to their statements are sent in bursts.
const BURST_TRANSACTIONS_MIN: u64 = 16;

/// How long a client may stall reading a large reply while memory is short.
const UNREAD_MAX: Duration = Duration::from_secs(20);

/// How long a connection that exceeds the connection limit is given to identify itself as a replica
/// set member.
pub(crate) const MEMBER_DETECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum size of the first message on a connection from another replica set member.
const FIRST_BYTES_MAX: usize = 64 << 10;

#[derive(Debug)]
pub(crate) enum CloseReason {
    PeerLeft,
    /// A command or fail point closed the connection.
    HungUp,
    /// The client stopped reading its reply while memory was short.
    ReadStalled,
    /// A new connection took the place of this one during its TLS handshake.
    Displaced,
    /// An unauthenticated client was idle for too long.
    IdleTimeout,
    Failed(io::Error),
    ProtocolBroken(Violation),
    /// TLS was required, but the client did not use it or the handshake failed.
    NotEncrypted(TlsAcceptError),
}

impl From<io::Error> for CloseReason {
    fn from(error: io::Error) -> CloseReason {
        CloseReason::Failed(error)
    }
}

impl From<Abandoned> for CloseReason {
    fn from(_: Abandoned) -> CloseReason {
        CloseReason::PeerLeft
    }
}

/// The peer link manager and the first request of an incoming member connection.
type MemberOpening = (Arc<PeerLinks>, Box<Request>);

pub(crate) struct ServedConnection<S> {
    stream: S,
    server: Arc<Server>,
    client: Arc<Client>,
    traffic: Arc<Traffic>,
    /// The manager of replication connections, which takes over connections from other members;
    /// `None` outside a replica set.
    links: Option<Arc<PeerLinks>>,
    script_threads: Arc<ScriptThreads>,
    frames: FrameBuffer,
    intake: Intake,
    out: Vec<u8>,
    next_response: i32,
    /// Fires periodically, which avoids resetting a timer for every request.
    idle_timer: Option<Pin<Box<Sleep>>>,
    /// A request that was read while the connection rate limit was still delaying this connection.
    held: Option<Request>,
    /// The rate at which to send the next reply, if a test has throttled it.
    pace: Option<Box<ReplyPace>>,
    /// Whether the latest request was read under the limits for unauthenticated clients.
    was_unauthenticated: bool,
}

/// Records the client's incomplete login on drop, if it has one. The server closes a connection by dropping its future.
struct IncompleteLogin {
    server: Arc<Server>,
    client: Arc<Client>,
}

impl Drop for IncompleteLogin {
    fn drop(&mut self) {
        abandon_conversation(self.server.security(), &self.client);
    }
}

impl<S: Socket> ServedConnection<S> {
    pub(crate) fn new(
        stream: S,
        server: Arc<Server>,
        client: Arc<Client>,
        traffic: Arc<Traffic>,
        links: Option<Arc<PeerLinks>>,
        script_threads: Arc<ScriptThreads>,
    ) -> ServedConnection<S> {
        let frames = FrameBuffer::new();
        let intake = Intake::new(&server.workspace().memory);
        ServedConnection {
            stream,
            server,
            client,
            traffic,
            links,
            script_threads,
            frames,
            intake,
            out: Vec::new(),
            next_response: 1,
            idle_timer: None,
            held: None,
            pace: None,
            was_unauthenticated: false,
        }
    }

    /// Prepends the bytes that were already read for protocol detection.
    pub(crate) fn begin_with(&mut self, first: &FirstBytes) {
        if !first.bytes().is_empty() {
            self.frames.read_buffer().extend_from_slice(first.bytes());
        }
    }

    pub(crate) async fn serve(mut self) -> CloseReason {
        let _login = IncompleteLogin { server: self.server.clone(), client: self.client.clone() };
        match self.serve_requests().await {
            Ok((links, first)) => Box::pin(self.hand_over(&links, &first)).await,
            Err(ended) => ended,
        }
    }

    /// Serves requests until one opens a link between members. The CPU time of each poll, including decoding and
    /// encryption, counts for the client's tenant.
    async fn serve_requests(&mut self) -> Result<MemberOpening, CloseReason> {
        let client = self.client.clone();
        let requests = pin!(async {
            loop {
                if let Some(opening) = self.serve_one().await? {
                    return Ok(opening);
                }
            }
        });

        WORKERS.run(&client, requests).await?
    }

    /// Returns the tenant of a message whose database is not known yet: its user's database, or `admin` if the
    /// user has privileges there.
    fn default_tenant(&self) -> Tenant {
        tenant_of(self.server.security(), &self.client, "admin")
    }

    /// Serves a rate-limited connection after its delay. Connections from other members are not
    /// delayed.
    pub(crate) async fn serve_when_admitted(
        mut self,
        queue_slot: QueuedConnection,
        begins: Instant,
    ) -> CloseReason {
        if let Some(links) = self.links.clone() {
            let client = self.client.clone();
            let reading = async { WORKERS.run(&client, pin!(self.next_request())).await? };
            match tokio::time::timeout_at(begins, reading).await {
                Ok(Ok(Ok(request))) if quire_peers::opens_link(&request) => {
                    drop(queue_slot);
                    return self.hand_over(&links, &request).await;
                }
                Ok(Ok(Ok(request))) => self.held = Some(request),
                Ok(Ok(Err(_))) => return CloseReason::PeerLeft,
                Ok(Err(ended)) => return ended,
                Err(_) => {}
            }
        }
        tokio::time::sleep_until(begins).await;
        drop(queue_slot);
        self.serve().await
    }

    /// Serves the connection and returns true if the peer is a replica set member.
    pub(crate) async fn serve_member(mut self, undecided: Undecided) -> bool {
        let Some(links) = self.links.clone() else { return false };
        let client = self.client.clone();
        let reading = async { WORKERS.run(&client, pin!(self.read_member_opening())).await.ok()? };
        let first = tokio::time::timeout(MEMBER_DETECTION_TIMEOUT, reading).await;
        drop(undecided);
        let Ok(Some(first)) = first else { return false };
        self.hand_over(&links, &first).await;
        true
    }

    /// Reads a connection's first message, and returns it if it opens a replication connection from
    /// another member.
    async fn read_member_opening(&mut self) -> Option<Request> {
        let message = loop {
            if let Some(message) = self.frames.next_message(FIRST_BYTES_MAX).ok()? {
                break message;
            }
            self.read().await.ok()?;
        };
        let request = decode(message, DecodeLimits::unauthenticated(FIRST_BYTES_MAX)).ok()?;
        quire_peers::opens_link(&request).then_some(request)
    }

    /// Serves one request. A request that opens a replication connection is not executed but
    /// returned, so that the caller can hand the connection to replication.
    async fn serve_one(&mut self) -> Result<Option<MemberOpening>, CloseReason> {
        let next = match self.held.take() {
            Some(held) => Ok(held),
            None => self.next_request().await?,
        };
        match next {
            Ok(request) => {
                if let Some(links) =
                    self.links.clone().filter(|_| quire_peers::opens_link(&request))
                {
                    return Ok(Some((links, Box::new(request))));
                }
                let active = self.traffic.clone().begin();
                let bytes = request.message_bytes();
                let served =
                    if apply_bytes_fail_point(self.ends(), TrafficDirection::In, bytes, &request)
                        .await
                        .is_some()
                    {
                        // A fail point simulates a truncated request. The request has already been
                        // received in full, so close the connection without executing it.
                        Err(CloseReason::HungUp)
                    } else {
                        self.run_all(request).await
                    };
                drop(active);
                self.release();
                served.map(|()| None)
            }
            Err(Rejected::WithReply(rejection)) => {
                self.release();
                quire_dispatch::record_rejection(&self.server, &self.client, &rejection.error);
                WORKERS.continue_for(&self.client, || self.client.last_tenant()).await;

                let id = self.response_id();
                match rejection.write(&mut self.out, id) {
                    Ok(compression) => self.traffic.wrote(self.out.len(), compression),
                    Err(_) => self.out.clear(),
                }
                self.check_hang_up()?;
                self.send(&[]).await.map(|()| None)
            }
            Err(Rejected::Closed(violation)) => Err(CloseReason::ProtocolBroken(violation)),
        }
    }

    /// Fails if the connection is abandoned. Messages without a reply would otherwise hide the disconnect until
    /// the last of them is read.
    fn check_hang_up(&self) -> Result<(), CloseReason> {
        if self.client.try_continue() { Ok(()) } else { Err(CloseReason::PeerLeft) }
    }

    async fn next_request(&mut self) -> Result<Result<Request, Rejected>, CloseReason> {
        let was_answered = self.next_response > 1;
        let Some(bounds) = pre_auth_limits(self.server.security(), &self.client, was_answered)
        else {
            // A client that has just logged in leaves the queue of the other logins.
            let has_logged_in = std::mem::take(&mut self.was_unauthenticated);
            if has_logged_in || (was_answered && self.client.last_tenant().is_anonymous()) {
                let tenant = self.default_tenant();
                WORKERS.continue_for(&self.client, || tenant).await;
            }
            return self.request_within(self.limits()).await;
        };
        self.was_unauthenticated = true;

        // The future is boxed, so that it does not enlarge the tasks of authenticated connections.
        let request = Box::pin(self.next_pre_auth_request(bounds));
        tokio::time::timeout(bounds.idle_timeout, request)
            .await
            .unwrap_or(Err(CloseReason::IdleTimeout))
    }

    async fn request_within(
        &mut self,
        limits: DecodeLimits,
    ) -> Result<Result<Request, Rejected>, CloseReason> {
        let message = match self.receive(limits.message_bytes_max).await? {
            Ok(message) => message,
            Err(rejection) => return Ok(Err(Rejected::WithReply(rejection))),
        };

        let bytes = message.len();
        let plain_bytes = uncompressed_size(&message).min(limits.message_bytes_max);
        let expands = plain_bytes > bytes.max(SHORT_BYTES);
        if expands && let Err(error) = self.reserve_undecoded(plain_bytes).await {
            let rejection = MessageRejection::for_partial_message(&message, error.into());
            return Ok(Err(Rejected::WithReply(rejection.ok_or(CloseReason::HungUp)?)));
        }

        let tenant = self.client.last_tenant();
        // A worker decodes one small message at a time, so those need no check of the free memory.
        let decoded = if expands && plain_bytes > BYTES_SERVING_MAX {
            let decompressing = self.intake.decompress(tenant, message, plain_bytes, limits);
            Box::pin(decompressing).await.map_err(|_| CloseReason::HungUp)?
        } else {
            run_codec(tenant, bytes.max(plain_bytes), || decode(message, limits)).await
        };
        self.traffic.received(bytes, decoded.as_ref().ok().and_then(Request::compression));
        let Ok(request) = decoded else { return Ok(decoded) };
        if let Err(error) = self.reserve_for_work(&request).await {
            let reply_to = (!request.more_to_come()).then(|| request.reply_to());
            return Ok(Err(Rejected::WithReply(MessageRejection::command(reply_to, error.into()))));
        }
        Ok(Ok(request))
    }

    /// Waits until there is memory to execute the request.
    async fn reserve_for_work(&mut self, request: &Request) -> Result<(), MemoryExhausted> {
        let bytes = request.message_bytes();
        if bytes <= SHORT_BYTES && self.traffic.active.load(Ordering::Relaxed) < FEW_REQUESTS {
            return Ok(());
        }

        // An unknown command fails at once, or opens a link between members.
        let command = self.server.commands().find(request.command_name());
        let is_ordinary =
            command.is_some_and(|found| found.properties.admission == Admission::Ordinary);
        if bytes <= URGENT_BYTES && !is_ordinary {
            return Ok(());
        }

        // Reservations by unauthenticated clients could block logins, and shrink the shares of all databases.
        let tenant = tenant_of(self.server.security(), &self.client, request.database());
        if bytes <= SHORT_BYTES && tenant.is_anonymous() {
            return Ok(());
        }

        self.reserve(tenant, work_bytes(bytes)).await
    }

    /// Waits until `bytes` of memory are reserved for the current message.
    async fn reserve(&mut self, tenant: Tenant, bytes: usize) -> Result<(), MemoryExhausted> {
        let reserved = self.intake.reserve(tenant, bytes).await;
        self.client.note_overdraft(self.intake.has_overdraft());
        reserved
    }

    /// Releases the memory of a processed message.
    fn release(&mut self) {
        self.intake.release();
        self.client.note_overdraft(false);
    }

    /// Returns the message formats that the emulated version accepts.
    fn limits(&self) -> DecodeLimits {
        let emulated_version = self.server.info().emulated_version;
        DecodeLimits {
            checksums: emulated_version.has(Behaviour::Checksums),
            legacy_op_codes: emulated_version.has(Behaviour::LegacyOpCodes),
            ..DecodeLimits::default()
        }
    }

    /// Hands a connection from another member over to the replication layer.
    async fn hand_over(self, links: &PeerLinks, first: &Request) -> CloseReason {
        let ServedConnection { mut stream, mut frames, client, out, .. } = self;
        drop(out);
        if !links.admits(client.certificate.get()) {
            tracing::warn!(
                target: "ACCESS",
                id = 7_100_246,
                remote = client.remote_text(),
                "Rejected a replication connection that did not present a member certificate"
            );
            return CloseReason::PeerLeft;
        }
        client.note_internal();

        // Any client can start the handshake, so only the link itself is exempt from admission control.
        client.note_tenant(Tenant::CONNECTING);
        let remote = client.remote_text();
        let accepted = WORKERS
            .run(&client, pin!(links.accept(&mut stream, &mut frames, first, &remote)))
            .await;
        if let Ok(Some(link)) = accepted {
            client.note_member_link();
            let caller = client.remote.map(|remote| remote.ip());
            links.serve(link, stream, frames, (&remote, caller)).await;
        }
        CloseReason::PeerLeft
    }

    /// Receives the next message, or returns a rejection if there is no memory for it.
    async fn receive(
        &mut self,
        bytes_max: usize,
    ) -> Result<Result<Vec<u8>, MessageRejection>, CloseReason> {
        loop {
            match self.frames.next_message(bytes_max) {
                Ok(Some(message)) => return Ok(Ok(message)),
                Ok(None) => {}
                Err(Violation::Http) => {
                    self.stream.write_all(HTTP_RESPONSE).await?;
                    self.stream.flush().await?;
                    return Err(CloseReason::ProtocolBroken(Violation::Http));
                }
                Err(violation) => return Err(CloseReason::ProtocolBroken(violation)),
            }
            if self.frames.pending_bytes() <= SHORT_BYTES {
                self.read().await?;
            } else if let Err(error) = self.read_large_message().await? {
                return self.frames.skip_message(error.into()).map(Err).ok_or(CloseReason::HungUp);
            }
        }
    }

    /// Waits for memory for a message whose database is not known yet.
    async fn reserve_undecoded(&mut self, bytes: usize) -> Result<(), MemoryExhausted> {
        self.reserve(self.default_tenant(), bytes).await
    }

    /// Reserves memory for the next part of a large message and reads it.
    async fn read_large_message(&mut self) -> Result<Result<(), MemoryExhausted>, CloseReason> {
        let arrived = self.frames.pending_bytes();
        let step = arrived.clamp(SHORT_BYTES, READ_STEP_MAX);
        // The buffer doubles when it is full.
        if let Err(error) = self.reserve_undecoded(arrived.saturating_mul(2)).await {
            return Ok(Err(error));
        }
        loop {
            let mut room = self.frames.read_buffer().limit(step);
            let reading = self.stream.read_buf(&mut room);
            match tokio::time::timeout_at(self.intake.deadline(), reading).await {
                Ok(read) => {
                    return if read? == 0 { Err(CloseReason::PeerLeft) } else { Ok(Ok(())) };
                }
                Err(_) => {
                    if let Err(error) = self.intake.extend_deadline() {
                        return Ok(Err(error));
                    }
                }
            }
        }
    }

    /// Reads available data, releasing the buffers if the connection stays idle.
    async fn read(&mut self) -> Result<(), CloseReason> {
        let read = match self.read_unless_idle().await {
            Some(read) => read?,
            None if self.frames.pending_bytes() == 0 => {
                self.frames.shrink();
                self.out = Vec::new();
                let mut first_byte = [0u8; 1];
                let read = self.stream.read(&mut first_byte).await?;
                self.frames
                    .read_buffer()
                    .extend_from_slice(first_byte.get(..read).unwrap_or_default());
                read
            }
            None => {
                self.stream.read_buf(&mut self.frames.read_buffer().limit(SHORT_READ_BYTES)).await?
            }
        };
        if read == 0 { Err(CloseReason::PeerLeft) } else { Ok(()) }
    }

    /// Reads available data, or returns `None` after an idle period.
    async fn read_unless_idle(&mut self) -> Option<io::Result<usize>> {
        let idle_timer = self.idle_timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(IDLE)));
        let mut buffer = self.frames.read_buffer().limit(SHORT_READ_BYTES);
        let reading = self.stream.read_buf(&mut buffer);
        tokio::pin!(reading);
        // The idle timer is not reset on traffic, so wait for it to fire twice to be sure of one
        // full idle period.
        for _ in 0..2 {
            tokio::select! {
                biased;
                read = &mut reading => return Some(read),
                () = idle_timer.as_mut() => idle_timer.as_mut().reset(Instant::now() + IDLE),
            }
        }
        self.idle_timer = None;
        None
    }

    /// Runs a request and any follow-up requests of a legacy exhaust cursor.
    async fn run_all(&mut self, first: Request) -> Result<(), CloseReason> {
        let mut next = self.run_one(first).await?;
        while let Some(request) = next {
            // Boxed because legacy exhaust cursors are rare and would enlarge every connection's
            // future.
            next = Box::pin(self.run_one(*request)).await?;
        }
        Ok(())
    }

    async fn run_one(&mut self, mut request: Request) -> Result<Option<Box<Request>>, CloseReason> {
        if self.server.parameters().test_commands_enabled() {
            let field = request.take_field(reply_pace::FIELD);
            let pace =
                field.map(|field| ReplyPace::read(field.as_raw()).ok_or(CloseReason::HungUp));
            self.pace = pace.transpose()?.map(Box::new);
        }
        let looks_for_scripts = || quire_dispatch::may_run_scripts(&self.server, &request);
        if work_on(request.message_bytes(), looks_for_scripts) {
            let request = Arc::new(request);
            return self.run(&request, Some(&request)).await;
        }
        let next = self.run(&request, None).await;
        let has_secrets = has_secrets(request.body());
        let mut buffer = request.into_buffer();
        if has_secrets {
            buffer.zeroize();
        }
        if buffer.capacity() <= self.retained_buffer_bytes() {
            self.frames.recycle(buffer);
        }
        next
    }

    /// Runs a request and sends its replies. Returns the next request of a legacy exhaust cursor,
    /// if any. Pass `shared` if the request may run JavaScript on another thread.
    async fn run(
        &mut self,
        request: &Request,
        shared: Option<&Arc<Request>>,
    ) -> Result<Option<Box<Request>>, CloseReason> {
        let mut reply_to = request.reply_to();
        loop {
            let tenant = || tenant_of(self.server.security(), &self.client, request.database());
            WORKERS.continue_for(&self.client, tenant).await;
            let response = self.run_once(request, shared).await?;
            let answer = match response {
                Response::Answer(answer) => answer,
                Response::HangUp => return Err(CloseReason::HungUp),
            };
            if request.more_to_come() {
                self.check_hang_up()?;
                return Ok(None);
            }

            let id = self.response_id();
            let has_more = answer.more;
            let follow_up = request.next_exhaust_request(answer.body.as_raw(), id).map(Box::new);
            self.reply(request, reply_to, id, answer).await?;
            if !has_more {
                return Ok(follow_up);
            }
            reply_to = reply_to.next_in_stream(id);
        }
    }

    /// Encodes and sends one reply to `request`.
    async fn reply(
        &mut self,
        request: &Request,
        reply_to: ReplyTo,
        id: i32,
        answer: FinishedReply,
    ) -> Result<(), CloseReason> {
        let body_bytes = answer.body.as_bytes().len();
        if !answer.memory.is_reserved() {
            self.intake.hold_short_reply(body_bytes);
        }

        let compression_memory = self.reserve_for_compression(reply_to, body_bytes);
        let (reply_to, bytes_to_compress) = match compression_memory {
            Some(_) => (reply_to, body_bytes),
            None => (reply_to.without_compression(), 0),
        };
        let tenant = self.client.last_tenant();
        let encode = || self.write(reply_to, id, answer.body, answer.more);
        let separate_body = run_codec(tenant, bytes_to_compress, encode).await;
        drop(compression_memory);

        let kept =
            apply_bytes_fail_point(self.ends(), TrafficDirection::Out, self.out.len(), request)
                .await;
        if let Some(kept) = kept {
            self.out.truncate(kept);
            self.send(&[]).await?;
            return Err(CloseReason::HungUp);
        }

        if self.replies_in_burst(request) {
            tokio::task::yield_now().await;
        }
        self.send(separate_body.as_ref().map_or(&[], DocBuf::as_bytes)).await
    }

    /// Reserves memory for the output of the compressor, whose buffer can grow to twice its input. Returns `None` if
    /// the reply is to be sent without compression, which the protocol always allows.
    fn reserve_for_compression(&self, reply_to: ReplyTo, body_bytes: usize) -> Option<ReplyMemory> {
        let mut memory = ReplyMemory::default();
        let budget = &self.server.workspace().memory;
        let reserve = || memory.allows_with_headroom(2 * body_bytes, budget);
        (reply_to.is_compressed() && self.client.last_tenant().enter(reserve)).then_some(memory)
    }

    /// Returns whether to run this worker's other ready requests before sending the reply. A reply
    /// wakes its client, and replies that are sent together share the cost of the context switch.
    /// This helps the short statements of many transactions, but slows finds by a few clients.
    fn replies_in_burst(&self, request: &Request) -> bool {
        let open = self.server.transactions().checkouts().transactions.open.load(Ordering::Relaxed);
        open >= BURST_TRANSACTIONS_MIN && request.body().get("autocommit").is_some()
    }

    /// Executes a request, cancelling it if the client disconnects. Unacknowledged writes
    /// continue within [`Client::lingering_quota`]. Emulated versions before 4.2 cancel nothing.
    async fn run_once(
        &mut self,
        request: &Request,
        shared: Option<&Arc<Request>>,
    ) -> Result<Response, CloseReason> {
        let (server, client, threads) = (&self.server, &self.client, &self.script_threads);
        let work = async {
            match shared {
                Some(request) => threads.run(server, client, request).await,
                None => quire_dispatch::run(server, client, request).await,
            }
        };
        // The command's future is boxed so that it does not enlarge the task of an idle connection.
        let mut work = Box::pin(work);
        // A large request runs under `block_in_place`, because parsing, authorising and logging it
        // take long and would otherwise delay other connections.
        let bytes = request.message_bytes();
        let mut work = poll_fn(|cx| work_on(bytes, || work.as_mut().poll(cx)));

        let watches = server.info().emulated_version.has(Behaviour::InterruptOnDisconnect);
        let abandoned = async {
            let reason = disconnect(&mut self.stream, &mut self.frames, client).await;
            // The client of an unacknowledged write had no reason to wait.
            if quire_dispatch::is_unacknowledged_write(server, request) && client.try_linger() {
                pending::<()>().await;
            }
            reason
        };
        let reason = tokio::select! {
            biased;
            () = client.hang_up_requested() => CloseReason::HungUp,
            response = &mut work => return Ok(response),
            reason = abandoned, if watches => reason,
        };

        // The execution ends at once, or it could hold a permit of a shared queue while the connection waits.
        if client.has_running_operation() {
            client.request_hang_up();
            let _ = poll_fn(|cx| Poll::Ready(Pin::new(&mut work).poll(cx))).await;
        }
        // Dropping a command that remains can write audit events, which needs an ordinary turn.
        if client.has_running_operation() {
            tokio::task::yield_now().await;
        }
        Err(reason)
    }

    /// Returns the largest buffer size to retain for the next request.
    fn retained_buffer_bytes(&self) -> usize {
        let has_room = self.traffic.current.load(Ordering::Relaxed) <= FEW_CONNECTIONS
            && !self.server.workspace().memory.is_tight();
        if has_room { REPLY_BYTES_RETAINED } else { SMALL_BUFFER_BYTES }
    }

    fn ends(&self) -> (&Server, &Client) {
        (&self.server, &self.client)
    }

    fn response_id(&mut self) -> i32 {
        let id = self.next_response;
        self.next_response = id.checked_add(1).unwrap_or(1);
        id
    }

    /// Serialises a reply into the output buffer. For a large body, writes only the header and
    /// returns the body, to be sent after it. A copied body is freed, because a reply reserves memory for one copy.
    fn write(
        &mut self,
        reply_to: ReplyTo,
        id: i32,
        document: DocBuf,
        more_to_come: bool,
    ) -> Option<DocBuf> {
        let open = OpenReply::begin(&mut self.out, reply_to, id, more_to_come);
        let body_bytes = document.as_bytes().len();
        let follows = body_bytes > BODY_BYTES_COPIED_MAX
            && open.is_body_verbatim()
            && !self.server.failpoints().quire_client_bytes.is_on();
        let mut separate_body = None;
        let finished = if follows {
            let finished =
                open.finish_with_external_body(&mut self.out, body_bytes, MESSAGE_BYTES_MAX);
            separate_body = finished.is_ok().then_some(document);
            finished.map(|()| None)
        } else {
            self.out.extend_from_slice(document.as_bytes());
            drop(document);
            open.finish(&mut self.out, MESSAGE_BYTES_MAX)
        };

        match finished.or_else(|too_large| self.write_too_large(reply_to, id, &too_large)) {
            Ok(compression) => {
                let separate_bytes = if separate_body.is_some() { body_bytes } else { 0 };
                self.traffic.wrote(self.out.len().saturating_add(separate_bytes), compression);
            }
            Err(_) => self.out.clear(),
        }
        separate_body
    }

    /// Writes an error in place of a reply that exceeds the maximum message size.
    fn write_too_large(
        &mut self,
        reply_to: ReplyTo,
        id: i32,
        too_large: &ReplyTooLarge,
    ) -> Result<Option<Compression>, ReplyTooLarge> {
        let code = quire_errors::Code::BSONObjectTooLarge;
        let error = quire_errors::CommandError::new(code, too_large.to_string());
        let open = OpenReply::begin(&mut self.out, reply_to, id, false);
        self.out.extend_from_slice(quire_request::reply::error_reply(&error).as_bytes());
        open.finish(&mut self.out, MESSAGE_BYTES_MAX)
    }

    /// Sends the output buffer, followed by `body`.
    async fn send(&mut self, body: &[u8]) -> Result<(), CloseReason> {
        let bytes = self.out.len().saturating_add(body.len());
        if let Some(pace) = self.pace.take() {
            self.out.extend_from_slice(body);
            pace.send(&mut self.stream, &self.out).await?;
            self.sent(bytes);
            return Ok(());
        }
        match bytes <= SHORT_BYTES {
            true if body.is_empty() => self.stream.write_all(&self.out).await?,
            true => self.stream.write_all_buf(&mut Buf::chain(&*self.out, body)).await?,
            false => self.send_long(body).await?,
        }
        self.stream.flush().await?;
        self.sent(bytes);
        Ok(())
    }

    fn sent(&mut self, bytes: usize) {
        self.traffic.sent(bytes);
        self.out.clear();
        if self.out.capacity() > self.retained_buffer_bytes() {
            self.out = Vec::new();
        }
    }
}

impl<S: AsyncWrite + Unpin> ServedConnection<S> {
    /// Sends a large reply. Disconnects a client that stops reading while memory is short.
    async fn send_long(&mut self, body: &[u8]) -> Result<(), CloseReason> {
        let mut rest = Buf::chain(&*self.out, body);
        loop {
            let stream = &mut self.stream;
            let writing = async {
                // The TLS layer may still have buffered data.
                if !rest.has_remaining() {
                    return stream.flush().await.map(|()| None);
                }
                stream.write_buf(&mut rest).await.map(Some)
            };
            match tokio::time::timeout(UNREAD_MAX, writing).await {
                Ok(written) => match written? {
                    None => return Ok(()),
                    Some(0) => return Err(CloseReason::PeerLeft),
                    Some(_) => {}
                },
                Err(_) if self.server.workspace().memory.is_short() => {
                    return Err(CloseReason::ReadStalled);
                }
                Err(_) => {}
            }
        }
    }
}

/// Waits for a disconnect while a command runs. Pipelined requests stay in the socket, apart from their
/// first bytes.
async fn disconnect<S: AsyncRead + Unpin>(
    stream: &mut S,
    frames: &mut FrameBuffer,
    client: &Client,
) -> CloseReason {
    if frames.pending_bytes() == 0 {
        let mut first = [0u8; 64];
        match stream.read(&mut first).await {
            Ok(0) => return CloseReason::PeerLeft,
            Ok(read) => frames.read_buffer().extend(first.iter().take(read)),
            Err(error) => return error.into(),
        }
    }

    loop {
        tokio::time::sleep(HANG_UP_POLL).await;
        if client.has_hung_up() {
            return CloseReason::PeerLeft;
        }
    }
}

/// Applies the `quireClientBytes` fail point: delays a message, or returns the number of bytes
/// after which to cut it off.
async fn apply_bytes_fail_point(
    (server, client): (&Server, &Client),
    direction: TrafficDirection,
    bytes: usize,
    request: &Request,
) -> Option<usize> {
    let point = &server.failpoints().quire_client_bytes;
    if !point.is_on() {
        return None;
    }
    let (command, app_name) = (request.command_name(), client.app_name_at(request.body()));
    let message = ClientMessage { direction, bytes, command, app_name };
    let entered = point.enter_if(|data| data.applies_to(&message))?;
    if let Some(delay) = entered.delay {
        tokio::time::sleep(delay).await;
    }
    entered.truncated_length(bytes)
}

#[cfg(test)]
mod tests;
