//! Overload protection: connection and request rate limits, and their exemptions.

use crate::FreshServer;
use crate::encryption::tls_server;
use quire_bson::{Document, RawDoc, doc};
use quire_harness::{
    Connection, DaemonLaunch, HANG_TIMEOUT, TestCertificates, TestReplicaSet, get, message,
};
use quire_protocol::{ClientReply, DecodeLimits, MessageFlags};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

fn limited(per_second: i32, waiting: i32) -> Document {
    doc! {
        "setParameter": 1,
        "ingressConnectionEstablishmentRatePerSec": per_second,
        "ingressConnectionEstablishmentBurstCapacitySecs": 1,
        "ingressConnectionEstablishmentMaxQueueDepth": waiting,
        "ingressConnectionEstablishmentRateLimiterEnabled": true,
    }
}

fn is_served(port: u16) -> bool {
    let mut connection = Connection::open(port);
    let _ = connection.send("admin", doc! { "hello": 1 }, MessageFlags::NONE, None);
    connection.receive().is_some()
}

#[test]
fn connections_over_rate_limit_are_closed() {
    let fresh = FreshServer::with(&["--httpPort", "0"]);
    let mut early = fresh.daemon.connect();
    early.ok("admin", limited(20, 1));
    let port = fresh.daemon.port();
    let attempts: Vec<_> = (0..100).map(|_| std::thread::spawn(move || is_served(port))).collect();
    let served = attempts.into_iter().map(|attempt| attempt.join());
    let served = served.filter(|served| matches!(served, Ok(true))).count();
    assert!(served >= 20, "{served} of 100 were served");
    // A slow machine admits more connections, so check only loose bounds.
    let status = early.ok("admin", doc! { "serverStatus": 1 });
    let stats = status.get_document("connections").expect("a section");
    let limit = stats.get_document("establishmentRateLimit").expect("figures");
    let rejected = limit.get_i64("rejected").expect("a count");
    assert_eq!(rejected, 100 - i64::try_from(served).expect("few"), "{stats}");
    assert!(rejected >= 10, "{rejected} of 100 were rejected");
    let line = fresh.daemon.logged(7_100_041);
    let address = line.pointer("/attr/address").and_then(|a| a.as_str()).expect("an address");
    let metrics = get(address.parse().expect("an address"), "GET", "/metrics").body;
    let expected_line = format!("quire_connections_rate_refused_total {rejected}");
    assert!(metrics.lines().any(|line| line == expected_line), "{metrics}");

    let off = doc! { "setParameter": 1, "ingressConnectionEstablishmentRateLimiterEnabled": false };
    early.ok("admin", off);
    assert!((0..30).all(|_| is_served(port)));
}

/// A client that sends nothing must not block the connection queue, even though the server waits
/// for its first bytes to detect TLS.
#[test]
fn silent_client_does_not_block_connection_queue() {
    let certificates = TestCertificates::default();
    let fresh = tls_server(&certificates, "allowTLS", &[]);
    let mut operator = fresh.daemon.connect();
    operator.ok("admin", limited(1, 1));
    let port = fresh.daemon.port();
    let mut waiting = || {
        let status = operator.ok("admin", doc! { "serverStatus": 1 });
        let stats = status.get_document("connections").expect("a section");
        stats.get_i64("queuedForEstablishment").expect("a count")
    };
    let deadline = Instant::now() + HANG_TIMEOUT;
    let mut silent = Vec::new();
    while waiting() == 0 {
        assert!(Instant::now() < deadline, "no connection was queued");
        silent.push(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("connected"));
    }
    while waiting() > 0 {
        assert!(Instant::now() < deadline, "the queue slot was never released");
        std::thread::sleep(Duration::from_millis(5));
    }
    drop(silent);
}

#[test]
fn rate_limited_requests_have_retry_labels() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    let exempt = doc! { "ranges": ["127.0.0.2"] };
    connection.ok(
        "admin",
        doc! {
            "setParameter": 1,
            "ingressRequestAdmissionRatePerSec": 1,
            "ingressRequestAdmissionBurstCapacitySecs": 5,
            "ingressRequestRateLimiterExemptions": exempt,
            "ingressRequestRateLimiterEnabled": true,
        },
    );
    let replies: Vec<Document> = (0..100)
        .map(|_| connection.reply("db", doc! { "insert": "c", "documents": [{}] }))
        .collect();
    let (rejected, taken): (Vec<_>, Vec<_>) =
        replies.iter().partition(|reply| reply.contains_key("code"));
    assert!(!rejected.is_empty() && taken.len() >= 5, "{} were admitted", taken.len());
    for reply in rejected {
        let labels = reply.get_array("errorLabels").expect("labels");
        assert_eq!(reply.get_i32("code").ok(), Some(462), "{reply}");
        assert_eq!(labels, &["SystemOverloadedError".into(), "RetryableError".into()], "{reply}");
    }
    // `hello` is exempt, so that monitors do not consider the server down.
    for _ in 0..50 {
        connection.ok("admin", doc! { "hello": 1 });
    }
}

fn over_unix_socket(path: &Path, command: Document) -> std::io::Result<Document> {
    let mut stream = UnixStream::connect(path)?;
    stream.set_read_timeout(Some(HANG_TIMEOUT))?;
    let mut command = command;
    command.insert("$db", "admin");
    let body = quire_bson::DocBuf::from(&command);
    stream.write_all(&message(1, MessageFlags::NONE, RawDoc::from_validated(body.as_bytes())))?;
    let mut reply = vec![0; 4];
    stream.read_exact(&mut reply)?;
    let length = u32::from_le_bytes([reply[0], reply[1], reply[2], reply[3]]) as usize;
    reply.resize(length, 0);
    stream.read_exact(&mut reply[4..])?;
    let reply = ClientReply::decode(reply, DecodeLimits::default()).expect("a reply");
    Ok(reply.body().to_document())
}

#[test]
fn unix_socket_bypasses_connection_limits() {
    let directory = crate::directory();
    let prefix = directory.path().join("sockets");
    std::fs::create_dir(&prefix).expect("a directory");
    let launch = DaemonLaunch::bare(&["--port", "0", "--bind_ip", "127.0.0.1", "--maxConns", "5"])
        .with(&["--dbpath".as_ref(), directory.path()])
        .with(&["--unixSocketPrefix".as_ref(), prefix.as_path()]);
    let daemon = launch.start();
    let socket = prefix.join(format!("mongodb-{}.sock", daemon.port()));
    let mut clients: Vec<Connection> = (0..5).map(|_| daemon.connect()).collect();
    for client in &mut clients {
        client.ok("admin", doc! { "ping": 1 });
    }
    assert!(!is_served(daemon.port()));
    clients[0].ok("admin", limited(1, 0));
    for _ in 0..5 {
        let reply = over_unix_socket(&socket, doc! { "serverStatus": 1 }).expect("an answer");
        assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
    }
    let named = doc! {
        "setParameter": 1,
        "maxIncomingConnectionsOverride": { "ranges": ["127.0.0.0/8"] },
        "ingressConnectionEstablishmentRateLimiterEnabled": false,
    };
    over_unix_socket(&socket, named).expect("an answer");
    assert!(is_served(daemon.port()));
}

#[test]
fn peers_bypass_connection_limits() {
    let mut set = TestReplicaSet::started_with(3, &["--maxConns", "8"], |_| ());
    let primary = set.wait_until_healthy();
    let away = set.secondaries()[0];
    let mut operators: Vec<Connection> = (0..3).map(|slot| set.connect(slot)).collect();
    for (slot, operator) in operators.iter_mut().enumerate() {
        if slot != away {
            operator.ok("admin", limited(1, 0));
        }
    }
    set.kill(away);
    // Use up the connection rate limit, then open connections until the maximum number is reached.
    let port = set.daemon(primary).port();
    while is_served(port) {}
    let off = doc! { "setParameter": 1, "ingressConnectionEstablishmentRateLimiterEnabled": false };
    operators[primary].ok("admin", off);
    let mut clients = Vec::new();
    for _ in 0..8 {
        let mut client = Connection::open(port);
        let _ = client.send("admin", doc! { "hello": 1 }, MessageFlags::NONE, None);
        if client.receive().is_some() {
            clients.push(client);
        }
    }
    operators[primary].ok("admin", limited(1, 0));
    set.start(away);
    let status = doc! { "replSetGetStatus": 1 };
    set.wait_until("the member is back", |_| {
        let status = operators[primary].ok("admin", status.clone());
        let members = status.get_array("members").expect("members");
        let state = members[away].as_document().and_then(|member| member.get_str("stateStr").ok());
        state == Some("SECONDARY")
    });
    assert!(!is_served(port), "a client was served beyond all limits");
}
