//! OCSP requests and responses (RFC 6960), for OCSP stapling.
//!
//! The server reads only the status and the expiry time. The response is forwarded unchanged to
//! clients, which verify its signature.

use crate::certificate::{X509Certificate, millis};
use der::asn1::{Any, AnyRef, GeneralizedTime, ObjectIdentifier, OctetString};
use der::oid::db::rfc5912::ID_SHA_1;
use der::{Decode, Encode, Enumerated, Sequence, Tag, TagNumber, Tagged};
use sha1::{Digest, Sha1};
use x509_cert::certificate::Raw;
use x509_cert::serial_number::SerialNumber;
use x509_cert::spki::AlgorithmIdentifierOwned;

// The structures of RFC 6960, section 4. They are declared here because the `x509-ocsp` crate (0.2) needs
// older versions of `der` and `x509-cert`.

#[derive(Sequence)]
struct CertId {
    hash_algorithm: AlgorithmIdentifierOwned,
    issuer_name_hash: OctetString,
    issuer_key_hash: OctetString,
    serial_number: SerialNumber<Raw>,
}

/// OCSP error statuses are omitted: such responses have no body and fail to decode anyway.
#[derive(Clone, Copy, Enumerated)]
#[repr(u8)]
enum ResponseStatus {
    Successful = 0,
}

#[derive(Sequence)]
struct Response {
    status: ResponseStatus,
    #[asn1(context_specific = "0")]
    body: ResponseBytes,
}

#[derive(Sequence)]
struct ResponseBytes {
    response_type: ObjectIdentifier,
    /// A `BasicOCSPResponse`: the `ResponseData`, followed by its signature.
    response: OctetString,
}

#[derive(Sequence)]
struct ResponseData {
    #[asn1(context_specific = "0", optional = "true")]
    version: Option<u8>,
    responder_id: Any,
    produced_at: GeneralizedTime,
    responses: Vec<SingleResponse>,
    #[asn1(context_specific = "1", optional = "true")]
    extensions: Option<Any>,
}

#[derive(Sequence)]
struct SingleResponse {
    cert_id: CertId,
    cert_status: Any,
    this_update: GeneralizedTime,
    #[asn1(context_specific = "0", optional = "true")]
    next_update: Option<GeneralizedTime>,
    #[asn1(context_specific = "1", optional = "true")]
    extensions: Option<Any>,
}

/// An OCSP request for one certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OcspRequest {
    /// The DER-encoded request.
    pub bytes: Vec<u8>,
    serial: SerialNumber<Raw>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OcspStatus {
    Good,
    Revoked,
    Unknown,
}

/// The part of an OCSP response that concerns the requested certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OcspResponse {
    pub status: OcspStatus,
    /// The `nextUpdate` time, if present, in milliseconds since the Unix epoch.
    pub next_update: Option<i64>,
}

impl OcspRequest {
    /// Builds the OCSP request for `certificate`, which was issued by `authority`. Returns `None`
    /// if encoding fails.
    pub fn new(certificate: &X509Certificate, authority: &X509Certificate) -> Option<OcspRequest> {
        // SHA-1 only identifies the issuer here, and every responder supports it (RFC 5019).
        let hash = |bytes: &[u8]| OctetString::new(Sha1::digest(bytes).as_slice()).ok();
        let key = &authority.fields().subject_public_key_info().subject_public_key;
        let serial = certificate.fields().serial_number().clone();
        let id = CertId {
            hash_algorithm: AlgorithmIdentifierOwned {
                oid: ID_SHA_1,
                parameters: Some(Any::null()),
            },
            issuer_name_hash: hash(&certificate.fields().issuer().to_der().ok()?)?,
            issuer_key_hash: hash(key.raw_bytes())?,
            serial_number: serial.clone(),
        };
        // The certificate id is wrapped in four ASN.1 sequences of one element each: OCSPRequest,
        // TBSRequest, requestList and Request.
        Some(OcspRequest { bytes: [[[[id]]]].to_der().ok()?, serial })
    }

    /// Parses the OCSP response to this request. Returns `None` unless it is successful and covers
    /// the requested certificate.
    pub fn parse_response(&self, bytes: &[u8]) -> Option<OcspResponse> {
        let body = Response::from_der(bytes).ok()?.body;
        let signed = Vec::<AnyRef<'_>>::from_der(body.response.as_bytes()).ok()?;
        let data: ResponseData = signed.first()?.decode_as().ok()?;
        let single = data.responses.iter().find(|it| it.cert_id.serial_number == self.serial)?;
        let status = match single.cert_status.tag() {
            Tag::ContextSpecific { constructed: false, number: TagNumber(0) } => OcspStatus::Good,
            Tag::ContextSpecific { constructed: true, number: TagNumber(1) } => OcspStatus::Revoked,
            _ => OcspStatus::Unknown,
        };
        let next_update = single.next_update.and_then(|time| millis(time.to_unix_duration()));
        Some(OcspResponse { status, next_update })
    }
}
