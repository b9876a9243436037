//! Requests of a client that nobody knows yet.
//!
//! Owns how its logins are taken in, which may be longer than all else that it says: by turns, so that all such clients
//! together have little beyond the few kilobytes that each has for itself.

use super::{Ended, ServedConnection};
use crate::transport::socket::Socket;
use quire_protocol::{Compressors, DecodeLimits, Rejected, Request, Violation};
use quire_security::access::{StrangerBounds, is_login};
use std::time::Duration;
use tokio::sync::Semaphore;

/// Long logins that are on their way or carried out at one time.
static LONG_LOGINS: Semaphore = Semaphore::const_new(128);

/// How long one may be on its way while others wait for its turn.
const ARRIVAL_MAX: Duration = Duration::from_secs(10);

impl<S: Socket> ServedConnection<S> {
    /// The next request, if it stays within these bounds.
    pub(super) async fn request_of_stranger(
        &mut self,
        bounds: StrangerBounds,
    ) -> Result<Result<Request, Rejected>, Ended> {
        let limits = DecodeLimits {
            message_bytes_max: bounds.message_bytes_max,
            compressors: Compressors::NONE,
            ..self.limits()
        };
        let next = self.request_within(limits).await;
        // Told by its first bytes: no more of it has been read.
        let Err(Ended::ProtocolBroken(Violation::Length { length, .. })) = next else {
            return next;
        };
        let may_be_login = usize::try_from(length).is_ok_and(|length| {
            (bounds.message_bytes_max..=bounds.login_bytes_max).contains(&length)
        });
        if !may_be_login {
            return next;
        }
        // Nobody closes it.
        let Ok(turn) = LONG_LOGINS.acquire().await else { return next };
        let limits = DecodeLimits { message_bytes_max: bounds.login_bytes_max, ..limits };
        let arriving = tokio::time::timeout(ARRIVAL_MAX, self.request_within(limits));
        let arrived = arriving.await.unwrap_or(Err(Ended::SaysNothing))?;
        if arrived.as_ref().is_ok_and(|request| !is_login(request.body())) {
            return next;
        }
        self.intake.keep(turn);
        Ok(arrived)
    }
}
