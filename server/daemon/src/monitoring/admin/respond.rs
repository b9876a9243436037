//! Request routing for the HTTP admin port.

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{
    ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, Request, Response, StatusCode};

use super::AdminSource;
use std::net::SocketAddr;
use std::time::Duration;

const TEXT: &str = "text/plain; charset=utf-8";
const PAGE: &str = "text/html; charset=utf-8";
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A response extension that delays sending the response.
#[derive(Clone, Copy)]
pub(super) struct ResponseDelay(pub(super) Duration);

/// Returns whether a path requires authentication and is expensive to render, unlike the health
/// checks.
pub(super) fn is_protected_path(path: &str) -> bool {
    matches!(path, "/" | "/metrics")
}

/// Builds the response to a request, ignoring its body.
pub(super) fn respond<B>(
    request: &Request<B>,
    remote: Option<SocketAddr>,
    source: &dyn AdminSource,
) -> Response<Full<Bytes>> {
    let path = request.uri().path();
    if !matches!(path, "/" | "/healthz" | "/readyz" | "/metrics") {
        return text(StatusCode::NOT_FOUND, TEXT, "not found\n".to_owned());
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut response =
            text(StatusCode::METHOD_NOT_ALLOWED, TEXT, "method not allowed\n".to_owned());
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    // Health checks need no authentication.
    let authorization =
        request.headers().get(AUTHORIZATION).and_then(|authorization| authorization.to_str().ok());
    if is_protected_path(path)
        && let Err(delay) = source.admit(remote, authorization)
    {
        let message = "Authentication required: log in as a user of the admin database with the \
             serverStatus privilege\n"
            .to_owned();
        let mut response = text(StatusCode::UNAUTHORIZED, TEXT, message);
        let challenge = HeaderValue::from_static("Basic realm=\"quire\", charset=\"UTF-8\"");
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        response.extensions_mut().insert(ResponseDelay(delay));
        return response;
    }
    match path {
        "/" => text(StatusCode::OK, PAGE, source.page()),
        // Any response shows that the process is alive. Readiness is reported separately, by
        // `/readyz`.
        "/healthz" => text(StatusCode::OK, TEXT, "ok\n".to_owned()),
        "/readyz" => match source.ready() {
            Ok(()) => text(StatusCode::OK, TEXT, "ok\n".to_owned()),
            Err(why) => text(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n")),
        },
        _ => {
            let mut metrics = String::new();
            source.metrics(&mut metrics);
            text(StatusCode::OK, METRICS, metrics)
        }
    }
}

fn text(status: StatusCode, kind: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}
