//! X.509 cluster membership: decides whether a certificate belongs to a replica set member.
//!
//! As in MongoDB, a member's subject has the same O, OU and DC attributes as this server's. The
//! certificate must already have been verified.

use quire_x509::{DistinguishedName, X509Certificate};
use rustls::pki_types::CertificateDer;

/// The subject attributes that all members must share.
const SHARED: [&str; 3] = ["O", "OU", "DC"];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClusterSubject(Vec<(String, String)>);

impl ClusterSubject {
    /// Extracts the O, OU and DC attributes of a certificate subject. Returns `None` if it has
    /// none, since an empty set would identify no one.
    pub(super) fn of(subject: &DistinguishedName) -> Option<ClusterSubject> {
        let shared = subject.attributes().filter(|one| SHARED.contains(&one.name.as_str()));
        let mut shared: Vec<_> = shared.map(|one| (one.name.clone(), one.value.clone())).collect();
        shared.sort();
        (!shared.is_empty()).then_some(ClusterSubject(shared))
    }

    pub(super) fn from_chain(chain: &[CertificateDer<'_>]) -> Option<ClusterSubject> {
        ClusterSubject::of(&X509Certificate::read(chain.first()?)?.subject()?)
    }
}
