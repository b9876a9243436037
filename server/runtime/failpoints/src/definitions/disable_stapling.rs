//! The `disableStapling` fail point: the server does not fetch OCSP responses to staple to its
//! certificate.
//!
//! The drivers' test harnesses enable it at server startup.

pub const NAME: &str = "disableStapling";
