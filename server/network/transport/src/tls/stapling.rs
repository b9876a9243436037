//! OCSP stapling: periodically fetches the status of the server's certificate and attaches it to
//! TLS handshakes.
//!
//! Without a valid response the certificate is presented alone, and clients query the responder
//! themselves or skip the check.

use super::TlsContext;
use super::configs::TlsConfigs;
use crate::http_client::{self, HttpClientError};
use bytes::Bytes;
use http_body_util::Full;
use hyper::header::CONTENT_TYPE;
use hyper::{Request, Uri};
use quire_failpoints::FailPoints;
use quire_tasks::{RoundResult, Task, TaskSupervisor, repeat_on};
use quire_x509::{OcspRequest, OcspStatus, X509Certificate};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::timeout;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(60);
const DEFAULT_REFRESH_INTERVAL: Duration = Duration::from_secs(3600);

/// Starts the task that refreshes the stapled OCSP response.
pub fn keep_stapled(tasks: &TaskSupervisor, tls: Arc<TlsContext>, points: Arc<FailPoints>) {
    let task = Task::new("ocsp-stapling").backoff_max(REFRESH_INTERVAL_MIN);
    tasks.spawn(task, (tls, points), |(tls, points)| refresh(tls, points));
}

async fn refresh(tls: Arc<TlsContext>, points: Arc<FailPoints>) -> RoundResult {
    let outcome = match points.disable_stapling.enter() {
        Some(_) => Ok(DEFAULT_REFRESH_INTERVAL),
        None => staple(&tls).await,
    };

    let delay = *outcome.as_ref().unwrap_or(&REFRESH_INTERVAL_MIN);
    let due = async move { _ = timeout(delay, tls.rotated.notified()).await };
    repeat_on(due, outcome.map(drop))
}

/// Fetches and staples an OCSP response. Returns the delay until the next refresh.
async fn staple(tls: &TlsContext) -> Result<Duration, String> {
    let configs = tls.configs();
    let Some((ocsp_request, responder)) = ocsp_request(&configs) else {
        return Ok(DEFAULT_REFRESH_INTERVAL);
    };

    let fetched =
        match timeout(RESPONSE_TIMEOUT, fetch_response(&responder, ocsp_request.bytes.clone()))
            .await
        {
            Ok(answer) => answer.map_err(|error| format!("{responder}: {error}")),
            Err(_) => Err(format!("{responder}: the request timed out")),
        };

    let last = configs.presented.current().ocsp.clone();
    let good_for = |answer: &[u8]| good_for(&ocsp_request, answer, SystemTime::now());
    configs.presented.staple(select_response(fetched.clone().ok(), last, good_for));
    good_for(&fetched?)
}

/// Returns the response to staple. While the responder is unreachable, the last response is kept as
/// long as it is valid, because some clients require one.
fn select_response(
    fetched: Option<Vec<u8>>,
    last: Option<Vec<u8>>,
    good_for: impl Fn(&[u8]) -> Result<Duration, String>,
) -> Option<Vec<u8>> {
    fetched.or(last).filter(|response| good_for(response).is_ok())
}

/// Returns the refresh delay for a response with status `good`, or an error for any other response.
fn good_for(
    ocsp_request: &OcspRequest,
    answer: &[u8],
    now: SystemTime,
) -> Result<Duration, String> {
    let read = ocsp_request
        .parse_response(answer)
        .ok_or("the OCSP response is invalid or is for a different certificate")?;
    let why = match read.status {
        OcspStatus::Good => match refresh_delay(read.next_update, now) {
            Some(refresh_delay) => return Ok(refresh_delay),
            None => "the OCSP response has expired",
        },
        OcspStatus::Revoked => "the certificate has been revoked",
        OcspStatus::Unknown => "the OCSP responder reports the certificate status as unknown",
    };
    Err(why.to_owned())
}

/// Returns the OCSP request and the responder's URL, or `None` if the certificate names no
/// responder or its issuer is unknown.
fn ocsp_request(configs: &TlsConfigs) -> Option<(OcspRequest, String)> {
    let presented = configs.presented.current();
    let (own, intermediates) = presented.cert.split_first()?;
    let own = X509Certificate::read(own)?;
    let responder = own.ocsp_responder()?;
    let mut authorities = intermediates.iter().chain(configs.authorities.iter());
    let authority = authorities.find_map(|candidate| {
        X509Certificate::read(candidate).filter(|candidate| own.may_be_signed_by(candidate))
    })?;
    Some((OcspRequest::new(&own, &authority)?, responder))
}

/// Returns half of a response's remaining lifetime, or `None` if it has expired.
fn refresh_delay(valid_until: Option<i64>, now: SystemTime) -> Option<Duration> {
    let Some(until) = valid_until else { return Some(DEFAULT_REFRESH_INTERVAL) };
    let since = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    let left = u64::try_from(until.saturating_sub(now)).ok().filter(|left| *left > 0)?;
    Some(Duration::from_millis(left / 2).max(REFRESH_INTERVAL_MIN))
}

/// Sends an OCSP request over HTTP and returns the response body.
async fn fetch_response(
    responder: &str,
    ocsp_request: Vec<u8>,
) -> Result<Vec<u8>, HttpClientError> {
    let address: Uri = responder.parse()?;
    let request = Request::post(http_client::path_of(&address))
        .header(CONTENT_TYPE, "application/ocsp-request")
        .body(Full::new(Bytes::from(ocsp_request)))?;
    http_client::send(&address, request).await
}

#[cfg(test)]
mod tests {
    use super::{DEFAULT_REFRESH_INTERVAL, REFRESH_INTERVAL_MIN, refresh_delay, select_response};
    use std::time::{Duration, SystemTime};

    #[test]
    fn refresh_happens_at_half_lifetime() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
        assert_eq!(
            refresh_delay(Some(1_000_000 + 7_200_000), now),
            Some(Duration::from_secs(3600))
        );
        assert_eq!(refresh_delay(Some(1_000_000 + 10), now), Some(REFRESH_INTERVAL_MIN));
        assert_eq!(
            (refresh_delay(Some(1), now), refresh_delay(None, now)),
            (None, Some(DEFAULT_REFRESH_INTERVAL))
        );
    }

    #[test]
    fn unreachable_responder_keeps_last_response() {
        let good_for = |answer: &[u8]| match answer {
            b"good" => Ok(DEFAULT_REFRESH_INTERVAL),
            _ => Err("it is not good".to_owned()),
        };
        let stapled = |fetched: Option<&str>, last: Option<&str>| {
            select_response(fetched.map(Vec::from), last.map(Vec::from), good_for)
        };
        assert_eq!(stapled(Some("good"), None), Some(b"good".to_vec()));
        assert_eq!(stapled(None, Some("good")), Some(b"good".to_vec()));
        assert_eq!(stapled(None, Some("expired")), None);
        assert_eq!(stapled(Some("revoked"), Some("good")), None);
    }
}
