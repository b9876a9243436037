//! Builds the rustls server and client configurations from the TLS settings.
//!
//! All files are read before a configuration takes effect, so an invalid file leaves the current
//! one unchanged.

use super::membership::ClusterSubject;
use super::pem_files::{self, CertifiedParts, unusable};
use super::server_certificate::ServerCertificate;
use super::verifiers::{Authorities, ClientVerifier, ServerVerifier, check_chain_limits};
use super::{is_valid_at, validity_period};
use quire_config::{ClusterAuth, TlsProtocol, TlsSettings};
use quire_request::tls::ClientCertificate;
use quire_x509::X509Certificate;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{self, Ticketer};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion, version};
use std::path::Path;
use std::sync::Arc;

/// The server-side and client-side TLS configurations currently in use.
pub(super) struct TlsConfigs {
    /// The TLS configuration for incoming connections from clients and members.
    pub(super) server: Arc<ServerConfig>,
    /// The TLS configuration for the HTTP port, which does not request client certificates.
    pub(super) http: Arc<ServerConfig>,
    /// The TLS configuration for outgoing connections to members.
    pub(super) client: Arc<ClientConfig>,
    pub(super) presented: Arc<ServerCertificate>,
    /// The CAs trusted for outgoing connections. They usually include the issuer of this server's
    /// certificate.
    pub(super) authorities: Authorities,
    /// Verifies client certificates; `None` if they are not requested.
    clients: Option<Arc<ClientVerifier>>,
    /// The subject attributes that identify member certificates. `None` unless X.509 cluster
    /// authentication is accepted.
    members: Option<ClusterSubject>,
}

impl TlsConfigs {
    /// Reads all configured certificate, key and CRL files.
    pub(super) fn read(
        settings: &TlsSettings,
        trusts_system: bool,
        cluster_auth: ClusterAuth,
    ) -> Result<TlsConfigs, String> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let versions = versions(&settings.protocols);
        let own = pem_files::certificate_and_key(&settings.certificate)?;
        check_validity(&own.0, &settings.certificate.path)?;
        let revocations = match &settings.crl_file {
            Some(path) => pem_files::revocations(path)?,
            None => Vec::new(),
        };
        let authorities: Authorities = match &settings.ca_file {
            Some(path) => pem_files::certificates(path)?.into(),
            None if trusts_system => pem_files::system_authorities()?.into(),
            None => Arc::default(),
        };
        let client_authorities = match &settings.client_ca_file {
            Some(path) => Some(pem_files::certificates(path)?.into()),
            None => settings.ca_file.is_some().then(|| authorities.clone()),
        };
        let clients = client_authorities
            .map(|authorities| client_verifier(settings, &provider, authorities, &revocations))
            .transpose()?
            .map(Arc::new);
        let member = match &settings.member_certificate {
            Some(file) => pem_files::certificate_and_key(file)?,
            None => (own.0.clone(), own.1.clone_key()),
        };
        warn_if_members_would_reject(&own.0);
        if settings.member_certificate.is_some() {
            warn_if_members_would_reject(&member.0);
        }

        let members = ClusterSubject::from_chain(&member.0);
        if cluster_auth.accepts_certificates() && members.is_none() {
            let file = settings.member_certificate.as_ref().unwrap_or(&settings.certificate);
            let why = "the certificate subject has no O, OU or DC attribute, which X.509 cluster \
                 authentication requires";
            return Err(unusable(&file.path, why));
        }
        let verifier = member_verifier(settings, &provider, authorities.clone(), revocations)?;
        let presented = Arc::new(ServerCertificate::new(certified(own, settings, &provider)?));
        let client_auth: Option<Arc<dyn ClientCertVerifier>> =
            clients.clone().map(|verifier| verifier as Arc<dyn ClientCertVerifier>);
        let end = |client_auth| server_config(&provider, &versions, client_auth, &presented);
        Ok(TlsConfigs {
            server: end(client_auth)?,
            http: end(None)?,
            client: client_config(&provider, &versions, verifier, member)?,
            presented,
            authorities,
            clients,
            members: members.filter(|_| cluster_auth.accepts_certificates()),
        })
    }

    /// Returns whether an already verified certificate chain belongs to a member.
    pub(super) fn is_member_certificate(&self, chain: &[CertificateDer<'_>]) -> bool {
        self.members.is_some() && ClusterSubject::from_chain(chain) == self.members
    }

    /// Returns the identity in a client's certificate if a trusted CA issued it. An untrusted
    /// certificate may be allowed to connect, but never to authenticate.
    pub(super) fn client_identity(
        &self,
        chain: &[CertificateDer<'_>],
    ) -> Option<ClientCertificate> {
        let (certificate, intermediates) = chain.split_first()?;
        let clients = self.clients.as_ref()?;
        if clients.allow_invalid {
            clients.verify_trusted(certificate, intermediates, UnixTime::now()).ok()?;
        }
        let read = X509Certificate::read(certificate)?;
        // A resumed session skips certificate verification, and the certificate may have expired
        // since.
        if !is_valid_at(read.validity, UnixTime::now()) {
            return None;
        }
        let roles = read.roles().map(|roles| {
            roles.into_iter().map(|granted| (granted.role, granted.database)).collect::<Vec<_>>()
        });
        Some(ClientCertificate {
            subject: read.subject()?.text(),
            roles,
            is_member: self.is_member_certificate(chain),
        })
    }

    pub(super) fn has_authorities(&self) -> bool {
        self.clients.is_some()
    }
}

fn versions(protocols: &[TlsProtocol]) -> Vec<&'static SupportedProtocolVersion> {
    let known = |protocol: &TlsProtocol| match protocol {
        TlsProtocol::V1_2 => &version::TLS12,
        TlsProtocol::V1_3 => &version::TLS13,
    };
    protocols.iter().map(known).collect()
}

fn check_validity(certificates: &[CertificateDer<'_>], path: &Path) -> Result<(), String> {
    match certificates.first().and_then(validity_period) {
        Some(times) if is_valid_at(times, UnixTime::now()) => Ok(()),
        Some(_) => Err(unusable(path, "The provided SSL certificate is expired or not yet valid.")),
        None => Err(unusable(path, "the first certificate is not a valid X.509 certificate")),
    }
}

/// Drivers accept longer chains, so this is no error for a standalone server.
fn warn_if_members_would_reject(chain: &[CertificateDer<'_>]) {
    if let Some((certificate, intermediates)) = chain.split_first()
        && let Err(error) = check_chain_limits(certificate, intermediates)
    {
        tracing::warn!(
            target: "NETWORK",
            id = 7_148_401,
            tag = "startupWarnings",
            error = %error,
            "Other members will reject this server's certificate chain; remove the unnecessary CAs from its file"
        );
    }
}

fn roots(authorities: &Authorities) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities.iter().cloned());
    Arc::new(roots)
}

fn client_verifier(
    settings: &TlsSettings,
    provider: &Arc<CryptoProvider>,
    authorities: Authorities,
    revocations: &[CertificateRevocationListDer<'static>],
) -> Result<ClientVerifier, String> {
    let strict = WebPkiClientVerifier::builder_with_provider(roots(&authorities), provider.clone())
        .with_crls(revocations.iter().cloned())
        .only_check_end_entity_revocation()
        .enforce_revocation_expiration();
    let strict = match settings.needs_client_certificates {
        true => strict,
        false => strict.allow_unauthenticated(),
    };
    let strict =
        strict.build().map_err(|error| format!("cannot use the CA certificates: {error}"))?;
    Ok(ClientVerifier { strict, authorities, allow_invalid: settings.allow_invalid_certificates })
}

fn member_verifier(
    settings: &TlsSettings,
    provider: &Arc<CryptoProvider>,
    authorities: Authorities,
    revocations: Vec<CertificateRevocationListDer<'static>>,
) -> Result<ServerVerifier, String> {
    let strict = WebPkiServerVerifier::builder_with_provider(roots(&authorities), provider.clone())
        .with_crls(revocations)
        .only_check_end_entity_revocation()
        .enforce_revocation_expiration()
        .build()
        .map_err(|error| format!("cannot use the CA certificates: {error}"))?;
    Ok(ServerVerifier {
        strict,
        authorities,
        allow_invalid_hostnames: settings.allow_invalid_hostnames,
        allow_invalid: settings.allow_invalid_certificates,
    })
}

fn certified(
    (certificates, key): CertifiedParts,
    settings: &TlsSettings,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, String> {
    CertifiedKey::from_der(certificates, key, provider)
        .map_err(|error| unusable(&settings.certificate.path, &error.to_string()))
}

fn server_config(
    provider: &Arc<CryptoProvider>,
    versions: &[&'static SupportedProtocolVersion],
    client_auth: Option<Arc<dyn ClientCertVerifier>>,
    presented: &Arc<ServerCertificate>,
) -> Result<Arc<ServerConfig>, String> {
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(versions)
        .map_err(|error| error.to_string())?;
    let builder = match client_auth {
        Some(verifier) => builder.with_client_cert_verifier(verifier),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(presented.clone());
    // Stateless session resumption: clients store the session tickets, and the server stores
    // nothing.
    config.ticketer = Ticketer::new().map_err(|error| error.to_string())?;
    config.send_tls13_tickets = 1;
    Ok(Arc::new(config))
}

fn client_config(
    provider: &Arc<CryptoProvider>,
    versions: &[&'static SupportedProtocolVersion],
    verifier: ServerVerifier,
    (certificates, key): CertifiedParts,
) -> Result<Arc<ClientConfig>, String> {
    let config = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(versions)
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(certificates, key)
        .map_err(|error| format!("cannot use the member certificate: {error}"))?;
    Ok(Arc::new(config))
}
