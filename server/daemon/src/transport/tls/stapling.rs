//! OCSP stapling: periodically fetches the status of the server's certificate and attaches it to
//! TLS handshakes.
//!
//! Without a valid response the certificate is presented alone, and clients query the responder
//! themselves or skip the check.

use super::TlsContext;
use super::configs::TlsConfigs;
use crate::transport::web::{self, WebFailure};
use bytes::Bytes;
use http_body_util::Full;
use hyper::header::CONTENT_TYPE;
use hyper::{Request, Uri};
use quire_failpoints::FailPoints;
use quire_x509::{OcspQuestion, OcspStatus, X509Certificate};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::timeout;

const ANSWER_MAX: Duration = Duration::from_secs(10);

/// Delay before retrying after a failed OCSP request. Also the minimum refresh interval.
const AGAIN_AFTER: Duration = Duration::from_secs(60);
const ASKED_EVERY: Duration = Duration::from_secs(3600);

/// Refreshes the stapled OCSP response for the lifetime of the process.
pub(crate) async fn keep_stapled(tls: Arc<TlsContext>, points: Arc<FailPoints>) {
    loop {
        let pause = match points.disable_stapling.enter() {
            Some(_) => ASKED_EVERY,
            None => staple(&tls).await,
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = tls.rotated.notified() => {}
        }
    }
}

/// Fetches and staples an OCSP response. Returns the delay until the next refresh.
async fn staple(tls: &TlsContext) -> Duration {
    let configs = tls.configs();
    let Some((question, responder)) = question(&configs) else { return ASKED_EVERY };
    let asked = match timeout(ANSWER_MAX, ask(&responder, question.bytes.clone())).await {
        Ok(answer) => answer.map_err(|error| format!("{responder}: {error}")),
        Err(_) => Err(format!("{responder}: the request timed out")),
    };
    let last = configs.presented.current().ocsp.clone();
    let good_for = |answer: &[u8]| good_for(&question, answer, SystemTime::now());
    let (answer, pause) = match worth_showing(asked, last, good_for) {
        Ok((answer, pause)) => (Some(answer), pause),
        Err(why) => {
            tracing::warn!(
                target: "NETWORK",
                id = 23_241,
                error = why,
                "Could not staple an OCSP response to the server certificate"
            );
            (None, AGAIN_AFTER)
        }
    };
    configs.presented.staple(answer);
    pause
}

/// Returns the response to staple and the delay until the next refresh. While the responder is
/// unreachable, the last response is kept as long as it is valid, because some clients require one.
fn worth_showing(
    asked: Result<Vec<u8>, String>,
    last: Option<Vec<u8>>,
    good_for: impl Fn(&[u8]) -> Result<Duration, String>,
) -> Result<(Vec<u8>, Duration), String> {
    match asked {
        Ok(answer) => good_for(&answer).map(|pause| (answer, pause)),
        Err(why) => {
            let last = last.filter(|last| good_for(last).is_ok());
            last.map(|last| (last, AGAIN_AFTER)).ok_or(why)
        }
    }
}

/// Returns the refresh delay for a response with status `good`, or an error for any other response.
fn good_for(question: &OcspQuestion, answer: &[u8], now: SystemTime) -> Result<Duration, String> {
    let read = question.answered_by(answer).ok_or("the OCSP response is invalid or is for a different certificate")?;
    let why = match read.status {
        OcspStatus::Good => match pause(read.holds_until, now) {
            Some(pause) => return Ok(pause),
            None => "the OCSP response has expired",
        },
        OcspStatus::Revoked => "the certificate has been revoked",
        OcspStatus::Unknown => "the OCSP responder reports the certificate status as unknown",
    };
    Err(why.to_owned())
}

/// Returns the OCSP request and the responder's URL, or `None` if the certificate names no
/// responder or its issuer is unknown.
fn question(configs: &TlsConfigs) -> Option<(OcspQuestion, String)> {
    let presented = configs.presented.current();
    let (own, between) = presented.cert.split_first()?;
    let own = X509Certificate::read(own)?;
    let responder = own.ocsp_responder()?;
    let mut authorities = between.iter().chain(configs.authorities.iter());
    let authority = authorities.find_map(|candidate| {
        X509Certificate::read(candidate).filter(|candidate| own.may_be_signed_by(candidate))
    })?;
    Some((OcspQuestion::about(&own, &authority)?, responder))
}

/// Returns half of a response's remaining lifetime, or `None` if it has expired.
fn pause(holds_until: Option<i64>, now: SystemTime) -> Option<Duration> {
    let Some(until) = holds_until else { return Some(ASKED_EVERY) };
    let since = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    let left = u64::try_from(until.saturating_sub(now)).ok().filter(|left| *left > 0)?;
    Some(Duration::from_millis(left / 2).max(AGAIN_AFTER))
}

/// Sends an OCSP request over HTTP and returns the response body.
async fn ask(responder: &str, question: Vec<u8>) -> Result<Vec<u8>, WebFailure> {
    let address: Uri = responder.parse()?;
    let request = Request::post(web::path_of(&address))
        .header(CONTENT_TYPE, "application/ocsp-request")
        .body(Full::new(Bytes::from(question)))?;
    web::ask(&address, request).await
}

#[cfg(test)]
mod tests {
    use super::{AGAIN_AFTER, ASKED_EVERY, pause, worth_showing};
    use std::time::{Duration, SystemTime};

    #[test]
    fn refresh_happens_at_half_lifetime() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
        assert_eq!(pause(Some(1_000_000 + 7_200_000), now), Some(Duration::from_secs(3600)));
        assert_eq!(pause(Some(1_000_000 + 10), now), Some(AGAIN_AFTER));
        assert_eq!((pause(Some(1), now), pause(None, now)), (None, Some(ASKED_EVERY)));
    }

    #[test]
    fn unreachable_responder_keeps_last_response() {
        let good_for = |answer: &[u8]| match answer {
            b"good" => Ok(ASKED_EVERY),
            _ => Err("it is not good".to_owned()),
        };
        let shown = |asked: Result<&str, &str>, last: Option<&str>| {
            let asked = asked.map(|said| said.as_bytes().to_vec()).map_err(str::to_owned);
            let shown = worth_showing(asked, last.map(|last| last.as_bytes().to_vec()), good_for);
            shown.map(|(_, pause)| pause)
        };
        assert_eq!(shown(Ok("good"), None), Ok(ASKED_EVERY));
        assert_eq!(shown(Err("away"), Some("good")), Ok(AGAIN_AFTER));
        assert_eq!(shown(Err("away"), Some("over")), Err("away".to_owned()));
        assert_eq!(shown(Ok("revoked"), Some("good")), Err("it is not good".to_owned()));
    }
}
