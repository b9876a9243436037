//! The table of supported server parameters: names, defaults, bounds and when they can be set.
//!
//! To add one, define a static, list it in [`ALL`] and add a typed getter to [`super::Parameters`].

use super::{access, ingress, tls, verbosity};
use crate::emulated_version::{Behaviour, EmulatedVersion};
use quire_bson::{Bson, Document, doc};
use quire_errors::CommandError;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settable {
    Never,
    AtStart,
    WhileRunning,
    Anytime,
}

impl Settable {
    pub fn at_start(self) -> bool {
        matches!(self, Settable::AtStart | Settable::Anytime)
    }

    pub fn at_run_time(self) -> bool {
        matches!(self, Settable::WhileRunning | Settable::Anytime)
    }
}

#[derive(Debug)]
pub struct InvalidParameterValue(String);

impl InvalidParameterValue {
    pub(super) fn new(why: impl Into<String>) -> InvalidParameterValue {
        InvalidParameterValue(why.into())
    }

    pub(super) fn into_error(self) -> CommandError {
        CommandError::bad_value(self.0)
    }
}

pub(super) type Accepted = Result<Bson, InvalidParameterValue>;

/// The type, default and bounds of a parameter.
pub(super) enum ParameterKind {
    Bool(bool),
    Int { default: i32, min: i32, max: i32 },
    Long { default: i64, min: i64, max: i64 },
    Double { default: f64, min: f64, max: f64 },
    Text { default: &'static str, bytes_max: usize },
    Other { default: fn() -> Bson, accept: fn(&Bson) -> Accepted },
}

pub(super) struct Parameter {
    pub(super) name: &'static str,
    pub(super) settable: Settable,
    kind: ParameterKind,
    /// If set, the parameter exists only when the emulated MongoDB version has this feature.
    known: Option<Behaviour>,
    /// A warning to log when the parameter is set.
    pub(super) warning: Option<&'static str>,
}

impl Parameter {
    pub(super) const fn new(
        name: &'static str,
        settable: Settable,
        kind: ParameterKind,
    ) -> Parameter {
        Parameter { name, settable, kind, known: None, warning: None }
    }

    /// Makes the parameter exist only when the emulated MongoDB version has the given feature.
    pub(super) const fn with(self, behaviour: Behaviour) -> Parameter {
        Parameter { known: Some(behaviour), ..self }
    }

    fn exists_in(&self, version: EmulatedVersion) -> bool {
        self.known.is_none_or(|behaviour| version.has(behaviour))
    }

    pub(super) fn default_value(&self) -> Bson {
        match self.kind {
            ParameterKind::Bool(default) => Bson::Boolean(default),
            ParameterKind::Int { default, .. } => Bson::Int32(default),
            ParameterKind::Long { default, .. } => Bson::Int64(default),
            ParameterKind::Double { default, .. } => Bson::Double(default),
            ParameterKind::Text { default, .. } => Bson::from(default),
            ParameterKind::Other { default, .. } => default(),
        }
    }

    /// Validates a value and converts it to the parameter's type.
    pub(super) fn accept(&self, value: &Bson) -> Accepted {
        match self.kind {
            ParameterKind::Bool(_) => self.accept_bool(value),
            ParameterKind::Int { min, max, .. } => {
                let whole = self.accept_integer(value, i64::from(min), i64::from(max))?;
                i32::try_from(whole).map(Bson::Int32).map_err(|_| self.no_number(value))
            }
            ParameterKind::Long { min, max, .. } => {
                self.accept_integer(value, min, max).map(Bson::Int64)
            }
            ParameterKind::Double { min, max, .. } => self.accept_double(value, min, max),
            ParameterKind::Text { bytes_max, .. } => self.accept_text(value, bytes_max),
            ParameterKind::Other { accept, .. } => accept(value),
        }
    }

    fn accept_bool(&self, value: &Bson) -> Accepted {
        let flag = match value {
            Bson::Boolean(flag) => Some(*flag),
            Bson::String(text) => text.parse().ok(),
            number => to_integer(number).map(|n| n != 0),
        };
        flag.map(Bson::Boolean).ok_or_else(|| {
            let name = self.name;
            InvalidParameterValue::new(format!(
                "Invalid value for parameter {name}: {value} is not a boolean"
            ))
        })
    }

    fn accept_integer(
        &self,
        value: &Bson,
        min: i64,
        max: i64,
    ) -> Result<i64, InvalidParameterValue> {
        let whole = match value {
            Bson::Boolean(flag) => Some(i64::from(*flag)),
            number => to_integer(number),
        };
        let whole = whole.ok_or_else(|| self.no_number(value))?;
        check_bounds(self.name, whole, min, max)?;
        Ok(whole)
    }

    fn accept_double(&self, value: &Bson, min: f64, max: f64) -> Accepted {
        let number = match value {
            Bson::Double(x) if !x.is_nan() => Some(*x),
            other => to_integer(other).map(|whole| whole as f64),
        };
        let number = number.ok_or_else(|| self.no_number(value))?;
        check_bounds(self.name, number, min, max)?;
        Ok(Bson::Double(number))
    }

    fn accept_text(&self, value: &Bson, bytes_max: usize) -> Accepted {
        let name = self.name;
        match value {
            Bson::String(text) if text.len() <= bytes_max => Ok(value.clone()),
            Bson::String(_) => Err(InvalidParameterValue::new(format!(
                "Value for parameter {name} must be no more than {bytes_max} bytes"
            ))),
            _ => Err(InvalidParameterValue::new(format!(
                "Invalid value for parameter {name}: {value} is not a string"
            ))),
        }
    }

    fn no_number(&self, value: &Bson) -> InvalidParameterValue {
        let name = self.name;
        InvalidParameterValue::new(format!(
            "Invalid value for parameter {name}: {value} is not a number"
        ))
    }
}

fn check_bounds<T: PartialOrd + fmt::Display>(
    name: &str,
    value: T,
    min: T,
    max: T,
) -> Result<(), InvalidParameterValue> {
    let (comparison, bound) = match () {
        () if value < min => ("greater", min),
        () if value > max => ("less", max),
        () => return Ok(()),
    };
    Err(InvalidParameterValue::new(format!(
        "Invalid value for parameter {name}: {value} is not {comparison} than or equal to {bound}"
    )))
}

/// Converts a finite BSON number to an integer, truncating any fraction.
pub(super) fn to_integer(value: &Bson) -> Option<i64> {
    match value {
        Bson::Int32(n) => Some(i64::from(*n)),
        Bson::Int64(n) => Some(*n),
        Bson::Double(x) if x.is_finite() => Some(*x as i64),
        _ => None,
    }
}

const INT_MAX: i32 = i32::MAX;

/// Enables Stable API version 2, which driver tests use to exercise deprecated and removed
/// commands.
pub(super) static ACCEPT_API_VERSION_2: Parameter =
    Parameter::new("acceptApiVersion2", Settable::AtStart, ParameterKind::Bool(false))
        .with(Behaviour::StableApi);

pub(super) static DISK_USE_BY_DEFAULT: Parameter =
    Parameter::new("allowDiskUseByDefault", Settable::Anytime, ParameterKind::Bool(true))
        .with(Behaviour::DiskUseByDefault);

/// Whether successful authorisation checks are audited as well as failed ones.
pub(super) static AUDIT_SUCCESSES: Parameter =
    Parameter::new("auditAuthorizationSuccess", Settable::Anytime, ParameterKind::Bool(false));

pub(super) static AUTOMATION_DESCRIPTOR: Parameter = Parameter::new(
    "automationServiceDescriptor",
    Settable::Anytime,
    ParameterKind::Text { default: "", bytes_max: 64 },
);

pub(super) static CURSOR_MONITOR_FREQUENCY: Parameter = Parameter::new(
    "clientCursorMonitorFrequencySecs",
    Settable::Anytime,
    ParameterKind::Int { default: 4, min: 1, max: INT_MAX },
);

pub(super) static CURSOR_TIMEOUT: Parameter = Parameter::new(
    "cursorTimeoutMillis",
    Settable::Anytime,
    ParameterKind::Long { default: 600_000, min: 1, max: i64::MAX },
);

pub(super) static SESSION_CURSORS_TIME_OUT: Parameter = Parameter::new(
    "enableTimeoutOfInactiveSessionCursors",
    Settable::Anytime,
    ParameterKind::Bool(false),
);

pub(super) static ENABLE_TEST_COMMANDS: Parameter =
    Parameter::new("enableTestCommands", Settable::AtStart, ParameterKind::Bool(false));

pub(super) fn feature_version(version: EmulatedVersion) -> Bson {
    Bson::from(doc! { "version": version.feature_compatibility_version() })
}

pub(super) static FEATURE_VERSION: Parameter = Parameter::new(
    "featureCompatibilityVersion",
    Settable::Never,
    ParameterKind::Other {
        default: || feature_version(EmulatedVersion::default()),
        accept: |value| Ok(value.clone()),
    },
);

/// Whether client data is redacted from the log.
pub(super) static REDACT_CLIENT_DATA: Parameter =
    Parameter::new("redactClientLogData", Settable::Anytime, ParameterKind::Bool(false));

/// Whether new files use the system's umask instead of `processUmask`.
pub(super) static HONOR_UMASK: Parameter =
    Parameter::new("honorSystemUmask", Settable::AtStart, ParameterKind::Bool(false));

/// The umask for new files, unless `honorSystemUmask` is set.
pub(super) static PROCESS_UMASK: Parameter = Parameter::new(
    "processUmask",
    Settable::AtStart,
    ParameterKind::Other { default: || Bson::Int32(UMASK_BITS), accept: accept_umask },
);

/// The group and other permission bits, which are the only bits that `processUmask` may mask.
const UMASK_BITS: i32 = 0o077;

/// Queries recorded per second for `$queryStats`; -1 means all. MongoDB's default is 0.
pub(super) static QUERIES_RECORDED: Parameter = Parameter::new(
    "internalQueryStatsRateLimit",
    Settable::Anytime,
    ParameterKind::Int { default: 100, min: -1, max: INT_MAX },
);

pub(super) static SESSION_TIMEOUT_MINUTES: Parameter = Parameter::new(
    "localLogicalSessionTimeoutMinutes",
    Settable::AtStart,
    ParameterKind::Int { default: 30, min: 1, max: INT_MAX },
);

static LOG_COMPONENTS: Parameter = Parameter::new(
    verbosity::COMPONENTS,
    Settable::Anytime,
    ParameterKind::Other { default: verbosity::defaults, accept: verbosity::accept },
);

pub(super) static LOG_LEVEL: Parameter = Parameter::new(
    verbosity::LEVEL,
    Settable::Anytime,
    ParameterKind::Int { default: 0, min: 0, max: verbosity::LEVEL_MAX },
);

pub(super) static SESSION_REFRESH: Parameter = Parameter::new(
    "logicalSessionRefreshMillis",
    Settable::AtStart,
    ParameterKind::Int { default: 300_000, min: 1, max: INT_MAX },
);

/// `maxBSONDepth` accepts only its default, because the nesting limit of BSON validation is a
/// compile-time constant.
static DEPTH_MAX: Parameter = Parameter::new(
    "maxBSONDepth",
    Settable::AtStart,
    ParameterKind::Int { default: 200, min: 200, max: 200 },
);

pub(super) static LOG_SIZE_MAX: Parameter = Parameter::new(
    "maxLogSizeKB",
    Settable::Anytime,
    ParameterKind::Int { default: 10, min: 0, max: INT_MAX },
);

/// Seconds of history retained for snapshot reads.
pub(super) static SNAPSHOT_WINDOW: Parameter = Parameter::new(
    "minSnapshotHistoryWindowInSeconds",
    Settable::Anytime,
    ParameterKind::Int { default: 300, min: 0, max: INT_MAX },
)
.with(Behaviour::SnapshotReads);

/// Time limit for one JavaScript function call.
pub(super) static SCRIPT_TIMEOUT: Parameter = Parameter::new(
    "internalQueryJavaScriptFnTimeoutMillis",
    Settable::Anytime,
    ParameterKind::Int { default: 60_000, min: 1, max: INT_MAX },
);

pub(super) static SESSIONS_MAX: Parameter = Parameter::new(
    "maxSessions",
    Settable::AtStart,
    ParameterKind::Int { default: 1_000_000, min: 1, max: INT_MAX },
);

/// Mirrored reads, which MongoDB uses to warm the caches of electable members. Accepted without
/// effect.
static MIRROR_READS: Parameter = Parameter {
    warning: Some("mirrorReads has no effect: this server does not mirror reads to other members"),
    ..Parameter::new(
        "mirrorReads",
        Settable::Anytime,
        ParameterKind::Other {
            default: || Bson::from(doc! { "samplingRate": 0.0 }),
            accept: accept_mirroring,
        },
    )
};

/// `notablescan` accepts only `false`: collection scans are always allowed.
static NO_TABLE_SCAN: Parameter = Parameter::new(
    "notablescan",
    Settable::Anytime,
    ParameterKind::Other { default: || Bson::Boolean(false), accept: accept_table_scans },
);

pub(super) static NOOP_INTERVAL: Parameter = Parameter::new(
    "periodicNoopIntervalSecs",
    Settable::AtStart,
    ParameterKind::Int { default: 10, min: 1, max: INT_MAX },
);

pub(super) static QUIET: Parameter =
    Parameter::new("quiet", Settable::Anytime, ParameterKind::Bool(false));

/// For tests: retain this many Raft log entries, regardless of the oplog size, so that a lagging
/// member needs a snapshot. 0 disables the override.
pub(super) static RETAINED_ENTRIES: Parameter = Parameter::new(
    "quireLogRetainEntries",
    Settable::AtStart,
    ParameterKind::Long { default: 0, min: 0, max: i64::MAX },
);

/// If false, search commands and stages fail as on a MongoDB without a search process.
pub(super) static SEARCH_ENABLED: Parameter =
    Parameter::new("quireSearchEnabled", Settable::Anytime, ParameterKind::Bool(true));

/// Whether clients must declare a Stable API version.
pub(super) static REQUIRE_API_VERSION: Parameter =
    Parameter::new("requireApiVersion", Settable::Anytime, ParameterKind::Bool(false))
        .with(Behaviour::StableApi);

/// How many wrong credentials the whole server verifies per second. Further logins wait.
pub(super) static FAILED_LOGIN_RATE: Parameter = Parameter::new(
    "quireFailedLoginsPerSec",
    Settable::AtStart,
    ParameterKind::Int { default: 10, min: 2, max: INT_MAX },
);

/// How much CPU time work may use without yielding before it is reported as a stall.
pub(super) static CPU_STALL_THRESHOLD: Parameter = Parameter::new(
    "quireCpuStallMillis",
    Settable::Anytime,
    ParameterKind::Int { default: 1000, min: 20, max: INT_MAX },
);

pub(super) static SIGNAL_SHUTDOWN_TIMEOUT: Parameter = Parameter::new(
    "shutdownTimeoutMillisForSignaledShutdown",
    Settable::Anytime,
    ParameterKind::Int { default: 15_000, min: 0, max: INT_MAX },
);

pub(super) static TRANSACTION_LIFETIME: Parameter = Parameter::new(
    "transactionLifetimeLimitSeconds",
    Settable::Anytime,
    ParameterKind::Int { default: 60, min: 1, max: INT_MAX },
);

/// How long a transaction's first write to a collection waits for a concurrent catalog change; -1
/// means indefinitely.
pub(super) static TRANSACTION_LOCK_TIMEOUT: Parameter = Parameter::new(
    "maxTransactionLockRequestTimeoutMillis",
    Settable::Anytime,
    ParameterKind::Int { default: 5, min: -1, max: INT_MAX },
);

pub(super) static TTL_MONITOR_ENABLED: Parameter =
    Parameter::new("ttlMonitorEnabled", Settable::Anytime, ParameterKind::Bool(true));

pub(super) static TTL_MONITOR_SLEEP: Parameter = Parameter::new(
    "ttlMonitorSleepSecs",
    Settable::Anytime,
    ParameterKind::Int { default: 60, min: 1, max: INT_MAX },
);

/// Whether an idle primary writes periodic no-op entries, which keep replication lag measurements
/// meaningful.
pub(super) static WRITE_NOOPS: Parameter =
    Parameter::new("writePeriodicNoops", Settable::Anytime, ParameterKind::Bool(true));

/// All supported parameters, sorted by name for binary search.
static ALL: &[&Parameter] = &[
    &access::JWKS_QUIESCE_PERIOD,
    &ACCEPT_API_VERSION_2,
    &DISK_USE_BY_DEFAULT,
    &AUDIT_SUCCESSES,
    &access::SCHEMA_VERSION,
    &access::MECHANISMS,
    &AUTOMATION_DESCRIPTOR,
    &CURSOR_MONITOR_FREQUENCY,
    &CURSOR_TIMEOUT,
    &access::LOCALHOST,
    &ENABLE_TEST_COMMANDS,
    &SESSION_CURSORS_TIME_OUT,
    &ingress::CLIENT_BACKOFF,
    &FEATURE_VERSION,
    &HONOR_UMASK,
    &ingress::CONNECTION_BURST,
    &ingress::CONNECTION_QUEUE,
    &ingress::CONNECTION_EXEMPTIONS,
    &ingress::CONNECTIONS_LIMITED,
    &ingress::CONNECTION_RATE,
    &ingress::REQUEST_BURST,
    &ingress::REQUEST_RATE,
    &ingress::REQUESTS_LIMITED,
    &ingress::REQUEST_EXEMPTIONS,
    &SCRIPT_TIMEOUT,
    &QUERIES_RECORDED,
    &SESSION_TIMEOUT_MINUTES,
    &LOG_COMPONENTS,
    &LOG_LEVEL,
    &SESSION_REFRESH,
    &DEPTH_MAX,
    &ingress::CONNECTIONS_OVERRIDE,
    &LOG_SIZE_MAX,
    &SESSIONS_MAX,
    &TRANSACTION_LOCK_TIMEOUT,
    &SNAPSHOT_WINDOW,
    &MIRROR_READS,
    &NO_TABLE_SCAN,
    &tls::STAPLING,
    &access::IDENTITY_PROVIDERS,
    &tls::CIPHERS,
    &tls::CIPHER_SUITES,
    &NOOP_INTERVAL,
    &ingress::PRE_AUTH_MESSAGE_BYTES,
    &PROCESS_UMASK,
    &QUIET,
    &CPU_STALL_THRESHOLD,
    &FAILED_LOGIN_RATE,
    &RETAINED_ENTRIES,
    &ingress::PRE_AUTH_IDLE_TIMEOUT,
    &ingress::IN_FLIGHT_MAX,
    &SEARCH_ENABLED,
    &REDACT_CLIENT_DATA,
    &REQUIRE_API_VERSION,
    &access::ITERATIONS_SHA1,
    &access::ITERATIONS_SHA256,
    &SIGNAL_SHUTDOWN_TIMEOUT,
    &tls::SSL_MODE,
    &tls::TLS_MODE,
    &tls::USE_SYSTEM_CA,
    &TRANSACTION_LIFETIME,
    &TTL_MONITOR_ENABLED,
    &TTL_MONITOR_SLEEP,
    &WRITE_NOOPS,
];

pub(super) fn all(version: EmulatedVersion) -> impl Iterator<Item = &'static Parameter> {
    ALL.iter().copied().filter(move |parameter| parameter.exists_in(version))
}

pub(super) fn find(version: EmulatedVersion, name: &str) -> Option<&'static Parameter> {
    let found = ALL.binary_search_by_key(&name, |known| known.name).ok()?;
    ALL.get(found).copied().filter(|parameter| parameter.exists_in(version))
}

/// Parses a umask, reading its digits as octal.
fn accept_umask(value: &Bson) -> Accepted {
    let text = match value {
        Bson::String(text) => text.clone(),
        other => to_integer(other).map_or_else(String::new, |digits| digits.to_string()),
    };
    match i32::from_str_radix(&text, 8) {
        Ok(mask) if mask & UMASK_BITS == mask => Ok(Bson::Int32(mask)),
        Ok(_) => {
            Err(InvalidParameterValue::new(format!("'{text}' attempted to set invalid umask bits")))
        }
        Err(_) => Err(InvalidParameterValue::new(format!("'{text}' is not a valid octal value"))),
    }
}

fn accept_mirroring(value: &Bson) -> Accepted {
    let rate = |options: &Document| match options.get("samplingRate") {
        None => Some(0.0),
        Some(rate) => rate.as_f64().or_else(|| to_integer(rate).map(|whole| whole as f64)),
    };
    let rate = value.as_document().and_then(rate).filter(|rate| (0.0..=1.0).contains(rate));
    rate.map(|rate| Bson::from(doc! { "samplingRate": rate })).ok_or_else(|| {
        InvalidParameterValue::new(format!(
            "Invalid value for parameter mirrorReads: samplingRate must be between 0 and 1, got \
             {value}"
        ))
    })
}

fn accept_table_scans(value: &Bson) -> Accepted {
    let forbids = match value {
        Bson::Boolean(flag) => *flag,
        other => to_integer(other) != Some(0),
    };
    if forbids {
        return Err(InvalidParameterValue::new(
            "notablescan is not supported: this server always allows collection scans",
        ));
    }
    Ok(Bson::Boolean(false))
}

#[cfg(test)]
mod tests {
    use super::ALL;

    #[test]
    fn table_is_sorted() {
        assert!(ALL.windows(2).all(|pair| pair[0].name < pair[1].name));
    }

    #[test]
    fn all_defaults_are_valid() {
        for parameter in ALL {
            let value = parameter.default_value();
            assert!(parameter.accept(&value).is_ok(), "{}: {value}", parameter.name);
        }
    }
}
