//! A string type for secrets.

use std::fmt;

use zeroize::Zeroizing;

/// A string that is zeroised on drop and redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretText(Zeroizing<String>);

impl SecretText {
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(Zeroizing::new(text))
    }

    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<password>")
    }
}

/// Returns a command line argument for an error message, or a placeholder if the argument looks
/// like a URI or `user:password@host`, and so may contain credentials.
pub(crate) fn redact_uri(argument: &str) -> &str {
    if argument.contains("://") || argument.contains('@') { "<redacted>" } else { argument }
}
