//! Reads requests from unauthenticated clients, under strict size limits.
//!
//! A login message may exceed the usual size limit, but only a bounded number of such messages are
//! processed at once. Unauthenticated clients therefore use little memory beyond a few kilobytes
//! each.

use super::{CloseReason, ServedConnection};
use quire_protocol::{Compressors, DecodeLimits, Rejected, Request, Violation};
use quire_security::access_control::{PreAuthLimits, is_login};
use quire_transport::socket::Socket;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Limits the large login messages that are being received or executed at once.
static LONG_LOGINS: Semaphore = Semaphore::const_new(128);

/// Time limit for receiving an oversized login message. Only a few such messages are accepted at
/// once, so a slow sender would block other logins.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(10);

impl<S: Socket> ServedConnection<S> {
    /// Reads the next request, enforcing the pre-authentication limits.
    pub(super) async fn next_pre_auth_request(
        &mut self,
        bounds: PreAuthLimits,
    ) -> Result<Result<Request, Rejected>, CloseReason> {
        let limits = DecodeLimits {
            message_bytes_max: bounds.message_bytes_max,
            compressors: Compressors::NONE,
            ..self.limits()
        };
        let next = self.request_within(limits).await;
        // Reading stops at the header of an oversized message. Retry with the larger size limit for
        // logins.
        let Err(CloseReason::ProtocolBroken(Violation::Length { length, .. })) = next else {
            return next;
        };
        let may_be_login = usize::try_from(length).is_ok_and(|length| {
            (bounds.message_bytes_max..=bounds.login_bytes_max).contains(&length)
        });
        if !may_be_login {
            return next;
        }
        let Ok(permit) = LONG_LOGINS.acquire().await else { return next };
        let limits = DecodeLimits { message_bytes_max: bounds.login_bytes_max, ..limits };
        let arriving = tokio::time::timeout(RECEIVE_TIMEOUT, self.request_within(limits));
        let arrived = arriving.await.unwrap_or(Err(CloseReason::IdleTimeout))?;
        if arrived.as_ref().is_ok_and(|request| !is_login(request.body())) {
            return next;
        }
        self.intake.hold_permit(permit);
        Ok(arrived)
    }
}
