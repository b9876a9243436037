//! TLS tests: modes, client certificates, certificate rotation and X.509 member authentication.

use crate::{FreshServer, directory};
use quire_bson::doc;
use quire_harness::{Connection, DaemonLaunch, TestCertificates, TestLogin, TestReplicaSet};
use quire_x509::authority::TestSubject;
use rustls::ClientConfig;
use std::sync::Arc;

/// Id of the log message for a connection that violates the TLS mode.
const NOT_ENCRYPTED: i64 = 22988;

pub(crate) fn tls_server(
    certificates: &TestCertificates,
    mode: &str,
    more: &[&str],
) -> FreshServer {
    let args = certificates.server_args(mode);
    let args: Vec<&str> = args.iter().map(String::as_str).chain(more.iter().copied()).collect();
    FreshServer::with(&args)
}

fn is_served(port: u16, tls: Option<&Arc<ClientConfig>>) -> bool {
    let opened = Connection::open_with(port, tls);
    opened.and_then(|mut opened| opened.command("admin", doc! { "ping": 1 })).is_ok()
}

#[test]
fn tls_mode_is_enforced() {
    let certificates = TestCertificates::default();
    let (known, nameless) = (certificates.client(Some("client")), certificates.client(None));
    for (mode, more, plain, without_certificate) in [
        ("allowTLS", &[][..], true, false),
        ("preferTLS", &["--tlsAllowConnectionsWithoutCertificates"], true, true),
        ("requireTLS", &[], false, false),
    ] {
        let fresh = tls_server(&certificates, mode, more);
        let port = fresh.daemon.port();
        assert!(is_served(port, Some(&known)), "{mode}");
        assert_eq!(is_served(port, None), plain, "{mode}");
        assert_eq!(is_served(port, Some(&nameless)), without_certificate, "{mode}");
    }
    // A server without TLS must reject a handshake, not misread it as a message length and wait.
    let fresh = FreshServer::start();
    assert!(!is_served(fresh.daemon.port(), Some(&known)));
    let line = fresh.daemon.logged(NOT_ENCRYPTED);
    assert_eq!(line["attr"]["code"], 141, "{line}");
}

#[test]
fn large_messages_pass_over_tls() {
    let certificates = TestCertificates::default();
    let fresh = tls_server(&certificates, "requireTLS", &[]);
    let client = certificates.client(Some("client"));
    let mut connection = Connection::open_with(fresh.daemon.port(), Some(&client)).expect("in");
    let documents: Vec<_> = (0..3).map(|id| doc! { "_id": id, "t": "x".repeat(5 << 20) }).collect();
    connection.ok("test", doc! { "insert": "c", "documents": documents });
    let found = connection.documents("test", doc! { "find": "c", "sort": { "_id": 1 } });
    assert_eq!(found.len(), 3);
    assert!(found.iter().all(|found| found.get_str("t").is_ok_and(|text| text.len() == 5 << 20)));
    let status = connection.ok("admin", doc! { "serverStatus": 1 });
    let versions = status.get_document("transportSecurity").expect("a section");
    assert_eq!(versions.get_i64("1.3").ok(), Some(1), "{versions}");
    let security = status.get_document("security").expect("a section");
    assert_eq!(security.get_str("SSLServerSubjectName").ok(), Some("CN=db,O=Quire"), "{security}");
}

#[test]
fn certificate_rotation_keeps_connections_open() {
    let certificates = TestCertificates::default();
    let fresh = tls_server(&certificates, "requireTLS", &[]);
    let client = certificates.client(Some("client"));
    let connect = || Connection::open_with(fresh.daemon.port(), Some(&client)).expect("in");
    let mut before = connect();
    let subject = |connection: &mut Connection| {
        let status = connection.ok("admin", doc! { "serverStatus": 1 });
        let security = status.get_document("security").expect("a section");
        security.get_str("SSLServerSubjectName").expect("a name").to_owned()
    };
    certificates.write("server.pem", "no certificate");
    assert_eq!(before.fails("admin", doc! { "rotateCertificates": 1 }).0, 140);
    assert_eq!(subject(&mut before), "CN=db,O=Quire");
    certificates.renew(&TestSubject { name: "next", ..TestSubject::default() });
    before.ok("admin", doc! { "rotateCertificates": 1 });
    assert_eq!(subject(&mut before), "CN=next,O=Quire");
    assert_eq!(subject(&mut connect()), "CN=next,O=Quire");
}

#[test]
fn expired_certificate_fails_startup() {
    let certificates = TestCertificates::default();
    let data = directory();
    let ended = TestSubject { expiry_year: 2020, ..TestSubject::default() };
    certificates.renew(&ended);
    let args = certificates.server_args("requireTLS");
    let finished = DaemonLaunch::on(data.path()).with(&args).finish();
    assert_eq!(finished.code, Some(2), "{finished:#?}");
    assert!(finished.stderr.contains("expired or not yet valid"), "{finished:#?}");
    assert_eq!(crate::listing(data.path()), [""; 0]);
}

#[test]
fn x509_cluster_auth_admits_only_members() {
    let certificates = TestCertificates::default();
    let mut args = certificates.server_args("requireTLS");
    args.extend(["--clusterAuthMode", "x509"].map(str::to_owned));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let mut set = TestReplicaSet::uninitiated(3, &args);
    let application = certificates.client_of("Elsewhere", Some("application"));
    set.encrypt(application.clone());
    set.initiate(|_| ());
    let primary = set.primary();
    set.admin(primary, doc! { "createUser": "root", "pwd": "secret", "roles": ["root"] });
    set.log_in(TestLogin::of_user("root", "secret"));
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..5, 3);

    let port = set.daemon(primary).port();
    let login = || doc! { "authenticate": 1, "mechanism": "MONGODB-X509" };
    let mut outside = Connection::open_with(port, Some(&application)).expect("in");
    assert_eq!(outside.fails("$external", login()).0, 18);
    let member = certificates.client(Some("member"));
    let mut member = Connection::open_with(port, Some(&member)).expect("in");
    member.ok("$external", login());
    member.ok("test", doc! { "find": "kept" });
}
