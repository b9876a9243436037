//! Tests of the TLS, cluster authentication and audit settings. Each setting must either take
//! effect or make startup fail.

use super::{flags, load_error, settings};
use crate::{AccessMode, AuditDestination, AuditSettings, ClusterAuth, TlsMode, TlsProtocol};

#[test]
fn tls_accepts_legacy_ssl_spellings() {
    let new =
        flags(&["--tlsMode", "preferTLS", "--tlsCertificateKeyFile", "/c", "--tlsCAFile", "/a"]);
    let old = flags(&["--sslMode", "preferSSL", "--sslPEMKeyFile", "/c", "--sslCAFile", "/a"]);
    let file = "net: { ssl: { mode: preferSSL, PEMKeyFile: /c, CAFile: /a } }";
    let tls = new.net.tls.clone().expect("TLS must be enabled");
    assert_eq!((old.net.tls, settings(file, &[], &[]).net.tls), (new.net.tls.clone(), new.net.tls));
    assert_eq!((tls.mode, tls.needs_client_certificates), (TlsMode::Prefer, true));
    assert_eq!(tls.protocols, [TlsProtocol::V1_2, TlsProtocol::V1_3]);
    assert_eq!((new.warnings, flags(&[]).net.tls), (vec![], None));
}

#[test]
fn inconsistent_tls_settings_are_rejected() {
    let on = ["--tlsMode", "requireTLS", "--tlsCertificateKeyFile", "/c"];
    let with = |more: &[&'static str]| [&on[..], more].concat();
    let one = flags(&with(&["--tlsDisabledProtocols", "TLS1_0,TLS1_1,TLS1_2"])).net.tls;
    assert_eq!(one.expect("TLS must be enabled").protocols, [TlsProtocol::V1_3]);
    for (more, fragment) in [
        (
            &["--tlsDisabledProtocols", "TLS1_2,TLS1_3"][..],
            "all supported TLS versions are disabled",
        ),
        (&["--tlsDisabledProtocols", "SSL3"], "'SSL3': expected TLS1_0"),
        (&["--tlsCRLFile", "/r"], "requires net.tls.CAFile"),
        (&["--tlsCipherConfig", "ALL"], "not configurable"),
    ] {
        let message = load_error("", &[], &with(more));
        assert!(message.contains(fragment), "{more:?}: {message}");
    }
}

#[test]
fn x509_cluster_auth_requires_ca() {
    let encrypted = ["--tlsMode", "preferTLS", "--tlsCertificateKeyFile", "/c"];
    let with = |more: &[&'static str]| [&encrypted[..], more].concat();
    let x509 = with(&["--clusterAuthMode", "x509", "--tlsCAFile", "/a"]);
    let security = flags(&[&x509[..], &["--replSet", "rs0"]].concat()).security;
    assert_eq!((security.cluster_auth, security.access), (ClusterAuth::X509, AccessMode::Enforced));
    for (more, fragment) in [
        (&["--clusterAuthMode", "x509"][..], "requires net.tls.CAFile"),
        (
            &["--clusterAuthMode", "sendX509", "--tlsCAFile", "/a"],
            "this cluster authentication mode requires security.keyFile",
        ),
        (
            &["--clusterAuthMode", "x509", "--tlsCAFile", "/a", "--tlsAllowInvalidCertificates"],
            "X.509 cluster authentication cannot be used with net.tls.allowInvalidCertificates",
        ),
    ] {
        let message = load_error("", &[], &with(more));
        assert!(message.contains(fragment), "{more:?}: {message}");
    }
}

#[test]
fn audit_log_requires_valid_destination() {
    let wanted = ["--auditDestination", "file", "--auditPath", "/a", "--auditFormat", "BSON"];
    let destination = AuditDestination::File { path: "/a".into(), bson: true };
    assert_eq!(flags(&wanted).audit, Some(AuditSettings { destination, filter: None }));
    let file = "auditLog: { destination: console, filter: '{ atype: \"dropUser\" }' }";
    let console = settings(file, &[], &[]).audit.expect("auditing must be enabled");
    assert_eq!(console.destination, AuditDestination::Console);
    assert_eq!(console.filter.as_deref(), Some(r#"{ atype: "dropUser" }"#));
    assert_eq!(flags(&[]).audit, None);
    for (words, fragment) in [
        (&["--auditDestination", "file"][..], "(--auditDestination file): requires auditLog.path"),
        (&["--auditFilter", "{}"], "(--auditFilter): requires auditLog.destination"),
        (&["--auditDestination", "console", "--auditFormat", "BSON"], "supports only JSON"),
        (&["--auditDestination", "syslog"], "only a file or standard output"),
    ] {
        let message = load_error("", &[], words);
        assert!(message.contains(fragment), "{words:?}: {message}");
    }
}
