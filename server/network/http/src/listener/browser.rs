//! Defences against other web sites: DNS rebinding and cross-site WebSocket hijacking.

use super::HttpSource;
use hyper::HeaderMap;
use hyper::header::{ACCEPT_LANGUAGE, HOST, HeaderName, ORIGIN, USER_AGENT};
use hyper::http::uri::Authority;
use std::net::IpAddr;

/// Returns a header's value, or an empty string if it is missing or not ASCII.
pub(super) fn header(headers: &HeaderMap, name: HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Distinguishes browsers from scrapers. `Sec-Fetch-*` headers are not sent over plain HTTP, and
/// some browsers let a script replace `User-Agent`.
pub(super) fn is_browser(headers: &HeaderMap) -> bool {
    headers.contains_key(ACCEPT_LANGUAGE) || header(headers, USER_AGENT).starts_with("Mozilla/")
}

/// Rejects a host name that an attacker's DNS server could have resolved to this machine.
pub(super) fn check_host(headers: &HeaderMap, source: &dyn HttpSource) -> Result<(), String> {
    let Ok(authority) = header(headers, HOST).parse::<Authority>() else {
        return Err("The Host header is missing or invalid".to_owned());
    };
    let name = authority.host();
    if name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || source.is_own_name(name)
        || source.console().is_some_and(|console| console.allows_host(name))
    {
        return Ok(());
    }
    let remedy = match source.console() {
        Some(_) => "add it to net.http.allowedHosts (--httpAllowedHosts)",
        None => "use the server's IP address",
    };
    Err(format!("The host name \"{name}\" is not allowed; {remedy}"))
}

/// Requires that the page came from this server. An HTTPS origin is valid on a plaintext
/// connection, because a proxy may have terminated TLS.
pub(super) fn check_origin(headers: &HeaderMap, is_encrypted: bool) -> Result<(), String> {
    let (origin, host) = (header(headers, ORIGIN), header(headers, HOST));
    let plain = origin.strip_prefix("http://").filter(|_| !is_encrypted);
    match origin.strip_prefix("https://").or(plain) {
        Some(authority) if authority.eq_ignore_ascii_case(host) => Ok(()),
        _ => Err(format!("The Origin header \"{origin}\" must match the Host header \"{host}\"")),
    }
}
