use super::handshake_pool::tests::peer;
use super::{
    AcceptedStream, FirstBytes, HandshakeLane, MaybeTlsStream, TlsAcceptError, TlsContext,
};
use quire_compat::parameters::Parameters;
use quire_config::{ClusterAuth, TlsMode, TlsSettings};
use quire_harness::tls_settings;
use quire_request::tls::TlsHost;
use quire_x509::authority::{TestAuthority, TestSubject};
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio_rustls::TlsStream;

async fn accept(
    context: &TlsContext,
    mut socket: DuplexStream,
    caller: Option<IpAddr>,
) -> Result<AcceptedStream<DuplexStream>, TlsAcceptError> {
    let first = FirstBytes::read(&mut socket).await.map_err(TlsAcceptError::Failed)?;
    context.accept(socket, first, peer(HandshakeLane::Client, caller)).await
}

struct Files {
    directory: TempDir,
    settings: TlsSettings,
    cluster_auth: ClusterAuth,
}

impl Files {
    fn of(authority: &TestAuthority, owner: &TestSubject<'_>) -> Files {
        let directory = tempfile::tempdir().unwrap();
        let settings = tls_settings(directory.path(), authority, owner);
        Files { directory, settings, cluster_auth: ClusterAuth::KeyFile }
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        fs::write(&path, text).unwrap();
        path
    }

    fn try_open(&self) -> Result<Arc<TlsContext>, String> {
        let parameters = Parameters::default();
        let opened = TlsContext::open(Some(&self.settings), &parameters, self.cluster_auth);
        opened.map(Option::unwrap).map_err(|error| error.message)
    }

    fn open(&self) -> Arc<TlsContext> {
        self.try_open().unwrap()
    }
}

const CALLER: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

async fn connect_pair(
    client: &Arc<TlsContext>,
    server: &Arc<TlsContext>,
    host: &str,
) -> (
    Result<MaybeTlsStream<DuplexStream>, String>,
    Result<AcceptedStream<DuplexStream>, TlsAcceptError>,
) {
    let (near, far) = duplex(64 << 10);
    let connecting = async {
        let mut stream = client.connect(host, near).await.map_err(|error| error.to_string())?;
        // With TLS 1.3, the client learns of a rejected certificate only on its first read.
        let session = async {
            stream.write_all(b"hi").await?;
            stream.flush().await?;
            stream.read_u8().await
        };
        session.await.map_err(|error| error.to_string())?;
        Ok(stream)
    };
    let serving = async {
        let mut accepted = accept(server, far, Some(CALLER)).await?;
        // On a plaintext connection, TLS detection has already consumed the client's first two
        // bytes.
        if accepted.tls.is_some() {
            accepted.stream.read_exact(&mut [0; 2]).await.map_err(TlsAcceptError::Failed)?;
        }
        accepted.stream.write_all(b"h").await.map_err(TlsAcceptError::Failed)?;
        accepted.stream.flush().await.map_err(TlsAcceptError::Failed)?;
        Ok(accepted)
    };
    tokio::join!(connecting, serving)
}

#[tokio::test]
async fn mutual_tls_identifies_both_sides() {
    let authority = TestAuthority::new("authority");
    let server = Files::of(&authority, &TestSubject::default()).open();
    let member =
        TestSubject { name: "member", hosts: &["other.example"], ..TestSubject::default() };
    let client = Files::of(&authority, &member).open();
    let (connected, accepted) = connect_pair(&client, &server, "localhost:27017").await;
    assert!(matches!(connected, Ok(MaybeTlsStream::Tls(_))));
    let session = accepted.unwrap().tls.unwrap();
    assert_eq!(session.server_name.as_deref(), Some("localhost"));
    assert_eq!(session.certificate.unwrap().subject, "CN=member,O=Quire");
    assert_eq!(server.status().connections, [0, 1]);
    assert_eq!(server.status().subject, "CN=db,O=Quire");
}

#[tokio::test]
async fn untrusted_certificate_requires_allow_invalid() {
    let (authority, other) = (TestAuthority::new("authority"), TestAuthority::new("other"));
    let mut server = Files::of(&authority, &TestSubject::default());
    let mut untrusted = Files::of(&other, &TestSubject::default());
    untrusted.settings.allow_invalid_certificates = true;
    let untrusted = untrusted.open();
    let (_, refused) = connect_pair(&untrusted, &server.open(), "localhost:1").await;
    assert!(matches!(refused, Err(TlsAcceptError::Failed(_))));
    server.settings.allow_invalid_certificates = true;
    let (_, accepted) = connect_pair(&untrusted, &server.open(), "localhost:1").await;
    assert_eq!(
        accepted.unwrap().tls.unwrap().certificate,
        None,
        "an untrusted certificate gives no identity"
    );
}

#[tokio::test]
async fn certificate_chain_is_limited_in_both_directions() {
    let authority = TestAuthority::new("authority");
    let mut ordinary = Files::of(&authority, &TestSubject::default());
    ordinary.settings.allow_invalid_certificates = true;
    let ordinary = ordinary.open();

    let long_name = "x".repeat(9000);
    for (extra_names, expected_error) in [
        (vec!["a", "a", "b", "b", "c", "d", "e", "f", "g"], None),
        (vec!["a", "a", "b", "b", "c", "d", "e", "f", "g", "h"], Some("exceeds 10 certificates")),
        (vec![&long_name], Some("16384 bytes")),
        (vec!["a", "b", "a", "a"], Some("same subject")),
    ] {
        let files = Files::of(&authority, &TestSubject::default());
        let extras: String = extra_names.iter().map(|name| TestAuthority::new(name).pem).collect();
        files.write("own.pem", &(authority.certify(&TestSubject::default()) + &extras));
        let peer = files.open();

        let as_server = connect_pair(&ordinary, &peer, "localhost:1").await.0.err();
        let as_client = connect_pair(&peer, &ordinary, "localhost:1").await.1.err();
        for error in [as_server, as_client.map(|error| error.to_string())] {
            match expected_error {
                Some(expected) => assert!(error.is_some_and(|error| error.contains(expected))),
                None => assert_eq!(error, None),
            }
        }
    }
}

#[tokio::test]
async fn oversized_client_hello_is_rejected() {
    let server = Files::of(&TestAuthority::new("authority"), &TestSubject::default()).open();
    let (mut client, far) = duplex(64 << 10);
    // A ClientHello that announces 60,000 bytes, sent in records of the maximum size.
    let mut record = vec![22, 3, 1, 0x40, 0, 1, 0, 0xea, 0x60, 3, 3];
    record.resize(5 + 0x4000, 0);
    for _ in 0..3 {
        client.write_all(&record).await.unwrap();
    }
    let Err(TlsAcceptError::Failed(why)) = accept(&server, far, Some(CALLER)).await else {
        panic!("the oversized handshake was not rejected");
    };
    assert!(why.to_string().contains("exceeds 38912 bytes"), "{why}");
}

#[tokio::test]
async fn large_message_may_arrive_with_the_end_of_the_handshake() {
    let context = Files::of(&TestAuthority::new("authority"), &TestSubject::default()).open();
    let (near, far) = duplex(1 << 20);
    let sent = vec![7; 100_000];

    // The client does not yield between its last handshake message and the data.
    let sending = async {
        let mut stream = context.connect("localhost:1", near).await.unwrap();
        stream.write_all(&sent).await.unwrap();
        stream.flush().await.unwrap();
        stream
    };
    let (_client, accepted) = tokio::join!(sending, accept(&context, far, Some(CALLER)));

    let mut received = vec![0; sent.len()];
    accepted.unwrap().stream.read_exact(&mut received).await.unwrap();
    assert!(received == sent);
}

#[tokio::test]
async fn established_peer_must_keep_producing_plaintext() {
    let context = Files::of(&TestAuthority::new("authority"), &TestSubject::default()).open();
    let (connected, accepted) = connect_pair(&context, &context, "localhost:1").await;
    let (Ok(MaybeTlsStream::Tls(client)), Ok(mut accepted)) = (connected, accepted) else {
        panic!("the handshake failed");
    };
    let TlsStream::Client(mut client) = *client else { panic!("not a client's stream") };

    // Any amount of data is accepted, also by one large read.
    let (sent, mut received) = (vec![7; 1 << 20], vec![0; 1 << 20]);
    let send = async { client.write_all(&sent).await.and(client.flush().await) };
    tokio::try_join!(send, accepted.stream.read_exact(&mut received)).unwrap();
    assert!(received == sent);

    // Without data, the socket's allowance is not renewed.
    let MaybeTlsStream::Tls(mut server) = accepted.stream else { panic!("not a TLS stream") };
    client.get_mut().0.write_all(&[0; 40 << 10]).await.unwrap();
    let mut piece = [0; 4 << 10];
    for _ in 0..6 {
        server.get_mut().0.read_exact(&mut piece).await.unwrap();
    }
    let why = server.read_u8().await.unwrap_err();
    assert!(why.to_string().contains("without any data"), "{why}");
}

#[tokio::test]
async fn hostname_mismatch_requires_allow_invalid_hostnames() {
    let authority = TestAuthority::new("authority");
    let mut files = Files::of(&authority, &TestSubject::default());
    let server = files.open();
    let (refused, _) = connect_pair(&files.open(), &server, "db.example:27017").await;
    assert!(refused.is_err_and(|why| why.contains("not valid for name")));
    files.settings.allow_invalid_hostnames = true;
    assert!(connect_pair(&files.open(), &server, "db.example:27017").await.0.is_ok());
}

#[tokio::test]
async fn member_certificate_requires_same_organisation() {
    let authority = TestAuthority::new("authority");
    let open = |organisation| {
        let owner = TestSubject { organisation, ..TestSubject::default() };
        Files { cluster_auth: ClusterAuth::X509, ..Files::of(&authority, &owner) }.open()
    };
    let (own, other) = (open("Quire"), open("Elsewhere"));
    let (connected, accepted) = connect_pair(&own, &own, "localhost:1").await;
    assert!(connected.is_ok());
    let certificate = accepted.unwrap().tls.unwrap().certificate;
    assert!(certificate.unwrap().is_member);
    let (refused, _) = connect_pair(&own, &other, "localhost:1").await;
    assert!(refused.is_err_and(|why| why.contains("not a member certificate")));
    // With key file authentication, a certificate does not identify a member.
    let by_key = Files::of(&authority, &TestSubject::default()).open();
    let (_, accepted) = connect_pair(&by_key, &by_key, "localhost:1").await;
    assert!(!accepted.unwrap().tls.unwrap().certificate.unwrap().is_member);
}

#[tokio::test]
async fn self_signed_certificate_trusted_if_in_ca_file() {
    let authority = TestAuthority::new("unused");
    let files = Files::of(&authority, &TestSubject::default());
    let own = TestSubject::default().self_signed_pem();
    files.write("own.pem", &own);
    let context = files.open();
    assert!(connect_pair(&context, &context, "localhost:1").await.0.is_err());
    files.write("ca.pem", &own);
    let context = files.open();
    assert!(connect_pair(&context, &context, "localhost:1").await.0.is_ok());
}

#[tokio::test]
async fn revoked_certificate_is_rejected() {
    let authority = TestAuthority::new("authority");
    let client = Files::of(&authority, &TestSubject { serial: 9, ..TestSubject::default() }).open();
    let mut server = Files::of(&authority, &TestSubject::default());
    server.settings.crl_file = Some(server.write("crl.pem", &authority.revoke(&[8])));
    assert!(connect_pair(&client, &server.open(), "localhost:1").await.1.is_ok());
    server.write("crl.pem", &authority.revoke(&[8, 9]));
    assert!(connect_pair(&client, &server.open(), "localhost:1").await.1.is_err());
}

#[tokio::test]
async fn certificate_rotation_keeps_existing_connections() {
    let authority = TestAuthority::new("authority");
    let files = Files::of(&authority, &TestSubject::default());
    let context = files.open();
    let (before, served) = connect_pair(&context, &context, "localhost:1").await;
    files.write("own.pem", "nothing");
    assert!(context.rotate().unwrap_err().contains("the file contains no certificate"));
    assert_eq!(context.status().subject, "CN=db,O=Quire");
    let next = TestSubject { name: "next", ..TestSubject::default() };
    files.write("own.pem", &authority.certify(&next));
    context.rotate().unwrap();
    assert_eq!(context.status().subject, "CN=next,O=Quire");
    assert!(connect_pair(&context, &context, "localhost:1").await.0.is_ok());
    let (mut before, mut served) = (before.unwrap(), served.unwrap().stream);
    before.write_all(b"still here").await.unwrap();
    before.flush().await.unwrap();
    let mut heard = [0; 10];
    served.read_exact(&mut heard).await.unwrap();
    assert_eq!(&heard, b"still here");
}

#[test]
fn ocsp_staple_survives_reload_of_same_certificate() {
    let authority = TestAuthority::new("authority");
    let files = Files::of(&authority, &TestSubject::default());
    let context = files.open();
    let shown = || context.configs().presented.current().ocsp.clone();
    context.configs().presented.staple(Some(vec![1]));
    context.rotate().unwrap();
    assert_eq!(shown(), Some(vec![1]));
    files.write("own.pem", &authority.certify(&TestSubject::default()));
    context.rotate().unwrap();
    assert_eq!(shown(), None);
}

#[tokio::test]
async fn tls_mode_transitions_and_enforcement() {
    let authority = TestAuthority::new("authority");
    let mut files = Files::of(&authority, &TestSubject::default());
    files.settings.mode = TlsMode::Allow;
    let context = files.open();
    let (connected, accepted) = connect_pair(&context, &context, "localhost:1").await;
    assert!(matches!(connected, Ok(MaybeTlsStream::Plain(_))));
    let FirstBytes { is_tls, .. } = accepted.unwrap().first;
    assert!(!is_tls);
    for (mode, is_next) in [
        ("requireTLS", false),
        ("preferTLS", true),
        ("allowTLS", false),
        ("disabled", false),
        ("requireTLS", true),
        ("preferTLS", false),
    ] {
        assert_eq!(context.set_mode(mode).is_ok(), is_next, "{mode}");
    }
    let plain = |caller| {
        let context = context.clone();
        async move {
            let (mut near, far) = duplex(64);
            near.write_all(b"0123456789abcdef").await.unwrap();
            accept(&context, far, caller).await.map(|accepted| accepted.first.bytes().len())
        }
    };
    assert!(matches!(plain(Some(CALLER)).await, Err(TlsAcceptError::NotEncrypted)));
    assert_eq!(plain(None).await.unwrap(), 10);
}

#[test]
fn invalid_tls_files_fail_startup() {
    let authority = TestAuthority::new("authority");
    let usual = || Files::of(&authority, &TestSubject::default());
    let refusal = |files: &Files| files.try_open().err().unwrap();

    let ended = Files::of(&authority, &TestSubject { expiry_year: 2020, ..TestSubject::default() });
    assert!(refusal(&ended).contains("is expired or not yet valid"));

    let mut alone = usual();
    alone.settings.ca_file = None;
    assert!(refusal(&alone).contains("without specifying a chain of trust"));

    let mut missing = usual();
    missing.settings.ca_file = Some("/nowhere/ca.pem".into());
    assert!(refusal(&missing).contains("/nowhere/ca.pem"));

    let keyless = usual();
    keyless.write("own.pem", &authority.pem);
    assert!(refusal(&keyless).contains("the file contains no private key"));

    let mixed = usual();
    let (one, other) = (authority.certify(&TestSubject::default()), TestSubject::default());
    let key = authority.certify(&other).split("-----BEGIN PRIVATE").nth(1).unwrap().to_owned();
    let certificate = one.split("-----BEGIN PRIVATE").next().unwrap();
    mixed.write("own.pem", &format!("{certificate}-----BEGIN PRIVATE{key}"));
    assert!(refusal(&mixed).contains("own.pem"));
}
