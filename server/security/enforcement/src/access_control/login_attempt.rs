//! The permission to verify one credential.
//!
//! An authentication mechanism can obtain a user's rights, or report a failure, only through a
//! [`LoginAttempt`]. Every mechanism is therefore throttled by the login queue, logged and audited.
//! An attempt that is dropped without a result, as when its operation is cancelled, is recorded as a failure too.

use super::authorization::tenant_of_user;
use super::first_user::current_rights;
use super::login_queue::{LoginQueue, LoginSource, LoginTurn, WaiterId};
use super::rights::{Effort, is_in_shared_database};
use crate::SecurityState;
use crate::audit::AuditEvent;
use parking_lot::Mutex;
use quire_bson::doc;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Signal, in_shared_queue, race, yield_now};
use quire_memory::{FairSemaphore, Tenant};
use quire_privileges::{LoginRights, MemberKeys, PeerAddresses, RoleName, UserName};
use quire_query::abort::{AbortShield, catch_abort};
use quire_request::client::Client;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Instant;

/// The length at which the client's text is truncated in the records of a failed login.
const LOGGED_CHARS_MAX: usize = 512;

/// The number of tenants that may resolve large roles at the same time. Each needs memory for a copy of the privileges.
const LONG_LOOKUPS_MAX: usize = 8;

/// Further logins wait without a thread. Those of the same user then find the result of the first.
static LONG_LOOKUPS: LazyLock<FairSemaphore> =
    LazyLock::new(|| FairSemaphore::one_per_tenant(LONG_LOOKUPS_MAX));

/// A login whose credential may be verified. It counts as failed unless it is accepted.
pub(super) struct LoginAttempt<'a> {
    security: &'a SecurityState,
    client: &'a Client,
    /// The user that the client claims to be. The name is empty if it is not known yet.
    user: UserName,
    mechanism: &'static str,
    source: LoginSource,
    state: AttemptState,
    /// Why the login has failed, for the record that is written on drop.
    failure: OnceLock<CommandError>,
}

#[derive(Clone, Copy)]
enum AttemptState {
    /// The attempt holds a token of the login queue.
    Unverified,
    /// The credential is valid and the token has been refunded, but the login can still fail.
    Verified,
    Accepted,
}

impl<'a> LoginAttempt<'a> {
    /// Waits for the client's turn. Fails if the client has disconnected meanwhile.
    pub(super) async fn begin(
        security: &'a SecurityState,
        client: &'a Client,
        user: UserName,
        mechanism: &'static str,
    ) -> Result<LoginAttempt<'a>> {
        let queue = &security.access.logins;
        let rate = security.parameters.failed_logins_per_second();
        let source = LoginSource::new(client, &user, mechanism);
        let signal = Arc::new(Signal::default());
        let entry = QueueEntry { queue, id: queue.lock().join(source, signal.clone()) };

        loop {
            let notified = signal.changed_since(signal.generation());
            let turn = queue.lock().poll(entry.id, rate, Instant::now());
            match turn {
                LoginTurn::Granted => break,
                LoginTurn::Queued => in_shared_queue(notified).await,
                LoginTurn::After(delay) => {
                    in_shared_queue(race(notified, security.host.sleep(delay))).await;
                }
            }

            // A connection with pipelined requests does not notice a disconnect by itself. Such
            // abandoned logins must not use up the turns of the others.
            if client.has_hung_up() {
                return Err(CommandError::new(Code::ClientDisconnect, "client disconnected"));
            }
        }

        let state = AttemptState::Unverified;
        Ok(LoginAttempt {
            security,
            client,
            user,
            mechanism,
            source,
            state,
            failure: OnceLock::new(),
        })
    }

    /// Accepts a verified credential, and returns the user's rights. Fails if the user does not exist
    /// or its `authenticationRestrictions` are not met.
    pub(super) async fn accept(
        self,
        user: &UserName,
        granted: Option<&[RoleName]>,
    ) -> Result<LoginRights> {
        let security = self.security;
        self.accept_with(user, |effort| current_rights(security, user, granted, effort)).await
    }

    /// Like [`LoginAttempt::accept`], for a caller that must start an operation to `look_up` the rights.
    pub(super) async fn accept_with(
        mut self,
        user: &UserName,
        look_up: impl Fn(Effort) -> Result<Option<LoginRights>>,
    ) -> Result<LoginRights> {
        if self.security.access.is_member(user) {
            return Ok(self.accept_member());
        }

        // Other logins must not wait for the token while this user's roles are resolved.
        self.user = user.clone();
        self.refund_token();

        continue_as_verified(self.client, user).await;
        let rights = look_up_fairly(login_tenant(user), look_up)
            .await
            .inspect_err(|error| self.note_failure(error.code(), error.message()))?;
        if let Some(rights) = &rights {
            self.client.note_user_tenant(tenant_of_user(
                self.security,
                user,
                &rights.shared.get(),
                "admin",
            ));
        }

        let rights = rights
            .filter(|rights| rights.shared.get().admit(peer_addresses(self.client)))
            .ok_or_else(|| self.reject("user not found, or authenticationRestrictions not met"))?;

        self.state = AttemptState::Accepted;
        Ok(rights)
    }

    fn refund_token(&mut self) {
        self.security.access.logins.lock().refund_token();
        self.state = AttemptState::Verified;
    }

    /// Accepts the verified credential of a replica set member, whose rights never change.
    pub(super) fn accept_member(mut self) -> LoginRights {
        self.refund_token();
        self.state = AttemptState::Accepted;
        LoginRights::permanent(MemberKeys::rights())
    }

    /// Fails the attempt, and returns a generic error that does not reveal the reason.
    pub(super) fn reject(&self, reason: &str) -> CommandError {
        self.note_failure(Code::AuthenticationFailed, reason);
        CommandError::new(Code::AuthenticationFailed, "Authentication failed.")
    }

    fn note_failure(&self, code: Code, reason: &str) {
        self.failure.get_or_init(|| CommandError::new(code, reason.to_owned()));
    }
}

impl Drop for LoginAttempt<'_> {
    fn drop(&mut self) {
        if !matches!(self.state, AttemptState::Accepted) {
            let interrupted = || CommandError::new(Code::Interrupted, "the login was interrupted");
            let failure = self.failure.get_or_init(interrupted);
            report_failure(self.security, self.client, &self.user, self.mechanism, failure);
        }

        let mut queue = self.security.access.logins.lock();
        match self.state {
            AttemptState::Accepted => queue.record_success(self.source),
            AttemptState::Unverified => queue.record_failure(self.source),
            AttemptState::Verified => {
                let rate = self.security.parameters.failed_logins_per_second();
                queue.revoke_refund(rate, Instant::now());
                queue.record_failure(self.source);
            }
        }
    }
}

/// Logs and audits a failed login. It is never aborted, so a destructor may call it.
pub(super) fn report_failure(
    security: &SecurityState,
    client: &Client,
    claimed: &UserName,
    mechanism: &'static str,
    failure: &CommandError,
) {
    let _shield = AbortShield::raise();
    let user = format!("{:.LOGGED_CHARS_MAX$}", claimed.user);
    let db = format!("{:.LOGGED_CHARS_MAX$}", claimed.database);
    let result = failure.code().number();
    tracing::info!(
        target: "ACCESS",
        id = 5_286_307,
        ctx = client.name(),
        client = client.remote_text(),
        mechanism,
        user,
        db,
        error = format!("{:.LOGGED_CHARS_MAX$}", failure.message()),
        result,
        "Failed to authenticate"
    );

    let param = doc! { "user": user, "db": db, "mechanism": mechanism };
    security.audit(Some(client), AuditEvent { kind: "authenticate", param, result });
}

/// Moves the rest of a request to the tenant of the user's logins. Its cost depends on the user, so admission control
/// must not charge it to the tenant that all handshakes share.
pub(super) async fn continue_as_verified(client: &Client, user: &UserName) {
    client.note_tenant(login_tenant(user));
    yield_now().await;
}

/// Returns the tenant of a verified login. The database's own share may be exhausted, so its logins have a separate one.
fn login_tenant(user: &UserName) -> Tenant {
    let logins = Tenant::of_database(&user.database).part("logins");
    if is_in_shared_database(user) { logins.part(&user.user) } else { logins }
}

/// Looks up a user's rights. If that takes long or is refused for overload, it first waits for the tenant's other such lookups.
async fn look_up_fairly(
    tenant: Tenant,
    look_up: impl Fn(Effort) -> Result<Option<LoginRights>>,
) -> Result<Option<LoginRights>> {
    let attempt = |effort| catch_abort(|| tenant.enter(|| look_up(effort))).flatten();

    match attempt(Effort::Short) {
        Err(error) if error.code() == Code::IngressRequestRateLimitExceeded => {}
        outcome => return outcome,
    }

    let _permit = LONG_LOOKUPS.acquire(tenant).await;
    attempt(Effort::Unlimited)
}

/// Removes a login from the queue if its request is cancelled.
struct QueueEntry<'a> {
    queue: &'a Mutex<LoginQueue>,
    id: WaiterId,
}

impl Drop for QueueEntry<'_> {
    fn drop(&mut self) {
        self.queue.lock().leave(self.id);
    }
}

/// Rejects a login that has no credential to verify, such as a malformed one. It waits for its
/// turn like any other failure, so that it cannot flood the logs.
pub(super) async fn reject_login<T>(
    security: &SecurityState,
    client: &Client,
    user: UserName,
    mechanism: &'static str,
    reason: &str,
) -> Result<T> {
    let attempt = LoginAttempt::begin(security, client, user, mechanism).await?;
    Err(attempt.reject(reason))
}

pub(super) fn peer_addresses(client: &Client) -> PeerAddresses {
    PeerAddresses {
        client: client.remote.map(|remote| remote.ip()),
        server: client.local_address.map(|reached| reached.ip()),
    }
}
