//! The fields and extensions of an X.509 certificate.

use crate::names::{DistinguishedName, text_of};
use der::asn1::{AnyRef, ObjectIdentifier};
use der::oid::AssociatedOid;
use der::oid::db::rfc5280::ID_AD_OCSP;
use der::{Decode, Tag, Tagged};
use std::time::Duration;
use x509_cert::certificate::{CertificateInner, Raw, TbsCertificateInner};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{AuthorityInfoAccessSyntax, SubjectAltName};

/// MongoDB's roles extension: `SET OF SEQUENCE { role UTF8String, database UTF8String }`.
const ROLES: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.4.1.34601.2.1.1");

/// A parsed certificate whose signature has not been verified.
#[derive(Clone, Debug)]
pub struct X509Certificate {
    parsed: CertificateInner<Raw>,
    /// The validity period: `notBefore` and `notAfter` in milliseconds since 1970.
    pub validity: (i64, i64),
}

/// A role that the certificate authority has granted to the subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateRole {
    pub role: String,
    pub database: String,
}

impl X509Certificate {
    /// Parses a DER-encoded certificate. Returns `None` if it is malformed.
    pub fn read(bytes: &[u8]) -> Option<X509Certificate> {
        let parsed = CertificateInner::<Raw>::from_der(bytes).ok()?;
        let validity = parsed.tbs_certificate().validity();
        let not_before = millis(validity.not_before.to_unix_duration())?;
        let not_after = millis(validity.not_after.to_unix_duration())?;
        Some(X509Certificate { parsed, validity: (not_before, not_after) })
    }

    pub(crate) fn fields(&self) -> &TbsCertificateInner<Raw> {
        self.parsed.tbs_certificate()
    }

    /// Returns the certificate's subject name, or `None` if one of its attributes is not a string.
    pub fn subject(&self) -> Option<DistinguishedName> {
        DistinguishedName::read(self.fields().subject())
    }

    /// Whether the issuer of this certificate is the subject of `authority`. Only the names are compared.
    pub fn may_be_signed_by(&self, authority: &X509Certificate) -> bool {
        self.fields().issuer() == authority.fields().subject()
    }

    fn extension(&self, id: ObjectIdentifier) -> Option<&[u8]> {
        let found = self.fields().extensions()?.iter().find(|extension| extension.extn_id == id)?;
        Some(found.extn_value.as_bytes())
    }

    /// Whether the certificate has subject alternative names, in which case its common name is not
    /// used as a host name.
    pub fn has_alternative_names(&self) -> bool {
        self.extension(SubjectAltName::OID).is_some()
    }

    /// Returns the roles in the certificate's MongoDB roles extension, or `None` if the extension
    /// is absent or malformed.
    pub fn roles(&self) -> Option<Vec<CertificateRole>> {
        let set =
            AnyRef::from_der(self.extension(ROLES)?).ok().filter(|it| it.tag() == Tag::Set)?;
        // Decode the ASN.1 set of roles as a sequence, because decoding it as a set would reorder
        // the roles.
        let roles = AnyRef::new(Tag::Sequence, set.value()).ok()?;
        let roles: Vec<Vec<AnyRef<'_>>> = roles.decode_as().ok()?;
        let role = |fields: &Vec<AnyRef<'_>>| {
            let [role, database] = fields.first_chunk()?;
            Some(CertificateRole { role: text_of(*role)?, database: text_of(*database)? })
        };
        roles.iter().map(role).collect()
    }

    /// The URL of the first OCSP responder in the authority information access extension.
    pub fn ocsp_responder(&self) -> Option<String> {
        let extension = self.extension(AuthorityInfoAccessSyntax::OID)?;
        let methods = AuthorityInfoAccessSyntax::from_der(extension).ok()?.0;
        let mut responders = methods.iter().filter(|access| access.access_method == ID_AD_OCSP);
        responders.find_map(|access| match &access.access_location {
            GeneralName::UniformResourceIdentifier(url) => Some(url.to_string()),
            _ => None,
        })
    }
}

pub(crate) fn millis(since_epoch: Duration) -> Option<i64> {
    i64::try_from(since_epoch.as_millis()).ok()
}
