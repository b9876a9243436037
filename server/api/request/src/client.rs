//! Per-connection state visible to commands: client metadata, authentication, TLS and negotiated
//! options.

use crate::last_outcome::LastOutcome;
use crate::tls::ClientTls;
use parking_lot::Mutex;
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{FairQuota, MemoryAccount, QuotaClaim, Tenant};
use quire_privileges::{LoginState, PresentedCertificate, RoleName};
use std::fmt;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::{Duration, Instant};

/// How often a connection checks for a disconnect while it does not read its socket.
pub const HANG_UP_POLL: Duration = Duration::from_millis(500);

/// Maximum size of the handshake's client metadata document.
const METADATA_BYTES_MAX: usize = 512;

const APP_NAME_BYTES_MAX: usize = 128;

/// Lets a running command detect that its client has disconnected.
pub trait RemoteEnd: fmt::Debug + Send + Sync {
    fn has_hung_up(&self) -> bool;
}

/// A connection's state in the queue of the audit log.
#[derive(Debug)]
pub struct AuditProgress {
    /// The tenant for which the current request was admitted. A login changes [`Client::last_tenant`], but not this.
    pub tenant: Tenant,
    /// Identifies the latest records of the current request, if it has any.
    pub last_batch: Option<u64>,
}

#[derive(Debug)]
pub struct Client {
    /// The `connectionId`, assigned from 1 in order of acceptance.
    pub id: i64,
    pub remote: Option<SocketAddr>,
    pub login: LoginState,
    /// The client's verified X.509 certificate.
    pub certificate: OnceLock<PresentedCertificate>,
    /// The local address that the client connected to; `None` for a Unix socket.
    pub local_address: Option<SocketAddr>,
    /// Whether this is the internal client of a migration, which bypasses write blocks.
    pub is_migration: bool,
    /// Whether the client is connected through the WebSocket tunnel of the HTTP port.
    pub is_tunnelled: bool,
    /// Limits the closed connections that continue, as they may still hold unacknowledged writes.
    pub lingering_quota: Option<FairQuota>,
    /// What the connection allocates outside its operations, and its large replies. It counts for [`Client::last_tenant`].
    pub memory: MemoryAccount,
    pub audit_progress: Mutex<AuditProgress>,
    metadata: OnceLock<DocBuf>,
    /// The topology version last sent by a streaming `hello` on this connection.
    streamed: Mutex<Option<i64>>,
    closed: AtomicBool,
    last_tenant: Mutex<Tenant>,
    user_tenant: Mutex<Option<Tenant>>,
    remote_end: OnceLock<Arc<dyn RemoteEnd>>,
    /// Set once the client has left, if its connection may continue.
    lingering: Mutex<Option<QuotaClaim>>,
    /// TLS handshake details; unset for unencrypted connections.
    tls: OnceLock<Box<ClientTls>>,
    /// For each declared Stable API version (none, 1, 2), the last time that this client's use of
    /// it was recorded.
    declared: [AtomicI64; 3],
    /// Whether the client identified itself as another server (`internalClient`).
    internal: AtomicBool,
    member_link: AtomicBool,
    overdrawn_since: Mutex<Option<Instant>>,
    must_hang_up: AtomicBool,
    running_operations: AtomicU32,
    cancelled_operation: AtomicBool,
    /// Whether the client has performed a write on this member.
    wrote: AtomicBool,
    /// Outcome of the client's last command, stored only when emulating a MongoDB version that has
    /// `getLastError`.
    outcome: Mutex<Option<Box<LastOutcome>>>,
}

impl Client {
    pub fn new(id: i64, remote: Option<SocketAddr>) -> Client {
        Client {
            id,
            remote,
            login: LoginState::default(),
            certificate: OnceLock::new(),
            local_address: None,
            is_migration: false,
            is_tunnelled: false,
            lingering_quota: None,
            memory: MemoryAccount::default(),
            audit_progress: Mutex::new(AuditProgress {
                tenant: Tenant::ANONYMOUS,
                last_batch: None,
            }),
            metadata: OnceLock::new(),
            streamed: Mutex::new(None),
            closed: AtomicBool::new(false),
            last_tenant: Mutex::new(Tenant::ANONYMOUS),
            user_tenant: Mutex::default(),
            remote_end: OnceLock::new(),
            lingering: Mutex::new(None),
            tls: OnceLock::new(),
            declared: Default::default(),
            internal: AtomicBool::new(false),
            member_link: AtomicBool::new(false),
            overdrawn_since: Mutex::default(),
            must_hang_up: AtomicBool::new(false),
            running_operations: AtomicU32::new(0),
            cancelled_operation: AtomicBool::new(false),
            wrote: AtomicBool::new(false),
            outcome: Mutex::default(),
        }
    }

    #[must_use]
    pub fn with_local_address(self, address: Option<SocketAddr>) -> Client {
        Client { local_address: address, ..self }
    }

    /// Returns the tenant of the latest operation. The connection's work between operations counts for it too.
    pub fn last_tenant(&self) -> Tenant {
        *self.last_tenant.lock()
    }

    pub fn note_tenant(&self, tenant: Tenant) {
        *self.last_tenant.lock() = tenant;
    }

    /// Returns the tenant of the user whose credential was verified last. The login may be incomplete or rejected.
    pub fn user_tenant(&self) -> Option<Tenant> {
        *self.user_tenant.lock()
    }

    pub fn note_user_tenant(&self, tenant: Tenant) {
        *self.user_tenant.lock() = Some(tenant);
    }

    /// Returns the client's tenant until it authenticates.
    pub fn anonymous_tenant(&self) -> Tenant {
        match self.last_tenant() {
            Tenant::ANONYMOUS_EXPENSIVE => Tenant::ANONYMOUS_EXPENSIVE,
            _ => Tenant::ANONYMOUS,
        }
    }

    pub fn mark_closed(&self) {
        self.closed.store(true, Ordering::SeqCst);
    }

    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    /// Installs the disconnect check used by long-running commands.
    pub fn watch_remote_end(&self, end: Arc<dyn RemoteEnd>) {
        let _ = self.remote_end.set(end);
    }

    /// Records a completed TLS handshake and the client's certificate.
    pub fn note_tls(&self, tls: ClientTls) {
        if let Some(certificate) = &tls.certificate {
            let role = |(role, database): &(String, String)| RoleName {
                role: role.clone(),
                database: database.clone(),
            };
            let roles = certificate.roles.as_ref().map(|roles| roles.iter().map(role).collect());
            let subject = certificate.subject.clone();
            let _ = self.certificate.set(PresentedCertificate {
                subject,
                roles,
                is_member: certificate.is_member,
            });
        }
        let _ = self.tls.set(Box::new(tls));
    }

    pub fn tls(&self) -> Option<&ClientTls> {
        self.tls.get().map(AsRef::as_ref)
    }

    pub fn has_hung_up(&self) -> bool {
        self.remote_end.get().is_some_and(|end| end.has_hung_up())
    }

    /// Asks for the connection to continue without its client. Returns whether the tenant's quota allows that.
    pub fn try_linger(&self) -> bool {
        let Some(quota) = &self.lingering_quota else { return true };

        let mut claim = self.lingering.lock();
        if claim.is_none() {
            *claim = self.last_tenant().enter(|| quota.try_claim_one());
        }
        claim.is_some()
    }

    /// Returns the connection's part of that quota. Others may keep the `Client` after its connection has ended.
    pub fn stop_lingering(&self) {
        *self.lingering.lock() = None;
    }

    /// Asks for the connection to continue. If the client has left, that depends on [`Client::try_linger`].
    pub fn try_continue(&self) -> bool {
        !self.has_hung_up() || self.try_linger()
    }

    /// Returns the peer's address as `ip:port`, in MongoDB's format.
    pub fn remote_text(&self) -> String {
        self.remote.map_or_else(|| "anonymous unix socket".to_owned(), |remote| remote.to_string())
    }

    /// Returns the peer's IP address without the port, as the profiler reports it.
    pub fn address_text(&self) -> String {
        self.remote.map_or_else(String::new, |remote| remote.ip().to_string())
    }

    pub fn name(&self) -> String {
        format!("conn{}", self.id)
    }

    pub fn metadata(&self) -> Option<RawDoc<'_>> {
        self.metadata.get().map(DocBuf::as_raw)
    }

    /// Returns `client.application.name` from the handshake metadata.
    pub fn app_name(&self) -> Option<&str> {
        app_name_in(self.metadata()?)
    }

    /// Returns the application name, taking it from `command` if that is the initial handshake.
    pub fn app_name_at<'a>(&'a self, command: RawDoc<'a>) -> Option<&'a str> {
        self.app_name().or_else(|| {
            let name = command.nth(0)?.key();
            let is_handshake =
                ["hello", "isMaster"].iter().any(|own| own.eq_ignore_ascii_case(name));
            app_name_in(command.get("client").filter(|_| is_handshake)?.as_document()?)
        })
    }

    /// Validates and stores the handshake's `client` metadata. Returns whether it was stored.
    pub fn describe(&self, value: RawValue<'_>) -> Result<bool> {
        let RawValue::Document(metadata) = value else {
            return Err(CommandError::type_mismatch(
                "The client metadata document must be a document in 'hello'",
            ));
        };
        check_metadata(metadata)?;
        if self.metadata.get().is_some() {
            return Err(CommandError::new(
                Code::ClientMetadataCannotBeMutated,
                "The client metadata document may only be sent in the first hello",
            ));
        }
        Ok(self.metadata.set(metadata.into()).is_ok())
    }

    pub fn streamed(&self) -> Option<i64> {
        *self.streamed.lock()
    }

    /// Records the topology version sent by a streaming `hello`; `None` ends the stream.
    pub fn note_streamed(&self, version: Option<i64>) {
        *self.streamed.lock() = version;
    }

    /// Returns whether to record the client's use of a Stable API version. True at most once per
    /// interval.
    pub fn is_due(&self, version: usize, now: i64, every_millis: i64) -> bool {
        let Some(noted) = self.declared.get(version) else { return false };
        let last = noted.load(Ordering::Relaxed);
        let is_due = last == 0 || now.saturating_sub(last) >= every_millis;
        if is_due {
            noted.store(now, Ordering::Relaxed);
        }
        is_due
    }

    pub fn note_internal(&self) {
        self.internal.store(true, Ordering::Relaxed);
    }

    pub fn is_internal(&self) -> bool {
        self.internal.load(Ordering::Relaxed)
    }

    pub fn note_member_link(&self) {
        self.member_link.store(true, Ordering::Relaxed);
    }

    /// Returns whether the client has completed the handshake between members. Such a link belongs to no tenant.
    pub fn is_member_link(&self) -> bool {
        self.member_link.load(Ordering::Relaxed)
    }

    pub fn note_overdraft(&self, has_overdraft: bool) {
        let mut since = self.overdrawn_since.lock();
        *since = has_overdraft.then(|| since.unwrap_or_else(Instant::now));
    }

    /// Returns for how long the current message has been allowed to exceed its tenant's share of memory, if it is.
    pub fn overdraft_age(&self) -> Option<Duration> {
        self.overdrawn_since.lock().map(|since| since.elapsed())
    }

    pub fn note_cancelled_operation(&self, is_cancelled: bool) {
        self.cancelled_operation.store(is_cancelled, Ordering::Relaxed);
    }

    /// Records that the connection is closing, which cancels its command.
    pub fn request_hang_up(&self) {
        self.must_hang_up.store(true, Ordering::Relaxed);
    }

    pub fn must_hang_up(&self) -> bool {
        self.must_hang_up.load(Ordering::Relaxed)
    }

    /// Completes after [`Client::request_hang_up`]. It registers no waker, because the connection's own task makes
    /// that request, and then polls its command.
    pub async fn hang_up_requested(&self) {
        poll_fn(|_| if self.must_hang_up() { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    pub(crate) fn note_operation_started(&self) {
        self.running_operations.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn note_operation_ended(&self) {
        self.running_operations.fetch_sub(1, Ordering::Relaxed);
    }

    pub fn has_running_operation(&self) -> bool {
        self.running_operations.load(Ordering::Relaxed) > 0
    }

    /// Returns whether the client's operation was cancelled by the memory limit, and has yet to free its memory.
    pub fn has_cancelled_operation(&self) -> bool {
        self.cancelled_operation.load(Ordering::Relaxed)
    }

    pub fn note_written(&self) {
        self.wrote.store(true, Ordering::Relaxed);
    }

    pub fn has_written(&self) -> bool {
        self.wrote.load(Ordering::Relaxed)
    }

    /// Stores a command's outcome for `getLastError`.
    pub fn note_outcome(&self, outcome: LastOutcome) {
        *self.outcome.lock() = Some(Box::new(outcome));
    }

    pub fn with_outcome<T>(&self, visit: impl FnOnce(&LastOutcome) -> T) -> T {
        match self.outcome.lock().as_deref() {
            Some(outcome) => visit(outcome),
            None => visit(&LastOutcome::default()),
        }
    }
}

fn app_name_in(metadata: RawDoc<'_>) -> Option<&str> {
    metadata.get("application")?.as_document()?.get("name")?.as_str()
}

fn check_metadata(metadata: RawDoc<'_>) -> Result<()> {
    if metadata.as_bytes().len() > METADATA_BYTES_MAX {
        return Err(CommandError::new(
            Code::ClientMetadataDocumentTooLarge,
            format!(
                "The client metadata document must be less then or equal to \
                 {METADATA_BYTES_MAX}bytes"
            ),
        ));
    }
    if let Some(application) = metadata.get("application") {
        check_application(application)?;
    }
    let driver = required_doc(metadata, "driver")?;
    required_text(driver, "driver.name", "name")?;
    required_text(driver, "driver.version", "version")?;
    let os = required_doc(metadata, "os")?;
    required_text(os, "os.type", "type")
}

fn check_application(application: RawValue<'_>) -> Result<()> {
    let RawValue::Document(application) = application else {
        return Err(CommandError::type_mismatch(
            "The 'application' field is required to be a BSON document in the client metadata document",
        ));
    };
    match application.get("name") {
        None => Ok(()),
        Some(RawValue::String(name)) if name.len() <= APP_NAME_BYTES_MAX => Ok(()),
        Some(RawValue::String(_)) => Err(CommandError::new(
            Code::ClientMetadataAppNameTooLarge,
            format!(
                "The 'application.name' field must be less then or equal to \
                 {APP_NAME_BYTES_MAX} bytes in the client metadata document"
            ),
        )),
        Some(_) => Err(CommandError::type_mismatch(
            "The 'application.name' field must be a string in the client metadata document",
        )),
    }
}

fn required_doc<'a>(doc: RawDoc<'a>, name: &str) -> Result<RawDoc<'a>> {
    match doc.get(name) {
        Some(RawValue::Document(inner)) => Ok(inner),
        Some(_) => Err(CommandError::type_mismatch(format!(
            "The '{name}' field is required to be a BSON document in the client metadata document"
        ))),
        None => Err(missing(name)),
    }
}

fn required_text(doc: RawDoc<'_>, path: &str, name: &str) -> Result<()> {
    match doc.get(name) {
        Some(RawValue::String(_)) => Ok(()),
        Some(_) => Err(CommandError::type_mismatch(format!(
            "The '{path}' field must be a string in the client metadata document"
        ))),
        None => Err(missing(path)),
    }
}

fn missing(path: &str) -> CommandError {
    CommandError::new(
        Code::ClientMetadataMissingField,
        format!("Missing required sub-document or field '{path}' in the client metadata document"),
    )
}

#[cfg(test)]
mod tests {
    use super::Client;
    use quire_bson::{Bson, DocBuf, Document, RawValue, doc};

    fn describe(client: &Client, metadata: Document) -> Result<bool, i32> {
        let buf = DocBuf::from(&metadata);
        client.describe(RawValue::Document(buf.as_raw())).map_err(|e| e.code().number())
    }

    fn metadata() -> Document {
        doc! {
            "application": {"name": "app"},
            "driver": {"name": "d", "version": "1"},
            "os": {"type": "Linux"},
        }
    }

    #[test]
    fn metadata_is_accepted_once() {
        let client = Client::new(1, None);
        assert_eq!(describe(&client, metadata()), Ok(true));
        assert_eq!(client.app_name(), Some("app"));
        assert_eq!(describe(&client, metadata()), Err(186));
    }

    #[test]
    fn invalid_metadata_returns_specific_codes() {
        let without = |key: &str| {
            let mut doc = metadata();
            doc.remove(key);
            doc
        };
        let with = |key: &str, value: Bson| {
            let mut doc = metadata();
            doc.insert(key, value);
            doc
        };
        let cases = [
            (without("driver"), 183),
            (without("os"), 183),
            (with("os", Bson::Int32(1)), 14),
            (with("application", Bson::Int32(1)), 14),
            (with("application", Bson::from(doc! {"name": "n".repeat(129)})), 184),
            (with("platform", Bson::from("p".repeat(513))), 185),
        ];
        for (doc, code) in cases {
            assert_eq!(describe(&Client::new(1, None), doc.clone()), Err(code), "{doc}");
        }
    }
}
