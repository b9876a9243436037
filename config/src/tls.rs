//! TLS settings and their consistency checks. The files are validated later, when they are opened.

use std::path::PathBuf;

use crate::error::InvalidConfig;
use crate::fields::SettingFields;
use crate::secret::SecretText;
use crate::table::TLS_MODE;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    pub mode: TlsMode,
    /// The certificate presented to clients.
    pub certificate: PemFile,
    /// The certificate for outgoing connections to other members, if different from the certificate
    /// presented to clients.
    pub member_certificate: Option<PemFile>,
    /// Trusted CA certificates for outgoing and incoming connections.
    pub ca_file: Option<PathBuf>,
    /// Trusted CA certificates for incoming connections, overriding the general CA file.
    pub client_ca_file: Option<PathBuf>,
    pub crl_file: Option<PathBuf>,
    /// The enabled TLS versions; never empty.
    pub protocols: Vec<TlsProtocol>,
    /// The TLS versions whose connections are logged.
    pub logged: Vec<TlsProtocol>,
    pub needs_client_certificates: bool,
    /// Skip host name verification of other members' certificates.
    pub allow_invalid_hostnames: bool,
    /// Accept connections whose certificate fails validation.
    pub allow_invalid_certificates: bool,
}

/// The TLS mode, which determines the connections that use TLS. Modes are listed in the order of a
/// rolling upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsMode {
    /// TLS is optional for clients and not used between members.
    Allow,
    /// TLS is optional for clients and used between members.
    Prefer,
    /// All connections must use TLS.
    Require,
}

impl TlsMode {
    const ALL: [TlsMode; 3] = [TlsMode::Allow, TlsMode::Prefer, TlsMode::Require];

    /// Parses a mode name. Returns `None` for `disabled` and unknown names.
    #[must_use]
    pub fn named(name: &str) -> Option<TlsMode> {
        TlsMode::ALL.into_iter().find(|mode| mode.name() == name)
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            TlsMode::Allow => "allowTLS",
            TlsMode::Prefer => "preferTLS",
            TlsMode::Require => "requireTLS",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TlsProtocol {
    V1_2,
    V1_3,
}

/// A PEM file with a certificate and its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PemFile {
    pub path: PathBuf,
    pub password: Option<SecretText>,
}

impl TlsSettings {
    pub(crate) fn read(all: &SettingFields<'_>) -> Result<Option<TlsSettings>, InvalidConfig> {
        let mode = all.optional_text(TLS_MODE)?;
        let Some(mode) = mode.and_then(|name| TlsMode::named(&name)) else { return Ok(None) };
        let certificate = pem_file(all, "certificateKeyFile", "certificateKeyFilePassword")?;
        let Some(certificate) = certificate else {
            return Err(InvalidConfig::new(format!(
                "Cannot start with {TLS_MODE} (--tlsMode {}): TLS requires a server certificate \
                 in net.tls.certificateKeyFile (--tlsCertificateKeyFile)",
                mode.name()
            )));
        };
        let (ca_file, crl_file) = (path(all, "CAFile")?, path(all, "CRLFile")?);
        if crl_file.is_some() && ca_file.is_none() {
            return Err(InvalidConfig::new(
                "Cannot start with net.tls.CRLFile (--tlsCRLFile): a certificate revocation list \
                 requires net.tls.CAFile (--tlsCAFile)",
            ));
        }
        Ok(Some(TlsSettings {
            mode,
            certificate,
            member_certificate: pem_file(all, "clusterFile", "clusterPassword")?,
            ca_file,
            client_ca_file: path(all, "clusterCAFile")?,
            crl_file,
            protocols: offered(all)?,
            logged: protocols(all, "net.tls.logVersions")?,
            needs_client_certificates: !all.flag("net.tls.allowConnectionsWithoutCertificates")?,
            allow_invalid_hostnames: all.flag("net.tls.allowInvalidHostnames")?,
            allow_invalid_certificates: all.flag("net.tls.allowInvalidCertificates")?,
        }))
    }
}

fn path(all: &SettingFields<'_>, name: &str) -> Result<Option<PathBuf>, InvalidConfig> {
    all.path(&format!("net.tls.{name}"))
}

fn pem_file(
    all: &SettingFields<'_>,
    file: &str,
    password: &str,
) -> Result<Option<PemFile>, InvalidConfig> {
    let password = all.optional_text(&format!("net.tls.{password}"))?;
    let password = password.filter(|password| !password.is_empty()).map(SecretText::new);
    Ok(path(all, file)?.map(|path| PemFile { path, password }))
}

fn offered(all: &SettingFields<'_>) -> Result<Vec<TlsProtocol>, InvalidConfig> {
    let key = "net.tls.disabledProtocols";
    let disabled = protocols(all, key)?;
    let mut offered = vec![TlsProtocol::V1_2, TlsProtocol::V1_3];
    offered.retain(|protocol| !disabled.contains(protocol));
    if offered.is_empty() {
        return Err(InvalidConfig::new(format!(
            "Bad value for {key}: all supported TLS versions are disabled; leave TLS1_2 or TLS1_3 \
             enabled"
        )));
    }
    Ok(offered)
}

/// Parses a list of TLS versions. Versions before 1.2 are accepted for compatibility and ignored.
fn protocols(all: &SettingFields<'_>, key: &str) -> Result<Vec<TlsProtocol>, InvalidConfig> {
    let mut protocols = Vec::new();
    for word in all.optional_words(key)? {
        match word.as_str() {
            "TLS1_2" => protocols.push(TlsProtocol::V1_2),
            "TLS1_3" => protocols.push(TlsProtocol::V1_3),
            "TLS1_0" | "TLS1_1" | "none" => {}
            _ => {
                return Err(InvalidConfig::new(format!(
                    "Bad value for {key}: '{word}': expected TLS1_0, TLS1_1, TLS1_2 or TLS1_3"
                )));
            }
        }
    }
    Ok(protocols)
}
