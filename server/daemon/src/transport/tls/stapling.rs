//! What the authority says of this server's certificate, shown with it (OCSP stapling), so that clients
//! need not ask.
//!
//! Owns what the authority is asked, and how often. Without an answer the certificate is shown alone, and clients
//! ask themselves or do without.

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

/// When an authority that has failed is asked again, and one that does not say until when its answer holds.
const AGAIN_AFTER: Duration = Duration::from_secs(60);
const ASKED_EVERY: Duration = Duration::from_secs(3600);

/// Keeps an answer at hand for as long as the process runs.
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

/// Shows what the authority says now, and gives when to ask it again.
async fn staple(tls: &TlsContext) -> Duration {
    let configs = tls.configs();
    let Some((question, responder)) = question(&configs) else { return ASKED_EVERY };
    let asked = match timeout(ANSWER_MAX, ask(&responder, question.bytes.clone())).await {
        Ok(answer) => answer.map_err(|error| format!("{responder}: {error}")),
        Err(_) => Err(format!("{responder}: no answer")),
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
                "No answer about the server's certificate can be shown with it"
            );
            (None, AGAIN_AFTER)
        }
    };
    configs.presented.staple(answer);
    pause
}

/// The answer to show, and when to ask for the next one. While the authority cannot be asked, what it has said last
/// goes on to hold: there are clients that let nobody in without it.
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

/// How long an answer will do that says only good of the certificate.
fn good_for(question: &OcspQuestion, answer: &[u8], now: SystemTime) -> Result<Duration, String> {
    let read = question.answered_by(answer).ok_or("what came is no answer about it")?;
    let why = match read.status {
        OcspStatus::Good => match pause(read.holds_until, now) {
            Some(pause) => return Ok(pause),
            None => "its authority gives an answer whose time is over",
        },
        OcspStatus::Revoked => "its authority has revoked it",
        OcspStatus::Unknown => "its authority does not know it",
    };
    Err(why.to_owned())
}

/// What to ask and whom; `None` when nobody is there to be asked.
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

/// Half of the time for which an answer holds: a later one is there by then. `None` when it holds no more.
fn pause(holds_until: Option<i64>, now: SystemTime) -> Option<Duration> {
    let Some(until) = holds_until else { return Some(ASKED_EVERY) };
    let since = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    let left = u64::try_from(until.saturating_sub(now)).ok().filter(|left| *left > 0)?;
    Some(Duration::from_millis(left / 2).max(AGAIN_AFTER))
}

/// Sends a question and gives what comes back.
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
    fn the_next_answer_is_fetched_long_before_this_one_ends() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
        assert_eq!(pause(Some(1_000_000 + 7_200_000), now), Some(Duration::from_secs(3600)));
        assert_eq!(pause(Some(1_000_000 + 10), now), Some(AGAIN_AFTER));
        assert_eq!((pause(Some(1), now), pause(None, now)), (None, Some(ASKED_EVERY)));
    }

    #[test]
    fn an_authority_that_is_away_takes_nothing_back() {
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
