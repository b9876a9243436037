use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quire_execution::wait::BoxedFuture;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use super::{HttpLimits, HttpServer, HttpSource, is_local_client, victim};
use crate::console::ConsoleAccess;
use crate::health::HealthFault;
use quire_config::ClusterAuth;
use quire_transport::tls::TlsContext;
use quire_x509::authority::TestAuthority;

#[derive(Default)]
struct Source {
    ready: AtomicBool,
    is_secured: AtomicBool,
}

impl HttpSource for Source {
    fn fault(&self) -> Option<HealthFault> {
        None
    }

    fn ready(&self) -> Result<(), String> {
        if self.ready.load(Ordering::Relaxed) {
            Ok(())
        } else {
            Err("replaying the log".to_owned())
        }
    }

    fn admit<'a>(
        &'a self,
        remote: Option<SocketAddr>,
        authorization: Option<&'a str>,
    ) -> BoxedFuture<'a, quire_errors::Result<bool>> {
        assert!(remote.is_some_and(|remote| remote.ip().is_loopback()));
        let admits =
            !self.is_secured.load(Ordering::Relaxed) || authorization == Some("Basic YTpi");
        Box::pin(std::future::ready(Ok(admits)))
    }

    fn is_own_name(&self, _: &str) -> bool {
        false
    }

    fn console(&self) -> Option<&ConsoleAccess> {
        None
    }

    fn metrics(&self, out: &mut String) {
        out.push_str("# TYPE quire_up gauge\nquire_up 1\n");
    }
}

struct Port {
    address: SocketAddr,
    source: Arc<Source>,
    _stop: oneshot::Sender<()>,
}

async fn open(limits: HttpLimits) -> Port {
    open_with(limits, None).await
}

async fn open_with(limits: HttpLimits, tls: Option<Arc<TlsContext>>) -> Port {
    let server = HttpServer::bind(([127, 0, 0, 1], 0).into(), limits, tls).await.expect("bound");
    let address = server.local_addr().expect("address");
    let source = Arc::new(Source::default());
    let (stop, stopped) = oneshot::channel();
    let stopped = async {
        let _ = stopped.await;
    };
    tokio::spawn(server.serve(Arc::clone(&source) as Arc<dyn HttpSource>, stopped));
    Port { address, source, _stop: stop }
}

impl Port {
    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.expect("connected")
    }

    async fn request(&self, head: &str) -> (String, String, String) {
        self.request_as("nobody", head).await
    }

    async fn request_as(&self, authorization: &str, head: &str) -> (String, String, String) {
        let mut stream = self.connect().await;
        let request = format!(
            "{head} HTTP/1.1\r\nhost: x\r\nauthorization: {authorization}\r\nconnection: close\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.expect("answered");
        let (head, body) = answer.split_once("\r\n\r\n").expect("head and body");
        let status = head.lines().next().unwrap_or_default().to_owned();
        (status, head.to_ascii_lowercase(), body.to_owned())
    }
}

async fn until_closed(stream: &mut TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let reading = async {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = stream.read(&mut buffer).await {
            bytes.extend_from_slice(&buffer[..count]);
        }
    };
    tokio::time::timeout(Duration::from_secs(20), reading).await.expect("closed in time");
    bytes
}

#[tokio::test]
async fn routes_return_expected_responses() {
    let port = open(HttpLimits::default()).await;
    let cases = [
        ("GET /healthz", "200 OK", "ok\n"),
        ("GET /livez", "200 OK", "ok\n"),
        ("GET /readyz", "503 Service Unavailable", "replaying the log\n"),
        ("GET /metrics", "200 OK", "# TYPE quire_up gauge\nquire_up 1\n"),
        ("GET /metrics?x=1", "200 OK", "# TYPE quire_up gauge\nquire_up 1\n"),
        ("HEAD /metrics", "200 OK", ""),
        ("GET //", "404 Not Found", "not found\n"),
        ("GET /metrics/", "404 Not Found", "not found\n"),
        ("POST /nonsense", "404 Not Found", "not found\n"),
        ("POST /metrics", "405 Method Not Allowed", "method not allowed\n"),
        ("DELETE /healthz", "405 Method Not Allowed", "method not allowed\n"),
    ];
    for (request, status, body) in cases {
        let (found, _, text) = port.request(request).await;
        assert_eq!((found.as_str(), text.as_str()), (format!("HTTP/1.1 {status}").as_str(), body));
    }
    port.source.ready.store(true, Ordering::Relaxed);
    assert_eq!(port.request("GET /readyz").await.0, "HTTP/1.1 200 OK");
}

#[tokio::test]
async fn metrics_require_auth_but_health_does_not() {
    let port = open(HttpLimits::default()).await;
    port.source.is_secured.store(true, Ordering::Relaxed);
    let path = "GET /metrics";
    let (status, head, body) = port.request(path).await;
    assert_eq!(status, "HTTP/1.1 401 Unauthorized");
    assert!(head.contains("www-authenticate: basic realm="), "{head}");
    assert!(!body.contains("quire_up"), "{body}");
    assert_eq!(port.request_as("Basic YTpi", path).await.0, "HTTP/1.1 200 OK");
    assert_eq!(port.request("GET /healthz").await.0, "HTTP/1.1 200 OK");
    assert_eq!(port.request("GET /readyz").await.0, "HTTP/1.1 503 Service Unavailable");
}

#[tokio::test]
async fn responses_have_content_type_and_allow_headers() {
    let port = open(HttpLimits::default()).await;
    let (_, head, _) = port.request("GET /metrics").await;
    assert!(head.contains("content-type: text/plain; version=0.0.4"), "{head}");
    let (_, head, _) = port.request("PUT /metrics").await;
    assert!(head.contains("allow: get, head"), "{head}");
}

#[tokio::test]
async fn oversized_request_is_rejected() {
    let port = open(HttpLimits::default()).await;
    let mut stream = port.connect().await;
    let request = format!("GET /healthz HTTP/1.1\r\nx: {}\r\n\r\n", "y".repeat(100_000));
    // The server may close the connection before reading the whole request.
    let _ = stream.write_all(request.as_bytes()).await;
    let answer = String::from_utf8_lossy(&until_closed(&mut stream).await).into_owned();
    assert!(!answer.contains("200 OK"), "{answer}");
}

#[tokio::test]
async fn incomplete_request_times_out() {
    let limits = HttpLimits { request_timeout: Duration::from_millis(50), ..HttpLimits::default() };
    let port = open(limits).await;
    let mut stream = port.connect().await;
    stream.write_all(b"GET /healthz HTTP/1.1\r\n").await.expect("sent");
    let answer = String::from_utf8_lossy(&until_closed(&mut stream).await).into_owned();
    assert!(!answer.contains("200 OK"), "{answer}");
}

#[tokio::test]
async fn stalled_tls_handshake_times_out() {
    let limits = HttpLimits { request_timeout: Duration::from_millis(50), ..HttpLimits::default() };
    let tls = certified_by(&TestAuthority::new("authority"));
    let port = open_with(limits, Some(tls)).await;
    let mut stream = port.connect().await;
    stream.write_all(&[22]).await.expect("sent");
    assert_eq!(until_closed(&mut stream).await, b"");
}

/// A client whose source address equals the server's address counts as local. That lets
/// `--checkHealth` reach an HTTP port that is bound only to a non-loopback address.
#[test]
fn same_source_and_destination_is_local() {
    for (remote, reached, expected) in [
        ("127.0.0.1:5", "127.0.0.1:9", true),
        ("[::ffff:127.0.0.1]:5", "[::1]:9", true),
        ("10.0.0.2:5", "10.0.0.2:9", true),
        ("[::ffff:10.0.0.2]:5", "10.0.0.2:9", true),
        ("10.0.0.1:5", "10.0.0.2:9", false),
    ] {
        let ends = [remote, reached].map(|end| end.parse().ok());
        assert_eq!(is_local_client(ends[0], ends[1]), expected, "{remote} at {reached}");
    }
    assert!(!is_local_client(None, None), "unknown addresses are not local");
}

#[tokio::test]
async fn connection_lifetime_is_limited() {
    let limits =
        HttpLimits { connection_timeout: Duration::from_millis(50), ..HttpLimits::default() };
    let port = open(limits).await;
    let mut stream = port.connect().await;
    assert_eq!(until_closed(&mut stream).await, b"");
}

#[tokio::test]
async fn connection_over_limit_evicts_idle_one() {
    let request_timeout = Duration::from_secs(300);
    let port =
        open(HttpLimits { connections_max: 1, request_timeout, ..HttpLimits::default() }).await;
    let mut idle = port.connect().await;
    let mut second = port.connect().await;
    let request = b"GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
    second.write_all(request).await.expect("sent");
    assert!(until_closed(&mut second).await.starts_with(b"HTTP/1.1 200"));
    assert_eq!(until_closed(&mut idle).await, b"");
}

#[test]
fn eviction_picks_oldest_of_busiest_address() {
    let (probe, flood) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
    assert_eq!(victim(&[probe, flood, flood]), Some(1));
    assert_eq!(victim(&[probe, flood]), Some(0));
}

#[tokio::test]
async fn bind_fails_if_address_in_use() {
    let port = open(HttpLimits::default()).await;
    let error =
        HttpServer::bind(port.address, HttpLimits::default(), None).await.err().expect("taken");
    assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse);
}

fn certified_by(authority: &TestAuthority) -> Arc<TlsContext> {
    let directory = tempfile::tempdir().unwrap();
    let settings = quire_harness::tls_settings(directory.path(), authority, &Default::default());
    TlsContext::open(Some(&settings), &Default::default(), ClusterAuth::KeyFile).unwrap().unwrap()
}
