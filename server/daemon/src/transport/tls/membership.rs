//! Which certificates are those of members.
//!
//! Owns that rule, which is MongoDB's: a member is who has the same organisation, unit and domain in the subject of his
//! certificate as this server. That the certificate is his, and that an authority vouches for it, is known by then.

use quire_x509::{DistinguishedName, X509Certificate};
use rustls::pki_types::CertificateDer;

/// The attributes that all members share.
const SHARED: [&str; 3] = ["O", "OU", "DC"];

/// What the subjects of all members have in common.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClusterSubject(Vec<(String, String)>);

impl ClusterSubject {
    /// `None` where it has none of those attributes: that would be everybody.
    pub(super) fn of(subject: &DistinguishedName) -> Option<ClusterSubject> {
        let shared = subject.attributes().filter(|one| SHARED.contains(&one.name.as_str()));
        let mut shared: Vec<_> = shared.map(|one| (one.name.clone(), one.value.clone())).collect();
        shared.sort();
        (!shared.is_empty()).then_some(ClusterSubject(shared))
    }

    /// That of the first certificate of a chain.
    pub(super) fn shown_by(chain: &[CertificateDer<'_>]) -> Option<ClusterSubject> {
        ClusterSubject::of(&X509Certificate::read(chain.first()?)?.subject()?)
    }
}
