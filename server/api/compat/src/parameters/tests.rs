use super::Parameters;
use crate::emulated_version::EmulatedVersion;
use quire_bson::{Bson, RawValue};
use std::collections::BTreeMap;
use std::time::Duration;

fn started(settings: &[(&str, &str)]) -> Result<Parameters, String> {
    let settings: BTreeMap<String, String> =
        settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Parameters::new(EmulatedVersion::default(), &settings)
        .map_err(|error| error.message().to_owned())
}

#[test]
fn parses_command_line_spellings() {
    for spelling in ["1", "true", "\"true\""] {
        let parameters = started(&[("enableTestCommands", spelling)]).unwrap();
        assert!(parameters.test_commands_enabled(), "{spelling}");
    }
    assert!(!started(&[("enableTestCommands", "0")]).unwrap().test_commands_enabled());
    let parameters = started(&[("ttlMonitorSleepSecs", "1")]).unwrap();
    assert_eq!(parameters.ttl_monitor_sleep(), Duration::from_secs(1));
}

#[test]
fn unknown_parameter_fails_startup() {
    assert_eq!(started(&[("foo", "1")]).unwrap_err(), "Unknown --setParameter 'foo'");
    assert!(started(&[("failpoint.disableStapling", "{}")]).is_err());
}

#[test]
fn ignored_parameter_is_stored_with_warning() {
    let parameters = started(&[("internalQueryExecYieldIterations", "7")]).unwrap();
    assert_eq!(parameters.warnings().len(), 1);
    assert_eq!(parameters.get("internalQueryExecYieldIterations"), Some(Bson::Int32(7)));
    assert!(started(&[("quiet", "true")]).unwrap().warnings().is_empty());
}

#[test]
fn out_of_range_error_names_bound() {
    assert_eq!(
        started(&[("ttlMonitorSleepSecs", "0")]).unwrap_err(),
        "Invalid value for parameter ttlMonitorSleepSecs: 0 is not greater than or equal to 1"
    );
    assert!(started(&[("maxBSONDepth", "50")]).is_err());
    assert!(started(&[("featureCompatibilityVersion", "8.0")]).is_err());
}

#[test]
fn log_level_syncs_with_component_root() {
    let parameters = Parameters::default();
    let value = parameters.accept("logLevel", RawValue::Int32(2)).unwrap();
    assert_eq!(parameters.set("logLevel", value).0, Some(Bson::Int32(0)));
    let tree = parameters.get("logComponentVerbosity").unwrap();
    assert_eq!(tree.as_document().unwrap().get_i32("verbosity").ok(), Some(2));
    assert_eq!(parameters.get("logLevel"), Some(Bson::Int32(2)));
}

#[test]
fn fail_point_parameters_require_test_commands() {
    let name = "failpoint.disableStapling";
    let refused = started(&[(name, r#"{"mode": "alwaysOn"}"#)]).expect_err("no test commands");
    assert_eq!(refused, "Unknown --setParameter 'failpoint.disableStapling'");
    let without = started(&[]).unwrap();
    assert!(without.report(name).is_none() && without.report_all().iter().all(|p| p.name != name));

    let on = r#"{"mode": "alwaysOn"}"#;
    let with = started(&[("enableTestCommands", "1"), (name, on)]).unwrap();
    assert!(with.failpoints().disable_stapling.is_on());
    let shown = with.report(name).unwrap();
    assert_eq!(shown.value, quire_bson::bson!({ "mode": 1, "data": {} }));
    let names: Vec<String> = with.report_all().into_iter().map(|shown| shown.name).collect();
    assert!(names.is_sorted() && names.iter().any(|shown| shown == name));
    let refused = with.accept(name, RawValue::Boolean(true)).unwrap_err();
    assert_eq!(refused.code().number(), 20, "fail point parameters cannot be set at runtime");
}

#[test]
fn fail_point_is_configured_at_startup() {
    let start = |name: &str, text: &str| started(&[("enableTestCommands", "1"), (name, text)]);
    let data = r#"{"mode": {"times": 1}, "data": {"failCommands": ["ping"], "errorCode": 1}}"#;
    let started = start("failpoint.failCommand", data).unwrap();
    assert!(started.failpoints().fail_command.is_on());
    let bad = [
        ("failpoint.nonesuch", r#"{"mode": "alwaysOn"}"#),
        ("failpoint.failCommand", r#"{"mode": "alwaysOn", "data": 1}"#),
        ("failpoint.failCommand", r#"{"mode": "alwaysOn", "data": {"errorCode": "a"}}"#),
        ("failpoint.failCommand", r#"{"mode": "on"}"#),
        ("failpoint.failCommand", "true"),
    ];
    for (name, text) in bad {
        let refused = start(name, text).expect_err(text);
        assert!(refused.contains(name), "{refused}");
    }
}

#[test]
fn unsupported_values_are_rejected_or_warned() {
    let refused = started(&[("notablescan", "1")]).unwrap_err();
    assert!(refused.contains("always allows collection scans"), "{refused}");
    assert!(started(&[("notablescan", "0")]).is_ok());
    for name in ["opensslCipherConfig", "opensslCipherSuiteConfig"] {
        let refused = started(&[(name, "HIGH:!aNULL")]).unwrap_err();
        assert!(refused.contains("HIGH:!aNULL") && refused.contains("are offered"), "{refused}");
        assert!(started(&[(name, "")]).is_ok());
    }
    let parameters = started(&[("mirrorReads", "{\"samplingRate\": 0.5}")]).unwrap();
    assert_eq!(parameters.warnings().len(), 1);
    assert!(parameters.report_all().iter().any(|shown| shown.name == "mirrorReads"));
    assert!(started(&[("mirrorReads", "{\"samplingRate\": 2}")]).is_err());
}

#[test]
fn oidc_requires_https_identity_provider() {
    let provider = |issuer: &str| {
        format!(
            r#"[{{"issuer": "{issuer}", "audience": "a", "authNamePrefix": "p", "clientId": "c",
                "useAuthorizationClaim": false}}]"#
        )
    };
    let (good, open) = (provider("https://id.example"), provider("http://localhost:1"));
    let mechanisms = ("authenticationMechanisms", "MONGODB-OIDC");
    let with = |provider| started(&[mechanisms, ("oidcIdentityProviders", provider)]);
    assert_eq!(with(&good).unwrap().identity_providers().providers.len(), 1);
    assert!(with(&open).unwrap_err().contains("'http://localhost:1' must be an https"));
    let tests = ("enableTestCommands", "1");
    assert!(started(&[tests, mechanisms, ("oidcIdentityProviders", &open)]).is_ok());
    assert!(with("[1]").is_err() && with("x").is_err());
    for alone in [mechanisms, ("oidcIdentityProviders", &*good)] {
        assert!(
            started(&[alone]).unwrap_err().contains("must be configured together"),
            "{alone:?}"
        );
    }
}

#[test]
fn periodic_noops_are_configurable() {
    let parameters = started(&[("periodicNoopIntervalSecs", "3")]).unwrap();
    assert_eq!(parameters.noop_interval(), Some(Duration::from_secs(3)));
    let parameters = started(&[("writePeriodicNoops", "false")]).unwrap();
    assert_eq!(parameters.noop_interval(), None);
    assert!(started(&[("periodicNoopIntervalSecs", "0")]).is_err());
}

#[test]
fn umask_defaults_to_owner_only() {
    let umask = |settings: &[(&str, &str)]| started(settings).map(|parameters| parameters.umask());
    assert_eq!(umask(&[]), Ok(Some(0o077)));
    assert_eq!(umask(&[("processUmask", "027")]), Ok(Some(0o027)));
    assert_eq!(umask(&[("processUmask", "7")]), Ok(Some(0o007)));
    assert_eq!(umask(&[("honorSystemUmask", "true")]), Ok(None));
    assert!(umask(&[("processUmask", "0700")]).unwrap_err().contains("invalid umask bits"));
    assert!(umask(&[("processUmask", "9")]).unwrap_err().contains("not a valid octal value"));
    let both = umask(&[("processUmask", "027"), ("honorSystemUmask", "true")]);
    assert!(both.unwrap_err().contains("may not be specified together"));
}

#[test]
fn transaction_limits_follow_runtime_changes() {
    let parameters = started(&[("transactionLifetimeLimitSeconds", "7")]).unwrap();
    assert_eq!(parameters.transaction_lifetime(), Duration::from_secs(7));
    assert_eq!(parameters.transaction_lock_timeout(), Some(Duration::from_millis(5)));
    parameters.set("maxTransactionLockRequestTimeoutMillis", Bson::Int32(-1));
    parameters.set("transactionLifetimeLimitSeconds", Bson::Int32(60));
    assert_eq!(parameters.transaction_lock_timeout(), None, "-1 means no timeout");
    assert_eq!(parameters.transaction_lifetime(), Duration::from_secs(60));
}
