//! Internal authentication between replica set members (`security.clusterAuthMode`).

use crate::error::InvalidConfig;
use crate::fields::SettingFields;
use crate::table::TLS_MODE;
use crate::tls::TlsMode;

/// How members authenticate to each other, in the order of a rolling upgrade from key files to
/// X.509 certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterAuth {
    /// Authenticate with the shared key.
    KeyFile,
    /// Authenticate with the shared key; also accept member certificates.
    SendKeyFile,
    /// Members authenticate with a certificate. If a peer also presents a shared key, the key must
    /// be correct.
    SendX509,
    /// Authenticate with certificates only.
    X509,
}

impl ClusterAuth {
    const NAMES: [(&str, ClusterAuth); 4] = [
        ("keyFile", ClusterAuth::KeyFile),
        ("sendKeyFile", ClusterAuth::SendKeyFile),
        ("sendX509", ClusterAuth::SendX509),
        ("x509", ClusterAuth::X509),
    ];

    /// Returns whether a certificate can authenticate a member.
    #[must_use]
    pub fn accepts_certificates(self) -> bool {
        self != ClusterAuth::KeyFile
    }

    /// Returns whether every member must present a certificate.
    #[must_use]
    pub fn needs_certificates(self) -> bool {
        matches!(self, ClusterAuth::SendX509 | ClusterAuth::X509)
    }

    pub(crate) fn read(
        all: &SettingFields<'_>,
        has_key: bool,
    ) -> Result<ClusterAuth, InvalidConfig> {
        let requested = all.optional_text("security.clusterAuthMode")?.unwrap_or_default();
        let known = ClusterAuth::NAMES.into_iter().find(|(name, _)| *name == requested);
        let Some((name, auth_mode)) =
            known.filter(|(_, auth_mode)| auth_mode.accepts_certificates())
        else {
            return Ok(ClusterAuth::KeyFile);
        };
        let mode = all.optional_text(TLS_MODE)?.and_then(|mode| TlsMode::named(&mode));
        let has_authorities =
            all.path("net.tls.CAFile")?.is_some() || all.path("net.tls.clusterCAFile")?.is_some();
        let problem = if mode < Some(TlsMode::Prefer) {
            "X.509 cluster authentication requires net.tls.mode preferTLS or requireTLS"
        } else if !has_authorities {
            "X.509 cluster authentication requires net.tls.CAFile (--tlsCAFile) to verify member \
             certificates"
        } else if all.flag("net.tls.allowInvalidCertificates")? {
            "X.509 cluster authentication cannot be used with net.tls.allowInvalidCertificates"
        } else if !has_key && auth_mode != ClusterAuth::X509 {
            "this cluster authentication mode requires security.keyFile"
        } else {
            return Ok(auth_mode);
        };
        Err(InvalidConfig::new(format!(
            "Cannot start with security.clusterAuthMode (--clusterAuthMode {name}): {problem}"
        )))
    }
}
