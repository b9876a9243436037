//! The permission to verify one credential.
//!
//! An authentication mechanism can obtain a user's rights, or report a failure, only through a
//! [`LoginAttempt`]. Every mechanism is therefore throttled by the login queue, logged and audited.

use super::authorization::tenant_of_user;
use super::first_user::current_rights;
use super::login_queue::{LoginQueue, LoginSource, LoginTurn, WaiterId};
use crate::SecurityState;
use crate::audit::AuditEvent;
use parking_lot::Mutex;
use quire_bson::doc;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Signal, in_shared_queue, race};
use quire_memory::{FairPermit, FairSemaphore, PermitDuration, Tenant};
use quire_privileges::{LoginRights, MemberKeys, PeerAddresses, RoleName, UserName};
use quire_query::abort::catch_abort;
use quire_request::client::Client;
use std::sync::{Arc, LazyLock};
use std::time::Instant;

/// The length at which the client's text is truncated in the records of a failed login.
const LOGGED_CHARS_MAX: usize = 512;

/// The number of logins that may resolve roles at the same time. Each needs memory for a copy of the privileges.
const RESOLUTIONS_MAX: usize = 8;

/// Shares that number between authentication databases. Further logins wait without a thread.
static RESOLUTIONS: LazyLock<FairSemaphore> =
    LazyLock::new(|| FairSemaphore::new(RESOLUTIONS_MAX, PermitDuration::Unbounded));

/// A login whose credential may be verified. It counts as failed unless it is accepted.
pub(super) struct LoginAttempt<'a> {
    security: &'a SecurityState,
    client: &'a Client,
    /// The user that the client claims to be. The name is empty if it is not known yet.
    user: UserName,
    mechanism: &'static str,
    source: LoginSource,
    state: AttemptState,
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
        Ok(LoginAttempt { security, client, user, mechanism, source, state })
    }

    /// Records that the credential of `user` is valid, and waits until its roles may be resolved.
    pub(super) async fn verified(mut self, user: &UserName) -> VerifiedLogin<'a> {
        self.user = user.clone();
        if self.security.access.is_member(user) {
            return VerifiedLogin { attempt: self, permit: None };
        }
        self.refund_token();

        // Large roles take long to resolve, and must not delay the logins of other databases. The database's own
        // share may be exhausted, so its logins have a separate one.
        let tenant = Tenant::of_database(&user.database).part("logins");
        let permit = in_shared_queue(RESOLUTIONS.acquire(tenant)).await;
        VerifiedLogin { attempt: self, permit: Some(permit) }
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

    /// Records a failure, and returns a generic error that does not reveal the reason.
    pub(super) fn reject(&self, reason: &str) -> CommandError {
        self.record_failure(Code::AuthenticationFailed, reason);
        CommandError::new(Code::AuthenticationFailed, "Authentication failed.")
    }

    /// Logs and audits a failure.
    fn record_failure(&self, code: Code, reason: &str) {
        let user = format!("{:.LOGGED_CHARS_MAX$}", self.user.user);
        let db = format!("{:.LOGGED_CHARS_MAX$}", self.user.database);
        let result = code.number();
        tracing::info!(
            target: "ACCESS",
            id = 5_286_307,
            ctx = self.client.name(),
            client = self.client.remote_text(),
            mechanism = self.mechanism,
            user,
            db,
            error = format!("{reason:.LOGGED_CHARS_MAX$}"),
            result,
            "Failed to authenticate"
        );

        let param = doc! { "user": user, "db": db, "mechanism": self.mechanism };
        self.security.audit(Some(self.client), AuditEvent { kind: "authenticate", param, result });
    }
}

impl Drop for LoginAttempt<'_> {
    fn drop(&mut self) {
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

/// A login with a valid credential, whose user's roles have yet to be resolved.
pub(super) struct VerifiedLogin<'a> {
    attempt: LoginAttempt<'a>,
    /// The permit to resolve roles. `None` for a replica set member, which has none to resolve.
    permit: Option<FairPermit>,
}

impl VerifiedLogin<'_> {
    /// Returns the user's rights. Fails if the user does not exist or its `authenticationRestrictions` are not met.
    pub(super) fn accept(self, granted: Option<&[RoleName]>) -> Result<LoginRights> {
        let VerifiedLogin { mut attempt, permit } = self;
        let Some(permit) = permit else { return Ok(attempt.accept_member()) };
        let LoginAttempt { security, client, ref user, .. } = attempt;

        let resolve = || permit.tenant().enter(|| current_rights(security, user, granted));
        let rights = catch_abort(resolve)
            .flatten()
            .inspect_err(|error| attempt.record_failure(error.code(), error.message()))?;
        if let Some(rights) = &rights {
            client.note_user_tenant(tenant_of_user(security, user, &rights.shared.get(), "admin"));
        }

        let is_admitted = |rights: &LoginRights| rights.shared.get().admit(peer_addresses(client));
        let Some(rights) = rights.filter(is_admitted) else {
            return Err(attempt.reject("user not found, or authenticationRestrictions not met"));
        };

        attempt.state = AttemptState::Accepted;
        Ok(rights)
    }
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
