//! The console's server side: static files, the WebSocket tunnel and the metrics history.

use crate::FreshServer;
use crate::admin::address;
use quire_bson::{DateTime, DocBuf, Document, doc};
use quire_harness::{HANG_TIMEOUT, TestCertificates, failure, get, message};
use quire_protocol::MessageFlags;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const LOCAL: &str = "Host: localhost\r\nOrigin: http://localhost";
const BINARY: u8 = 0x82;

fn server(args: &[&str]) -> FreshServer {
    FreshServer::with(&[&["--httpPort", "0"][..], args].concat())
}

struct Browser {
    stream: TcpStream,
    head: String,
}

impl Browser {
    fn open(fresh: &FreshServer, path: &str, headers: &str) -> Browser {
        let mut stream = TcpStream::connect(address(fresh)).expect("connected");
        stream.set_read_timeout(Some(HANG_TIMEOUT)).expect("a timeout");
        let request = format!(
            "GET {path} HTTP/1.1\r\n{headers}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).expect("sent");
        let mut browser = Browser { stream, head: String::new() };
        while !browser.head.ends_with("\r\n\r\n") {
            let [byte] = browser.read::<1>().expect("a response");
            browser.head.push(char::from(byte));
        }
        browser
    }

    fn status(&self) -> &str {
        &self.head[9..12]
    }

    fn read<const N: usize>(&mut self) -> Option<[u8; N]> {
        let mut bytes = [0; N];
        self.stream.read_exact(&mut bytes).ok()?;
        Some(bytes)
    }

    /// Sends a command in frames of a given size. Returns `None` if the server closes the tunnel.
    fn run(&mut self, mut command: Document, frame_bytes: usize) -> Option<Document> {
        command.insert("$db", "admin");
        let request = message(1, MessageFlags::default(), DocBuf::from(&command).as_raw());
        for part in request.chunks(frame_bytes) {
            let length = (part.len() as u64).to_be_bytes();
            let (code, extended) = match part.len() {
                0..126 => (length[7], &length[8..]),
                126..65_536 => (126, &length[6..]),
                _ => (127, &length[..]),
            };
            let frame = [&[BINARY, 0x80 | code][..], extended, &[0; 4][..], part].concat();
            self.stream.write_all(&frame).ok()?;
        }
        let mut reply: Vec<u8> = Vec::new();
        while reply.first_chunk::<4>().is_none_or(|n| reply.len() < u32::from_le_bytes(*n) as usize)
        {
            let length = match self.read::<2>()? {
                [BINARY, 127] => u64::from_be_bytes(self.read()?),
                [BINARY, 126] => u64::from(u16::from_be_bytes(self.read()?)),
                [BINARY, length] => u64::from(length),
                _ => return None,
            };
            (&self.stream).take(length).read_to_end(&mut reply).ok()?;
        }
        Some(Document::from_reader(&reply[21..]).expect("BSON"))
    }
}

fn assert_forbidden(fresh: &FreshServer, remedy: &str) {
    assert_eq!(Browser::open(fresh, "/wire", LOCAL).status(), "403");
    let page = get(address(fresh), "GET", "/");
    assert!(page.status == 403 && page.body.contains(remedy), "{page:?}");
    assert_eq!(get(address(fresh), "GET", "/healthz").status, 200);
}

#[test]
fn tunnel_carries_commands_in_bounded_frames() {
    let fresh = server(&[]);
    let mut browser = Browser::open(&fresh, "/wire", LOCAL);
    assert!(browser.head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "{}", browser.head);
    let reply = browser.run(doc! { "whatsmyuri": 1 }, 3).unwrap();
    assert_eq!(reply.get_str("you").unwrap(), browser.stream.local_addr().unwrap().to_string());
    let text = "x".repeat(1 << 20);
    let insert = doc! { "insert": "c", "documents": [{ "text": text.as_str() }] };
    assert_eq!(failure(&browser.run(insert.clone(), 4096).unwrap()), None);
    assert!(browser.run(doc! { "find": "c" }, 100).unwrap().to_string().contains(&text));
    assert_eq!(browser.run(insert, 4097), None);
}

#[test]
fn commands_require_authentication_but_files_do_not() {
    let fresh = server(&["--auth"]);
    let reply = Browser::open(&fresh, "/wire", LOCAL).run(doc! { "find": "c" }, 100).unwrap();
    assert_eq!(failure(&reply).unwrap().0, 13);
    let page = get(address(&fresh), "GET", "/");
    assert!(page.body.contains("<title>Quire console</title>"), "{page:?}");
    for header in ["default-src 'none'", "nosniff", "no-referrer"] {
        assert!(page.head.contains(header), "{}", page.head);
    }
}

#[test]
fn tunnel_has_no_localhost_exception() {
    let fresh = server(&["--auth"]);
    let create = doc! { "createUser": "root", "pwd": "secret", "roles": ["root"] };
    let reply = Browser::open(&fresh, "/wire", LOCAL).run(create, 100).unwrap();
    assert_eq!(failure(&reply).unwrap().0, 13);
}

#[test]
fn tunnels_count_towards_connection_limit() {
    let fresh = server(&["--maxConns", "5"]);
    let mut open = Vec::new();
    for number in 0..6 {
        let mut browser = Browser::open(&fresh, "/wire", LOCAL);
        assert_eq!(browser.run(doc! { "ping": 1 }, 100).is_some(), number < 5);
        open.push(browser);
    }
}

#[test]
fn foreign_origins_and_hosts_are_rejected() {
    let fresh = server(&["--httpAllowedHosts", "db.example"]);
    for (path, headers, status) in [
        ("/wire", "Host: localhost", "403"),
        ("/wire", "Host: localhost\r\nOrigin: null", "403"),
        ("/wire", "Host: localhost:1\r\nOrigin: http://localhost:2", "403"),
        ("/wire", "Host: evil.example\r\nOrigin: http://evil.example", "403"),
        ("/wire", "Host: db.example:1\r\nOrigin: http://db.example:1", "101"),
        ("/wire", "Host: [::1]:1\r\nOrigin: http://[::1]:1", "101"),
        ("/", "Host: evil.example", "403"),
        ("/metrics", "Host: evil.example\r\nUser-Agent: Mozilla/5.0", "403"),
        ("/metrics", "Host: any.example\r\nUser-Agent: Prometheus/3.0", "200"),
        ("/healthz", "Host: any.example\r\nUser-Agent: Mozilla/5.0", "200"),
    ] {
        assert_eq!(Browser::open(&fresh, path, headers).status(), status, "{path} {headers}");
    }
}

#[test]
fn address_without_database_port_is_rejected() {
    assert_forbidden(&server(&["--httpBindIp", "127.0.0.2"]), "net.bindIp");
}

#[test]
fn tls_requirements_apply() {
    let certificates = TestCertificates::default();
    let optional = "--tlsAllowConnectionsWithoutCertificates";
    let args = certificates.server_args("requireTLS");
    let mut args: Vec<&str> = args.iter().map(String::as_str).filter(|a| *a != optional).collect();
    assert_forbidden(&server(&args), "client certificates");
    args.push(optional);
    assert_forbidden(&server(&args), "https://");
}

#[test]
fn console_can_be_disabled() {
    let fresh = server(&["--noConsole"]);
    for (path, status) in [("/", "404"), ("/wire", "404"), ("/metrics", "200")] {
        assert_eq!(Browser::open(&fresh, path, LOCAL).status(), status, "{path}");
    }
    let reply = fresh.daemon.connect().ok("admin", doc! { "quireMetricsHistory": 1 });
    assert!(reply.get_array("samples").unwrap().is_empty());
}

#[test]
fn metrics_history_reports_latency() {
    let fresh = server(&[]);
    let mut connection = fresh.daemon.connect();
    connection.fails("admin", doc! { "quireMetricsHistory": 1, "after": "today" });
    connection.ok("test", doc! { "insert": "c", "documents": [{ "_id": 1 }] });
    let mut samples = |after: DateTime| {
        let reply = connection.ok("admin", doc! { "quireMetricsHistory": 1, "after": after });
        reply.get_array("samples").unwrap().clone()
    };
    let began = Instant::now();
    while !samples(DateTime::MIN)
        .iter()
        .any(|s| s.as_document().unwrap().get_i64("p99Micros").is_ok())
    {
        assert!(began.elapsed() < HANG_TIMEOUT, "no sample includes the insert");
        std::thread::sleep(Duration::from_millis(100));
    }
    assert!(samples(DateTime::MAX).is_empty());
}
