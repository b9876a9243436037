//! SCRAM errors.

/// Why a SCRAM conversation failed. For the log only: the client gets a generic authentication
/// error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    #[error("malformed SCRAM message: {0}")]
    Malformed(&'static str),
    #[error("SCRAM channel binding is not supported")]
    ChannelBinding,
    #[error("SCRAM nonce mismatch")]
    WrongNonce,
    #[error("incorrect password")]
    WrongProof,
    #[error("invalid SCRAM server signature")]
    WrongServerSignature,
    #[error("SCRAM iteration count {0} is out of range")]
    Iterations(u32),
    #[error("password is empty or contains characters prohibited by SASLprep")]
    InvalidPassword,
    #[error("password is longer than {bytes_max} bytes")]
    PasswordTooLong { bytes_max: usize },
}
