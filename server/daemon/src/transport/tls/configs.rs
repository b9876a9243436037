//! What the files of certificates say, ready for use.
//!
//! Owns from which setting each end of a connection takes what. All files are read before anything is in
//! force, so that one that cannot be used changes nothing.

use super::membership::ClusterSubject;
use super::pem_files::{self, CertifiedParts, unusable};
use super::presented::OwnCertificate;
use super::verifying::{Authorities, ClientVerifier, MemberVerifier};
use super::{certificate_times, holds_at};
use quire_config::{ClusterAuth, TlsProtocol, TlsSettings};
use quire_request::encryption::ClientCertificate;
use quire_x509::X509Certificate;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, Ticketer};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion, version};
use std::path::Path;
use std::sync::Arc;

/// Both ends of TLS as they are in force.
pub(super) struct TlsConfigs {
    /// Towards clients, and members that connect to this one.
    pub(super) server: Arc<ServerConfig>,
    /// Towards whoever reads the status page, and has no certificate for that.
    pub(super) pages: Arc<ServerConfig>,
    /// Towards members that this one connects to.
    pub(super) client: Arc<ClientConfig>,
    pub(super) presented: Arc<OwnCertificate>,
    /// Of the servers that this one connects to, and mostly its own.
    pub(super) authorities: Authorities,
    /// `None` where clients are not asked for certificates.
    clients: Option<Arc<ClientVerifier>>,
    /// What the certificates of members have in common; `None` where they are not known by that.
    members: Option<ClusterSubject>,
}

impl TlsConfigs {
    /// Reads everything that the settings name.
    pub(super) fn read(
        settings: &TlsSettings,
        trusts_system: bool,
        cluster_auth: ClusterAuth,
    ) -> Result<TlsConfigs, String> {
        let provider = Arc::new(ring::default_provider());
        let versions = versions(&settings.protocols);
        let own = pem_files::certificate_and_key(&settings.certificate)?;
        check_holds(&own.0, &settings.certificate.path)?;
        let revocations = match &settings.revocations {
            Some(path) => pem_files::revocations(path)?,
            None => Vec::new(),
        };
        let authorities: Authorities = match &settings.authorities {
            Some(path) => pem_files::certificates(path)?.into(),
            None if trusts_system => pem_files::system_authorities()?.into(),
            None => Arc::default(),
        };
        let of_clients = match &settings.client_authorities {
            Some(path) => Some(pem_files::certificates(path)?.into()),
            None => settings.authorities.is_some().then(|| authorities.clone()),
        };
        let clients = of_clients
            .map(|authorities| client_verifier(settings, &provider, authorities, &revocations))
            .transpose()?
            .map(Arc::new);
        let member = match &settings.member_certificate {
            Some(file) => pem_files::certificate_and_key(file)?,
            None => (own.0.clone(), own.1.clone_key()),
        };
        let members = ClusterSubject::shown_by(&member.0);
        if cluster_auth.believes_certificates() && members.is_none() {
            let file = settings.member_certificate.as_ref().unwrap_or(&settings.certificate);
            let why = "its subject has neither O, OU nor DC, by which members know each other";
            return Err(unusable(&file.path, why));
        }
        let verifier = member_verifier(settings, &provider, authorities.clone(), revocations)?;
        let presented = Arc::new(OwnCertificate::new(certified(own, settings, &provider)?));
        let asks: Option<Arc<dyn ClientCertVerifier>> =
            clients.clone().map(|verifier| verifier as Arc<dyn ClientCertVerifier>);
        let end = |asks| server_config(&provider, &versions, asks, &presented);
        Ok(TlsConfigs {
            server: end(asks)?,
            pages: end(None)?,
            client: client_config(&provider, &versions, verifier, member)?,
            presented,
            authorities,
            clients,
            members: members.filter(|_| cluster_auth.believes_certificates()),
        })
    }

    /// Whether a certificate that somebody vouches for is that of a member.
    pub(super) fn is_of_member(&self, chain: &[CertificateDer<'_>]) -> bool {
        self.members.is_some() && ClusterSubject::shown_by(chain) == self.members
    }

    /// Whom the certificate of a client names, if somebody vouches for it. Those that nobody vouches for
    /// are good for a connection at most.
    pub(super) fn named_by(&self, chain: &[CertificateDer<'_>]) -> Option<ClientCertificate> {
        let (certificate, between) = chain.split_first()?;
        let clients = self.clients.as_ref()?;
        if clients.takes_any {
            clients.vouches_for(certificate, between, UnixTime::now()).ok()?;
        }
        let read = X509Certificate::read(certificate)?;
        // Whoever shortens the handshake by an earlier one is not looked at again, and its time may have passed.
        if !holds_at(read.holds, UnixTime::now()) {
            return None;
        }
        let roles = read.roles().map(|roles| {
            roles.into_iter().map(|given| (given.role, given.database)).collect::<Vec<_>>()
        });
        Some(ClientCertificate {
            subject: read.subject()?.text(),
            roles,
            is_member: self.is_of_member(chain),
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

fn check_holds(certificates: &[CertificateDer<'_>], path: &Path) -> Result<(), String> {
    match certificates.first().and_then(certificate_times) {
        Some(times) if holds_at(times, UnixTime::now()) => Ok(()),
        Some(_) => Err(unusable(path, "The provided SSL certificate is expired or not yet valid.")),
        None => Err(unusable(path, "its first certificate is none")),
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
    let strict = strict.build().map_err(|error| format!("cannot use the authorities: {error}"))?;
    Ok(ClientVerifier { strict, authorities, takes_any: settings.takes_any_certificate })
}

fn member_verifier(
    settings: &TlsSettings,
    provider: &Arc<CryptoProvider>,
    authorities: Authorities,
    revocations: Vec<CertificateRevocationListDer<'static>>,
) -> Result<MemberVerifier, String> {
    let strict = WebPkiServerVerifier::builder_with_provider(roots(&authorities), provider.clone())
        .with_crls(revocations)
        .only_check_end_entity_revocation()
        .enforce_revocation_expiration()
        .build()
        .map_err(|error| format!("cannot use the authorities: {error}"))?;
    Ok(MemberVerifier {
        strict,
        authorities,
        takes_any_host: settings.takes_any_host,
        takes_any: settings.takes_any_certificate,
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
    asks: Option<Arc<dyn ClientCertVerifier>>,
    presented: &Arc<OwnCertificate>,
) -> Result<Arc<ServerConfig>, String> {
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(versions)
        .map_err(|error| error.to_string())?;
    let builder = match asks {
        Some(verifier) => builder.with_client_cert_verifier(verifier),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(presented.clone());
    // Clients keep what makes their next handshake short; the server has nothing to remember.
    config.ticketer = Ticketer::new().map_err(|error| error.to_string())?;
    config.send_tls13_tickets = 1;
    Ok(Arc::new(config))
}

fn client_config(
    provider: &Arc<CryptoProvider>,
    versions: &[&'static SupportedProtocolVersion],
    verifier: MemberVerifier,
    (certificates, key): CertifiedParts,
) -> Result<Arc<ClientConfig>, String> {
    let config = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(versions)
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(certificates, key)
        .map_err(|error| format!("cannot use the certificate for other members: {error}"))?;
    Ok(Arc::new(config))
}
