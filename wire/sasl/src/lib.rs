//! Authentication protocols without I/O: SCRAM (RFC 5802, RFC 7677) and JWT validation for OpenID
//! Connect.
//!
//! Each step of a SCRAM conversation is a type that the next step consumes, so no step can be
//! skipped or repeated. The caller supplies users, time and randomness. Secrets are zeroised on
//! drop and do not implement `Debug`.

mod attributes;
mod credentials;
mod error;
mod mechanism;
#[cfg(feature = "provider")]
pub mod provider;
mod scram_client;
mod scram_server;
#[cfg(test)]
mod tests;
mod token;

pub use credentials::ScramCredentials;
pub use error::ScramError;
pub use mechanism::ScramMechanism;
pub use scram_client::{ScramClientFinal, ScramClientFirst};
pub use scram_server::{ScramServerChallenge, ScramServerStart};
pub use stringprep::saslprep;
pub use token::{TokenClaims, TokenError, TokenKeys, TokenOrigin, TokenRules};
pub use zeroize::{Zeroize, Zeroizing};

pub const X509: &str = "MONGODB-X509";

pub const OIDC: &str = "MONGODB-OIDC";

pub type SecretBytes = Zeroizing<Vec<u8>>;
