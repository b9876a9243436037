//! By what members of a set prove to each other that they are.
//!
//! Owns the four ways, in the order in which a running set goes from keys to certificates, and what each needs.

use crate::fields::SettingFields;
use crate::refusal::InvalidConfig;
use crate::table::TLS_MODE;
use crate::tls::TlsMode;

/// What a member shows, and what it wants to see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterAuth {
    /// The key of the set.
    KeyFile,
    /// The same; who logs in as a member by a certificate is believed as well.
    SendKeyFile,
    /// A certificate; who has a key shows it, and it has to be right.
    SendX509,
    /// A certificate.
    X509,
}

impl ClusterAuth {
    const NAMES: [(&str, ClusterAuth); 4] = [
        ("keyFile", ClusterAuth::KeyFile),
        ("sendKeyFile", ClusterAuth::SendKeyFile),
        ("sendX509", ClusterAuth::SendX509),
        ("x509", ClusterAuth::X509),
    ];

    /// Whether the certificate of a member is worth something.
    #[must_use]
    pub fn believes_certificates(self) -> bool {
        self != ClusterAuth::KeyFile
    }

    /// Whether nobody is a member without one.
    #[must_use]
    pub fn needs_certificates(self) -> bool {
        matches!(self, ClusterAuth::SendX509 | ClusterAuth::X509)
    }

    pub(crate) fn read(
        all: &SettingFields<'_>,
        has_key: bool,
    ) -> Result<ClusterAuth, InvalidConfig> {
        let asked = all.optional_text("security.clusterAuthMode")?.unwrap_or_default();
        let known = ClusterAuth::NAMES.into_iter().find(|(name, _)| *name == asked);
        let Some((name, way)) = known.filter(|(_, way)| way.believes_certificates()) else {
            return Ok(ClusterAuth::KeyFile);
        };
        let mode = all.optional_text(TLS_MODE)?.and_then(|mode| TlsMode::named(&mode));
        let has_authorities =
            all.path("net.tls.CAFile")?.is_some() || all.path("net.tls.clusterCAFile")?.is_some();
        let lacks = if mode < Some(TlsMode::Prefer) {
            "members have to encrypt for it, by net.tls.mode preferTLS or requireTLS"
        } else if !has_authorities {
            "it needs net.tls.CAFile (--tlsCAFile), by which certificates are believed"
        } else if all.flag("net.tls.allowInvalidCertificates")? {
            "it contradicts net.tls.allowInvalidCertificates"
        } else if !has_key && way != ClusterAuth::X509 {
            "it needs security.keyFile, from which the set comes"
        } else {
            return Ok(way);
        };
        Err(InvalidConfig::new(format!(
            "Cannot start with security.clusterAuthMode (--clusterAuthMode {name}): {lacks}"
        )))
    }
}
