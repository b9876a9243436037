//! The parameters of encryption.
//!
//! Owns their rows, and that who has to encrypt goes by two names, each with words of its own.

use super::Parameters;
use super::table::{Accepted, Parameter, ParameterKind, Settable, SettingRefused};
use quire_bson::Bson;
use std::collections::BTreeMap;

/// Where nobody encrypts.
const DISABLED: &str = "disabled";

const fn mode(name: &'static str, accept: fn(&Bson) -> Accepted) -> Parameter {
    let kind = ParameterKind::Other { default: || Bson::from(DISABLED), accept };
    Parameter::new(name, Settable::WhileRunning, kind)
}

/// Who has to encrypt; moves on by one step while the server runs.
pub(super) static TLS_MODE: Parameter =
    mode("tlsMode", |value| accept_mode(value, &["allowTLS", "preferTLS", "requireTLS"]));

/// The same in older words.
pub(super) static SSL_MODE: Parameter =
    mode("sslMode", |value| accept_mode(value, &["allowSSL", "preferSSL", "requireSSL"]));

/// Whether the authorities that the system trusts are trusted here.
pub(super) static SYSTEM_AUTHORITIES: Parameter =
    Parameter::new("tlsUseSystemCA", Settable::AtStart, ParameterKind::Bool(false));

/// Whether the server shows with its certificate what its authority says of it.
pub(super) static STAPLING: Parameter =
    Parameter::new("ocspEnabled", Settable::AtStart, ParameterKind::Bool(true));

/// Cipher suites of TLS 1.2 in the words of OpenSSL, as hardened configurations have them.
pub(super) static CIPHERS: Parameter = ciphers("opensslCipherConfig");

/// The same of TLS 1.3.
pub(super) static CIPHER_SUITES: Parameter = ciphers("opensslCipherSuiteConfig");

const fn ciphers(name: &'static str) -> Parameter {
    let kind = ParameterKind::Other { default: || Bson::from(""), accept: accept_ciphers };
    Parameter::new(name, Settable::AtStart, kind)
}

fn accept_ciphers(value: &Bson) -> Accepted {
    match value.as_str() {
        Some("") => Ok(value.clone()),
        _ => Err(SettingRefused::new(format!(
            "Cipher suites cannot be chosen, as {value} does: those of TLS 1.2 and 1.3 that are held \
             to be safe are offered, and no others"
        ))),
    }
}

fn accept_mode(value: &Bson, words: &[&str]) -> Accepted {
    let known = |word: &&str| words.contains(word) || *word == DISABLED;
    match value.as_str().filter(known) {
        Some(word) => Ok(Bson::from(word)),
        None => Err(SettingRefused::new(format!(
            "Invalid value for a mode of encryption: {value} is not one of {}",
            words.join(", ")
        ))),
    }
}

/// The mode that a parameter gives; `None` for one that is about something else.
pub fn tls_mode(name: &str, value: &Bson) -> Option<String> {
    let word = value.as_str()?;
    if name == TLS_MODE.name {
        Some(word.to_owned())
    } else if name == SSL_MODE.name {
        Some(word.replace("SSL", "TLS"))
    } else {
        None
    }
}

/// Writes a change of one name through to the other.
pub(super) fn keep_in_step(values: &mut BTreeMap<String, Bson>, name: &str, value: &Bson) {
    let Some(mode) = tls_mode(name, value) else { return };
    values.insert(SSL_MODE.name.to_owned(), Bson::from(mode.replace("TLS", "SSL")));
    values.insert(TLS_MODE.name.to_owned(), Bson::from(mode));
}

impl Parameters {
    /// Shows the mode with which the server has started.
    pub fn begin_with_tls(&self, mode: &str) {
        self.set(TLS_MODE.name, Bson::from(mode));
    }

    pub fn trusts_system_authorities(&self) -> bool {
        self.flag(&SYSTEM_AUTHORITIES)
    }

    pub fn staples(&self) -> bool {
        self.flag(&STAPLING)
    }
}
