//! A minimal HTTP and HTTPS client, for fetching OIDC keys and OCSP responses.
//!
//! Each request uses a new connection, since there are only a few per hour.

use crate::tls::https_connector;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::HOST;
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use std::convert::Infallible;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

const RESPONSE_BYTES_MAX: usize = 1 << 20;

pub(crate) type HttpClientError = Box<dyn std::error::Error + Send + Sync>;

/// Sends a GET request and returns the response body.
pub async fn fetch(address: String) -> Result<Vec<u8>, String> {
    let asked = async {
        let uri: Uri = address.parse()?;
        let request = Request::get(path_of(&uri)).body(Full::default())?;
        send(&uri, request).await
    };
    match timeout(RESPONSE_TIMEOUT, asked).await {
        Ok(answer) => answer.map_err(|error: HttpClientError| format!("{address}: {error}")),
        Err(_) => Err(format!("{address}: the request timed out")),
    }
}

pub(crate) fn path_of(address: &Uri) -> &str {
    address.path_and_query().map_or("/", |path| path.as_str())
}

/// Sends a request to the host of `address` and returns the response body.
pub(crate) async fn send(
    address: &Uri,
    mut request: Request<Full<Bytes>>,
) -> Result<Vec<u8>, HttpClientError> {
    let host = address.host().ok_or("the URL has no host")?;
    let name = address.authority().map_or(host, |authority| authority.as_str());
    request.headers_mut().insert(HOST, name.parse()?);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let is_https = address.scheme_str() == Some("https");
    let port = address.port_u16().unwrap_or(if is_https { 443 } else { 80 });
    let stream = TcpStream::connect((host, port)).await?;
    if !is_https {
        return exchange(stream, request).await;
    }
    let connector = tokio::task::spawn_blocking(https_connector).await??;
    let stream = connector.connect(ServerName::try_from(host.to_owned())?, stream).await?;
    exchange(stream, request).await
}

async fn exchange<S>(stream: S, request: Request<Full<Bytes>>) -> Result<Vec<u8>, HttpClientError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // Keep waiting after the connection ends: `receive` returns the buffered response or an error.
    let driven = async {
        let _ = connection.await;
        std::future::pending::<Infallible>().await
    };
    tokio::select! {
        answer = receive(sender, request) => answer,
        never = driven => match never {},
    }
}

async fn receive(
    mut sender: SendRequest<Full<Bytes>>,
    request: Request<Full<Bytes>>,
) -> Result<Vec<u8>, HttpClientError> {
    let response = sender.send_request(request).await?;
    if response.status() != StatusCode::OK {
        return Err(format!("unexpected HTTP status {}", response.status()).into());
    }
    let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await?;
    Ok(body.to_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use super::{fetch, path_of};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn fetch_sends_path_and_host_header() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.expect("a port");
        let port = listener.local_addr().expect("bound").port();
        let serving = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a client");
            let mut asked = Vec::new();
            while !asked.ends_with(b"\r\n\r\n") {
                assert_ne!(stream.read_buf(&mut asked).await.expect("a request"), 0);
            }
            let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi";
            stream.write_all(answer).await.expect("written");
            String::from_utf8(asked).expect("a text").to_lowercase()
        });
        let page = fetch(format!("http://127.0.0.1:{port}/keys?v=1")).await;
        assert_eq!(page.as_deref(), Ok(&b"hi"[..]));
        let asked = serving.await.expect("no panic");
        assert!(asked.starts_with("get /keys?v=1 http/1.1\r\n"), "{asked}");
        assert!(asked.contains(&format!("host: 127.0.0.1:{port}\r\n")), "{asked}");
    }

    #[tokio::test]
    async fn invalid_url_is_named_in_error() {
        let refused = fetch("no address".to_owned()).await.expect_err("nothing");
        assert!(refused.starts_with("no address: "), "{refused}");
        assert_eq!(path_of(&"http://a".parse().expect("an address")), "/");
    }
}
