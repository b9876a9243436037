//! Tests of OIDC authentication, in which the server fetches signing keys from an identity
//! provider.

use crate::directory;
use quire_bson::{Binary, BinarySubtype, DocBuf, Document, doc};
use quire_harness::{DaemonLaunch, TestLogin};
use quire_sasl::provider::TestProvider;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

const AUTHENTICATION_FAILED: i32 = 18;

/// An HTTP identity provider whose signing key can be rotated.
struct HttpIdentityProvider {
    issuer: String,
    provider: Arc<Mutex<TestProvider>>,
}

impl HttpIdentityProvider {
    fn open() -> HttpIdentityProvider {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let port = listener.local_addr().expect("bound").port();
        let issuer = format!("http://127.0.0.1:{port}");
        let provider = Arc::new(Mutex::new(TestProvider::new("first")));
        let (own, published) = (issuer.clone(), provider.clone());
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let keys = locked(&published).keys();
                let _ = serve_request(stream, &own, &keys);
            }
        });
        HttpIdentityProvider { issuer, provider }
    }

    fn login(&self) -> Document {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("a clock");
        let until = (now + Duration::from_secs(3600)).as_secs();
        let issuer = &self.issuer;
        let claims = format!(r#"{{"iss": "{issuer}", "aud": "db", "sub": "ada", "exp": {until}}}"#);
        let said = DocBuf::from(&doc! { "jwt": locked(&self.provider).sign(&claims) });
        let payload = Binary { subtype: BinarySubtype::Generic, bytes: said.as_bytes().to_vec() };
        doc! { "saslStart": 1, "mechanism": "MONGODB-OIDC", "payload": payload }
    }
}

fn locked(provider: &Mutex<TestProvider>) -> MutexGuard<'_, TestProvider> {
    provider.lock().unwrap_or_else(PoisonError::into_inner)
}

fn serve_request(mut stream: TcpStream, issuer: &str, keys: &str) -> std::io::Result<()> {
    let mut lines = BufReader::new(stream.try_clone()?).lines();
    let request_line = lines.next().transpose()?.unwrap_or_default();
    while lines.next().transpose()?.is_some_and(|line| !line.is_empty()) {}
    let page = match request_line.contains("/.well-known/openid-configuration") {
        true => format!(r#"{{"issuer": "{issuer}", "jwks_uri": "{issuer}/keys"}}"#),
        false => keys.to_owned(),
    };
    let length = page.len();
    write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{page}")
}

#[test]
fn oidc_login_survives_key_rotation() {
    let website = HttpIdentityProvider::open();
    let providers = format!(
        r#"[{{"issuer": "{}", "audience": "db", "authNamePrefix": "id", "supportsHumanFlows": false,
            "useAuthorizationClaim": false}}]"#,
        website.issuer
    );
    let data = directory();
    let daemon = DaemonLaunch::on(data.path())
        .with(&["--auth", "--setParameter", "enableTestCommands=1"])
        .with(&["--setParameter", "authenticationMechanisms=SCRAM-SHA-256,MONGODB-OIDC"])
        .with(&["--setParameter", "JWKSMinimumQuiescePeriodSecs=0", "--setParameter"])
        .with(&[format!("oidcIdentityProviders={providers}")])
        .start();
    daemon.connect().ok("admin", doc! { "createUser": "root", "pwd": "secret", "roles": ["root"] });
    let mut root = daemon.connect();
    assert_eq!(root.log_in(TestLogin::of_user("root", "secret")), Ok(()));
    assert_eq!(
        daemon.connect().fails("$external", website.login()).0,
        AUTHENTICATION_FAILED,
        "the user does not exist yet"
    );
    // Roles come from the database user, not from the token.
    let reads = doc! { "role": "read", "db": "test" };
    root.ok("$external", doc! { "createUser": "id/ada", "roles": [reads] });
    let enter = || {
        let mut client = daemon.connect();
        client.ok("$external", website.login());
        client.ok("test", doc! { "find": "c" });
    };
    enter();
    let stolen = website.login();
    *locked(&website.provider) = TestProvider::new("second");
    enter();
    assert_eq!(
        daemon.connect().fails("$external", stolen).0,
        AUTHENTICATION_FAILED,
        "the signing key was revoked"
    );
}
