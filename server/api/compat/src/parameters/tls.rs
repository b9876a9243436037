//! Server parameters for TLS. `tlsMode` and the legacy `sslMode` are kept in sync.

use super::Parameters;
use super::table::{Accepted, InvalidParameterValue, Parameter, ParameterKind, Settable};
use quire_bson::Bson;
use std::collections::BTreeMap;

const DISABLED: &str = "disabled";

const fn mode(name: &'static str, accept: fn(&Bson) -> Accepted) -> Parameter {
    let kind = ParameterKind::Other { default: || Bson::from(DISABLED), accept };
    Parameter::new(name, Settable::WhileRunning, kind)
}

/// The TLS mode, which can be advanced one step at a time at runtime.
pub(super) static TLS_MODE: Parameter =
    mode("tlsMode", |value| accept_mode(value, &["allowTLS", "preferTLS", "requireTLS"]));

/// Legacy alias of `tlsMode`, with `SSL` in the mode names.
pub(super) static SSL_MODE: Parameter =
    mode("sslMode", |value| accept_mode(value, &["allowSSL", "preferSSL", "requireSSL"]));

pub(super) static USE_SYSTEM_CA: Parameter =
    Parameter::new("tlsUseSystemCA", Settable::AtStart, ParameterKind::Bool(false));

pub(super) static STAPLING: Parameter =
    Parameter::new("ocspEnabled", Settable::AtStart, ParameterKind::Bool(true));

/// OpenSSL cipher list for TLS 1.2. Only the empty default is accepted.
pub(super) static CIPHERS: Parameter = ciphers("opensslCipherConfig");

/// OpenSSL cipher suites for TLS 1.3. Only the empty default is accepted.
pub(super) static CIPHER_SUITES: Parameter = ciphers("opensslCipherSuiteConfig");

const fn ciphers(name: &'static str) -> Parameter {
    let kind = ParameterKind::Other { default: || Bson::from(""), accept: accept_ciphers };
    Parameter::new(name, Settable::AtStart, kind)
}

fn accept_ciphers(value: &Bson) -> Accepted {
    match value.as_str() {
        Some("") => Ok(value.clone()),
        _ => Err(InvalidParameterValue::new(format!(
            "Cannot set cipher suites to {value}: they are not configurable, and only secure TLS \
             1.2 and 1.3 suites are offered"
        ))),
    }
}

fn accept_mode(value: &Bson, modes: &[&str]) -> Accepted {
    let known = |word: &&str| modes.contains(word) || *word == DISABLED;
    match value.as_str().filter(known) {
        Some(word) => Ok(Bson::from(word)),
        None => Err(InvalidParameterValue::new(format!(
            "Invalid TLS mode: {value} is not one of {}",
            modes.join(", ")
        ))),
    }
}

/// Returns the TLS mode that a parameter value sets, or `None` for other parameters.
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

/// Keeps `tlsMode` and `sslMode` in sync.
pub(super) fn sync_aliases(values: &mut BTreeMap<String, Bson>, name: &str, value: &Bson) {
    let Some(mode) = tls_mode(name, value) else { return };
    values.insert(SSL_MODE.name.to_owned(), Bson::from(mode.replace("TLS", "SSL")));
    values.insert(TLS_MODE.name.to_owned(), Bson::from(mode));
}

impl Parameters {
    pub fn set_initial_tls_mode(&self, mode: &str) {
        self.set(TLS_MODE.name, Bson::from(mode));
    }

    pub fn uses_system_ca(&self) -> bool {
        self.flag(&USE_SYSTEM_CA)
    }

    pub fn ocsp_enabled(&self) -> bool {
        self.flag(&STAPLING)
    }
}
