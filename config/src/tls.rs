//! How connections are encrypted, as far as settings say it.
//!
//! Owns the words for modes and versions, and which settings need which others. Whether the files can be
//! used is found out by whoever opens them.

use std::path::PathBuf;

use crate::fields::SettingFields;
use crate::refusal::InvalidConfig;
use crate::secret::SecretText;
use crate::table::TLS_MODE;

/// How connections are encrypted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    pub mode: TlsMode,
    /// What this server shows its clients.
    pub certificate: PemFile,
    /// What it shows members that it connects to, where that is something else.
    pub member_certificate: Option<PemFile>,
    /// Authorities of whoever this server connects to, and of whoever connects to it.
    pub authorities: Option<PathBuf>,
    /// Authorities of whoever connects to it, in place of those.
    pub client_authorities: Option<PathBuf>,
    pub revocations: Option<PathBuf>,
    /// The versions that are offered, and never none.
    pub protocols: Vec<TlsProtocol>,
    /// Those of which each connection is logged.
    pub logged: Vec<TlsProtocol>,
    pub needs_client_certificates: bool,
    /// Certificates of other members may be for other hosts.
    pub takes_any_host: bool,
    /// Certificates that nobody vouches for are good enough for a connection.
    pub takes_any_certificate: bool,
}

/// Who has to encrypt, in the order in which a running set moves from one to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsMode {
    /// Clients as they like, other members not.
    Allow,
    /// Clients as they like, other members always.
    Prefer,
    /// Everybody.
    Require,
}

impl TlsMode {
    const ALL: [TlsMode; 3] = [TlsMode::Allow, TlsMode::Prefer, TlsMode::Require];

    /// The mode of a name, `None` for `disabled` and what is no mode.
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

/// A version of TLS that this server speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TlsProtocol {
    V1_2,
    V1_3,
}

/// A file with a certificate and its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PemFile {
    pub path: PathBuf,
    pub password: Option<SecretText>,
}

impl TlsSettings {
    /// `None` when connections are never encrypted.
    pub(crate) fn read(all: &SettingFields<'_>) -> Result<Option<TlsSettings>, InvalidConfig> {
        let mode = all.optional_text(TLS_MODE)?;
        let Some(mode) = mode.and_then(|name| TlsMode::named(&name)) else { return Ok(None) };
        let certificate = pem_file(all, "certificateKeyFile", "certificateKeyFilePassword")?;
        let Some(certificate) = certificate else {
            return Err(InvalidConfig::new(format!(
                "Cannot start with {TLS_MODE} (--tlsMode {}): it needs the server's certificate, \
                 net.tls.certificateKeyFile (--tlsCertificateKeyFile)",
                mode.name()
            )));
        };
        let (authorities, revocations) = (path(all, "CAFile")?, path(all, "CRLFile")?);
        if revocations.is_some() && authorities.is_none() {
            return Err(InvalidConfig::new(
                "Cannot start with net.tls.CRLFile (--tlsCRLFile): it needs net.tls.CAFile \
                 (--tlsCAFile)",
            ));
        }
        Ok(Some(TlsSettings {
            mode,
            certificate,
            member_certificate: pem_file(all, "clusterFile", "clusterPassword")?,
            authorities,
            client_authorities: path(all, "clusterCAFile")?,
            revocations,
            protocols: offered(all)?,
            logged: protocols(all, "net.tls.logVersions")?,
            needs_client_certificates: !all.flag("net.tls.allowConnectionsWithoutCertificates")?,
            takes_any_host: all.flag("net.tls.allowInvalidHostnames")?,
            takes_any_certificate: all.flag("net.tls.allowInvalidCertificates")?,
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
        return Err(InvalidConfig::new(format!("Bad value for {key}: no version of TLS is left")));
    }
    Ok(offered)
}

/// The versions of a list that this server speaks. Older ones may be named, as they are in files for other
/// servers: they are not offered, whatever is said of them.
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
