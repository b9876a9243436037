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
use quire_x509::{OcspRequest, OcspStatus, X509Certificate};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::timeout;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay before retrying after a failed OCSP request. Also the minimum refresh interval.
const RETRY_DELAY: Duration = Duration::from_secs(60);
const DEFAULT_REFRESH_INTERVAL: Duration = Duration::from_secs(3600);

/// Refreshes the stapled OCSP response for the lifetime of the process.
pub async fn keep_stapled(tls: Arc<TlsContext>, points: Arc<FailPoints>) {
    loop {
        let refresh_delay = match points.disable_stapling.enter() {
            Some(_) => DEFAULT_REFRESH_INTERVAL,
            None => staple(&tls).await,
        };
        tokio::select! {
            () = tokio::time::sleep(refresh_delay) => {}
            () = tls.rotated.notified() => {}
        }
    }
}

/// Fetches and staples an OCSP response. Returns the delay until the next refresh.
async fn staple(tls: &TlsContext) -> Duration {
    let configs = tls.configs();
    let Some((ocsp_request, responder)) = ocsp_request(&configs) else {
        return DEFAULT_REFRESH_INTERVAL;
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
    let (answer, refresh_delay) = match select_response(fetched, last, good_for) {
        Ok((answer, refresh_delay)) => (Some(answer), refresh_delay),
        Err(why) => {
            tracing::warn!(
                target: "NETWORK",
                id = 23_241,
                error = why,
                "Could not staple an OCSP response to the server certificate"
            );
            (None, RETRY_DELAY)
        }
    };
    configs.presented.staple(answer);
    refresh_delay
}

/// Returns the response to staple and the delay until the next refresh. While the responder is
/// unreachable, the last response is kept as long as it is valid, because some clients require one.
fn select_response(
    fetched: Result<Vec<u8>, String>,
    last: Option<Vec<u8>>,
    good_for: impl Fn(&[u8]) -> Result<Duration, String>,
) -> Result<(Vec<u8>, Duration), String> {
    match fetched {
        Ok(answer) => good_for(&answer).map(|refresh_delay| (answer, refresh_delay)),
        Err(why) => {
            let last = last.filter(|last| good_for(last).is_ok());
            last.map(|last| (last, RETRY_DELAY)).ok_or(why)
        }
    }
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
    Some(Duration::from_millis(left / 2).max(RETRY_DELAY))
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
    use super::{DEFAULT_REFRESH_INTERVAL, RETRY_DELAY, refresh_delay, select_response};
    use std::time::{Duration, SystemTime};

    #[test]
    fn refresh_happens_at_half_lifetime() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
        assert_eq!(
            refresh_delay(Some(1_000_000 + 7_200_000), now),
            Some(Duration::from_secs(3600))
        );
        assert_eq!(refresh_delay(Some(1_000_000 + 10), now), Some(RETRY_DELAY));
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
        let shown = |fetched: Result<&str, &str>, last: Option<&str>| {
            let fetched = fetched.map(|said| said.as_bytes().to_vec()).map_err(str::to_owned);
            let shown =
                select_response(fetched, last.map(|last| last.as_bytes().to_vec()), good_for);
            shown.map(|(_, refresh_delay)| refresh_delay)
        };
        assert_eq!(shown(Ok("good"), None), Ok(DEFAULT_REFRESH_INTERVAL));
        assert_eq!(shown(Err("away"), Some("good")), Ok(RETRY_DELAY));
        assert_eq!(shown(Err("away"), Some("over")), Err("away".to_owned()));
        assert_eq!(shown(Ok("revoked"), Some("good")), Err("it is not good".to_owned()));
    }
}
