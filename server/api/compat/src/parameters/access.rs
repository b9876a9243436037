//! Server parameters for authentication and authorisation, and their conversion to the settings of
//! `quire-security`.

use super::Parameters;
use super::table::{Accepted, InvalidParameterValue, Parameter, ParameterKind, Settable};
use quire_bson::{Bson, DocBuf, RawValue, doc};
use quire_errors::{CommandError, Result};
use quire_privileges::IdentityProviders;
use quire_sasl::{OIDC, ScramMechanism, X509};
use std::time::Duration;

/// Bounds on the SCRAM iteration count. The minimum is MongoDB's; higher counts would make logins
/// too slow.
const ITERATIONS_MIN: i32 = 5_000;
const ITERATIONS_MAX: i32 = 10_000_000;

/// The auth schema version, which `mongorestore` checks.
const SCHEMA: i32 = 5;

pub(super) static SCHEMA_VERSION: Parameter = Parameter::new(
    "authSchemaVersion",
    Settable::Never,
    ParameterKind::Int { default: SCHEMA, min: SCHEMA, max: SCHEMA },
);

pub(super) static MECHANISMS: Parameter = Parameter::new(
    "authenticationMechanisms",
    Settable::AtStart,
    ParameterKind::Other { default: all_mechanisms, accept: accept_mechanisms },
);

pub(super) static IDENTITY_PROVIDERS: Parameter = Parameter::new(
    "oidcIdentityProviders",
    Settable::AtStart,
    ParameterKind::Other { default: || Bson::Array(Vec::new()), accept: accept_providers },
);

/// Minimum seconds between key set (JWKS) refreshes that unauthenticated clients can trigger.
pub(super) static JWKS_QUIESCE_PERIOD: Parameter = Parameter::new(
    "JWKSMinimumQuiescePeriodSecs",
    Settable::Anytime,
    ParameterKind::Int { default: 60, min: 0, max: i32::MAX },
);

/// The localhost exception: whether the first user can be created from the server's machine.
pub(super) static LOCALHOST: Parameter =
    Parameter::new("enableLocalhostAuthBypass", Settable::AtStart, ParameterKind::Bool(true));

pub(super) static ITERATIONS_SHA1: Parameter = Parameter::new(
    "scramIterationCount",
    Settable::Anytime,
    ParameterKind::Int { default: 10_000, min: ITERATIONS_MIN, max: ITERATIONS_MAX },
);

pub(super) static ITERATIONS_SHA256: Parameter = Parameter::new(
    "scramSHA256IterationCount",
    Settable::Anytime,
    ParameterKind::Int { default: 15_000, min: ITERATIONS_MIN, max: ITERATIONS_MAX },
);

/// Returns the authentication mechanisms that work without further configuration, in MongoDB's
/// order.
fn default_mechanisms() -> impl Iterator<Item = &'static str> {
    [X509].into_iter().chain(ScramMechanism::ALL.map(ScramMechanism::name))
}

fn all_mechanisms() -> Bson {
    Bson::Array(default_mechanisms().map(Bson::from).collect())
}

fn read_providers(value: &Bson) -> Result<IdentityProviders> {
    let holder = DocBuf::from(&doc! { "providers": value.clone() });
    match holder.as_raw().get("providers") {
        Some(RawValue::Array(list)) => IdentityProviders::read(list),
        _ => {
            Err(CommandError::type_mismatch("oidcIdentityProviders must be an array of documents"))
        }
    }
}

fn accept_providers(value: &Bson) -> Accepted {
    let read = read_providers(value);
    read.map(|_| value.clone()).map_err(|error| InvalidParameterValue::new(error.message()))
}

fn accept_mechanisms(value: &Bson) -> Accepted {
    let names: Option<Vec<&str>> = match value {
        Bson::String(list) => Some(list.split(',').map(str::trim).collect()),
        Bson::Array(list) => list.iter().map(Bson::as_str).collect(),
        _ => None,
    };
    let names = names.filter(|names| !names.is_empty());
    let names = names.ok_or_else(|| {
        InvalidParameterValue::new(format!(
            "authenticationMechanisms must list at least one mechanism, got {value}"
        ))
    })?;
    let known: Vec<&str> = default_mechanisms().chain([OIDC]).collect();
    if let Some(unknown) = names.iter().find(|name| !known.contains(name)) {
        let known = known.join(", ");
        return Err(InvalidParameterValue::new(format!(
            "Unknown authentication mechanism: {unknown}; supported mechanisms are {known}"
        )));
    }
    Ok(Bson::Array(names.into_iter().map(Bson::from).collect()))
}

impl Parameters {
    pub fn offers_mechanism(&self, name: &str) -> bool {
        let offered = self.get(MECHANISMS.name);
        let offered = offered.as_ref().and_then(Bson::as_array);
        offered.is_some_and(|offered| offered.iter().any(|one| one.as_str() == Some(name)))
    }

    pub fn identity_providers(&self) -> IdentityProviders {
        let value = self.get(IDENTITY_PROVIDERS.name).unwrap_or(Bson::Array(Vec::new()));
        // Parsing cannot fail here: `oidcIdentityProviders` was validated when it was set.
        read_providers(&value).unwrap_or_default()
    }

    pub fn jwks_quiesce_period(&self) -> Duration {
        Duration::from_secs(self.count(&JWKS_QUIESCE_PERIOD))
    }

    /// Checks that OIDC and its identity providers are configured together, and that issuers use
    /// HTTPS.
    pub(super) fn check_identity_providers(&self) -> Result<()> {
        let known = self.identity_providers();
        if self.offers_mechanism(OIDC) == known.providers.is_empty() {
            return Err(CommandError::bad_value(
                "MONGODB-OIDC in authenticationMechanisms and oidcIdentityProviders must be \
                 configured together",
            ));
        }
        let open = known.providers.iter().find(|provider| !provider.is_encrypted());
        match open.filter(|_| !self.test_commands_enabled()) {
            None => Ok(()),
            Some(open) => Err(CommandError::bad_value(format!(
                "OIDC issuer '{}' must be an https:// URL unless enableTestCommands is set",
                open.issuer
            ))),
        }
    }

    pub fn allows_localhost_exception(&self) -> bool {
        self.flag(&LOCALHOST)
    }

    /// Returns the SCRAM iteration count for new passwords.
    pub fn scram_iterations(&self, mechanism: ScramMechanism) -> u32 {
        let parameter = match mechanism {
            ScramMechanism::Sha1 => &ITERATIONS_SHA1,
            ScramMechanism::Sha256 => &ITERATIONS_SHA256,
        };
        u32::try_from(self.count(parameter)).unwrap_or(u32::MAX)
    }
}
