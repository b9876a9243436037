//! Request routing for the HTTP port.

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{
    ALLOW, AUTHORIZATION, CACHE_CONTROL, CONNECTION, CONTENT_SECURITY_POLICY, CONTENT_TYPE,
    HeaderValue, REFERRER_POLICY, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION,
    UPGRADE, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, Request, Response, StatusCode};

use super::browser::{check_host, check_origin, header, is_browser};
use super::{HttpEnds, HttpSource};
use crate::console::ConsoleAccess;
use quire_transport::websocket::accept_key;
use std::fmt::Display;

const TEXT: &str = "text/plain; charset=utf-8";
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; \
    img-src 'self' data:; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; \
    form-action 'none'";

/// Returns whether a path requires authentication and is expensive to render, unlike the health
/// checks.
pub(super) fn is_protected_path(path: &str) -> bool {
    path == "/metrics"
}

/// Authenticates a request for a protected path. Returns the rejection if access is denied.
pub(super) async fn check_access<B>(
    request: &Request<B>,
    ends: HttpEnds,
    source: &dyn HttpSource,
) -> Option<Response<Full<Bytes>>> {
    if !is_protected_path(request.uri().path()) {
        return None;
    }

    let headers = request.headers();
    if is_browser(headers)
        && let Err(why) = check_host(headers, source)
    {
        return Some(forbidden(&why));
    }
    let authorization = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    match source.admit(Some(ends.remote), authorization).await {
        Ok(true) => None,
        Ok(false) => Some(authentication_required()),
        Err(error) => {
            let code = error.code().number();
            let message = format!("The login failed with server error {code}; try again later\n");
            Some(text(StatusCode::SERVICE_UNAVAILABLE, TEXT, message))
        }
    }
}

fn authentication_required() -> Response<Full<Bytes>> {
    let message = "Authentication required: log in as a user of the admin database with the \
        serverStatus privilege\n";
    let mut response = text(StatusCode::UNAUTHORIZED, TEXT, message);
    let challenge = HeaderValue::from_static("Basic realm=\"quire\", charset=\"UTF-8\"");
    response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
    response
}

/// Builds the response to a request that has passed [`check_access`], ignoring its body.
pub(super) fn respond<B>(
    request: &Request<B>,
    ends: HttpEnds,
    source: &dyn HttpSource,
) -> Response<Full<Bytes>> {
    let path = request.uri().path();
    let asset = crate::console_assets::asset(path);
    let console = source.console().filter(|_| asset.is_some() || path == "/wire");
    if console.is_none() && !matches!(path, "/healthz" | "/livez" | "/readyz" | "/metrics") {
        return text(StatusCode::NOT_FOUND, TEXT, "not found\n");
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut response = text(StatusCode::METHOD_NOT_ALLOWED, TEXT, "method not allowed\n");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    if let Some(console) = console {
        if let Err(why) = check_host(request.headers(), source) {
            return forbidden(&why);
        }
        return match (console.check(ends.reached.ip(), ends.is_encrypted), asset) {
            (Err(why), _) => forbidden(&why),
            (Ok(()), Some((kind, content))) => text(StatusCode::OK, kind, content),
            (Ok(()), None) => upgrade(request, ends, console),
        };
    }
    match path {
        "/healthz" => check_result(source.fault()),
        "/livez" => check_result(source.fault().filter(|fault| fault.needs_restart())),
        "/readyz" => check_result(source.ready().err()),
        _ => {
            let mut metrics = String::new();
            source.metrics(&mut metrics);
            text(StatusCode::OK, METRICS, metrics)
        }
    }
}

/// Responds to a health check with 200, or with 503 and the reason for the failure.
fn check_result(failure: Option<impl Display>) -> Response<Full<Bytes>> {
    match failure {
        None => text(StatusCode::OK, TEXT, "ok\n"),
        Some(reason) => text(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{reason}\n")),
    }
}

/// Responds to a WebSocket opening handshake (RFC 6455, section 4.2).
fn upgrade<B>(
    request: &Request<B>,
    ends: HttpEnds,
    console: &ConsoleAccess,
) -> Response<Full<Bytes>> {
    let headers = request.headers();
    if let Err(why) = check_origin(headers, ends.is_encrypted) {
        return forbidden(&why);
    }
    let key = header(headers, SEC_WEBSOCKET_KEY);
    let is_valid = *request.method() == Method::GET
        && header(headers, UPGRADE).eq_ignore_ascii_case("websocket")
        && header(headers, SEC_WEBSOCKET_VERSION) == "13"
        && !key.is_empty();
    let Some(accept) = HeaderValue::from_str(&accept_key(key)).ok().filter(|_| is_valid) else {
        return text(StatusCode::BAD_REQUEST, TEXT, "expected a WebSocket handshake, version 13\n");
    };
    if console.acceptor.get().is_none_or(|acceptor| acceptor.shutdown.has_started()) {
        return text(StatusCode::SERVICE_UNAVAILABLE, TEXT, "starting or shutting down\n");
    }
    let mut response = Response::new(Full::new(Bytes::new()));
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(SEC_WEBSOCKET_ACCEPT, accept);
    response
}

fn forbidden(why: &str) -> Response<Full<Bytes>> {
    text(StatusCode::FORBIDDEN, TEXT, format!("{why}\n"))
}

fn text(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::<Bytes>::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}
