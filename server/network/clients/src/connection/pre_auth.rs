//! Reads requests from unauthenticated clients, under strict size limits.
//!
//! A login message may exceed the usual size limit, but only a bounded number of such messages are
//! processed at once. Unauthenticated clients therefore use little memory beyond a few kilobytes
//! each. A client that sends a more complex request than a login needs becomes a separate tenant, so
//! that the logins of other clients do not wait behind it.

use super::{CloseReason, ServedConnection};
use quire_bson::{RawDoc, RawValue};
use quire_memory::Tenant;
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

/// Enough for a login with a typical OIDC token.
const ORDINARY_BYTES_MAX: usize = 8 << 10;

/// A driver's handshake has about 50 elements. The cost of a request grows with their number.
const ORDINARY_ELEMENTS_MAX: usize = 100;

impl<S: Socket> ServedConnection<S> {
    /// Reads the next request, enforcing the pre-authentication limits.
    pub(super) async fn next_pre_auth_request(
        &mut self,
        bounds: PreAuthLimits,
    ) -> Result<Result<Request, Rejected>, CloseReason> {
        let next = self.limited_request(bounds).await?;
        if !next.as_ref().is_ok_and(is_ordinary) {
            self.client.note_tenant(Tenant::ANONYMOUS_EXPENSIVE);
        }
        Ok(next)
    }

    async fn limited_request(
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

fn is_ordinary(request: &Request) -> bool {
    request.message_bytes() <= ORDINARY_BYTES_MAX
        && request.sequences().next().is_none()
        && elements_left_after(request.body(), ORDINARY_ELEMENTS_MAX).is_some()
}

/// Subtracts the document's elements at all depths from `allowed`. Returns `None` as soon as they exceed it.
fn elements_left_after(doc: RawDoc<'_>, allowed: usize) -> Option<usize> {
    doc.iter().try_fold(allowed, |left, element| {
        let left = left.checked_sub(1)?;
        match element.value() {
            RawValue::Document(nested) | RawValue::Array(nested) => {
                elements_left_after(nested, left)
            }
            RawValue::CodeWithScope { .. } => None,
            _ => Some(left),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::is_ordinary;
    use quire_bson::{DocBuf, Document, doc};
    use quire_protocol::Request;

    #[test]
    fn only_simple_requests_are_ordinary() {
        let is_ordinary = |command: Document| {
            is_ordinary(&Request::embedded("admin", DocBuf::from(&command).as_raw()))
        };

        assert!(is_ordinary(doc! { "saslStart": 1, "payload": "x".repeat(6000) }));
        assert!(is_ordinary(doc! { "hello": 1, "client": { "values": vec![1; 60] } }));
        assert!(!is_ordinary(doc! { "saslStart": 1, "payload": "x".repeat(9000) }));
        assert!(!is_ordinary(doc! { "hello": 1, "a": vec![1; 60], "b": { "c": vec![1; 60] } }));
    }
}
