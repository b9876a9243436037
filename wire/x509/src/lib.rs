//! Reads the parts of X.509 certificates and OCSP responses that the server needs.
//!
//! Provides the subject in the form that MongoDB uses as a user name, the validity period, MongoDB's roles
//! extension, and OCSP requests for stapling. The `x509-cert` and `der` crates do the parsing. Nothing here
//! verifies a signature; the TLS library does that.

#[cfg(feature = "authority")]
pub mod authority;
mod certificate;
mod names;
mod ocsp;
#[cfg(test)]
mod tests;

pub use certificate::{CertificateRole, X509Certificate};
pub use names::{DistinguishedName, NameAttribute};
pub use ocsp::{OcspRequest, OcspResponse, OcspStatus};
