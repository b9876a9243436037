//! End-to-end tests of configuration loading: precedence, flags and errors.

mod security;

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::{Launch, ProcessInputs, load};
use crate::setting::{FlagValue, Setting, SettingKind, Support};
use crate::table::{self, SETTINGS};
use crate::{
    CompressorName, InvalidConfig, LogDestination, LogRotation, Oplog, ProfileMode, SeedAddress,
    Settings, SingleNodeMode, StorageEngine, Warning,
};

fn launch(file: &str, variables: &[(&str, &str)], args: &[&str]) -> Result<Launch, InvalidConfig> {
    let read_file = |path: &Path| {
        if path == Path::new("/etc/mongod.conf") {
            Ok(file.to_owned())
        } else {
            Err(io::Error::from(io::ErrorKind::NotFound))
        }
    };
    let mut argv = vec![OsString::from("quired")];
    if !file.is_empty() {
        argv.extend(["-f", "/etc/mongod.conf"].map(OsString::from));
    }
    argv.extend(args.iter().map(OsString::from));
    let environment = variables.iter().map(|(name, value)| (name.into(), value.into())).collect();
    load(ProcessInputs { argv, environment, read_file: &read_file })
}

fn settings(file: &str, variables: &[(&str, &str)], args: &[&str]) -> Settings {
    match launch(file, variables, args) {
        Ok(Launch::Run(settings)) => *settings,
        other => panic!("{file:?} {variables:?} {args:?}: {other:?}"),
    }
}

fn flags(args: &[&str]) -> Settings {
    settings("", &[], args)
}

fn load_error(file: &str, variables: &[(&str, &str)], args: &[&str]) -> String {
    match launch(file, variables, args) {
        Err(load_error) => {
            assert_eq!(load_error.exit_code, 2, "{load_error}");
            assert!(!load_error.message.contains('\n'), "{load_error}");
            load_error.message
        }
        Ok(launch) => panic!("{file:?} {variables:?} {args:?} was accepted: {launch:?}"),
    }
}

#[test]
fn flags_override_environment_file_and_defaults() {
    let file = "net: { port: 1001 }";
    let variable = [("QUIRE_NET_PORT", "1002")];
    type Case<'a> = (&'a str, &'a [(&'a str, &'a str)], &'a [&'a str], u16);
    let cases: [Case<'_>; 7] = [
        ("", &[], &[], 27017),
        (file, &[], &[], 1001),
        ("", &variable, &[], 1002),
        (file, &variable, &[], 1002),
        ("", &[], &["--port", "1003"], 1003),
        (file, &[], &["--port", "1003"], 1003),
        (file, &variable, &["--port", "1003"], 1003),
    ];
    for (file, variables, args, port) in cases {
        assert_eq!(settings(file, variables, args).net.port, port);
    }
}

#[test]
fn server_parameters_merge_by_name() {
    let settings = settings(
        "setParameter: { a: 1, b: true, c: { mode: alwaysOn }, failpoint.x: 0.5 }",
        &[("QUIRE_SET_PARAMETER_b", "from environment")],
        &["--setParameter", "d={\"k\": [1]}", "--setParameter=e=x=y"],
    );
    let found: Vec<(&str, &str)> =
        settings.parameters.iter().map(|(name, value)| (&**name, &**value)).collect();
    let expected = [
        ("a", "1"),
        ("b", "from environment"),
        ("c", "{\"mode\":\"alwaysOn\"}"),
        ("d", "{\"k\": [1]}"),
        ("e", "x=y"),
        ("failpoint.x", "0.5"),
    ];
    assert_eq!(found, expected);
}

#[test]
fn defaults_match_mongod() {
    let settings = flags(&[]);
    assert_eq!(settings.net.addresses, ["127.0.0.1"]);
    assert_eq!(settings.net.max_incoming_connections, 1_000_000);
    assert_eq!(
        settings.net.compressors,
        [CompressorName::Snappy, CompressorName::Zstd, CompressorName::Zlib]
    );
    assert_eq!(settings.net.http_address, None);
    let sockets = settings.net.unix_sockets.expect("on by default");
    assert_eq!(sockets.path(27017), PathBuf::from("/tmp/mongodb-27017.sock"));
    assert_eq!(sockets.permissions, 0o700);
    assert_eq!(settings.storage.db_path, PathBuf::from("/data/db"));
    assert_eq!(settings.storage.engine, StorageEngine::WiredTiger);
    assert_eq!(settings.storage.cache_bytes, None);
    assert_eq!(settings.log.destination, LogDestination::Stdout);
    assert_eq!(settings.log.verbosity, 0);
    assert_eq!(settings.profiling.slow_operation_ms, 100);
    assert_eq!(settings.profiling.mode, ProfileMode::Off);
    assert_eq!(settings.security.key_file, None);
    assert_eq!(settings.replica_set, None);
    assert!(!settings.storage.repair);
    assert_eq!(settings.parsed, json!({}));
    assert_eq!(settings.warnings, []);
}

#[test]
fn bind_addresses_are_expanded() {
    let cases: [(&[&str], &[&str]); 7] = [
        (&["--ipv6"], &["127.0.0.1", "::1"]),
        (&["--bind_ip", "127.0.0.1, example.org"], &["127.0.0.1", "example.org"]),
        (&["--bind_ip", "localhost,127.0.0.1"], &["127.0.0.1"]),
        (&["--bind_ip_all"], &["0.0.0.0"]),
        (&["--bind_ip_all", "--ipv6"], &["0.0.0.0", "::"]),
        (&["--bind_ip", "*"], &["0.0.0.0"]),
        (&["--bind_ip", "::1", "--ipv6"], &["::1"]),
    ];
    for (args, addresses) in cases {
        assert_eq!(flags(args).net.addresses, addresses, "{args:?}");
    }
    let all = settings("net: { bindIpAll: true }", &[], &[]);
    assert_eq!(all.net.addresses, ["0.0.0.0"]);
    let one = settings("net: { bindIpAll: false, bindIp: 10.0.0.1 }", &[], &[]);
    assert_eq!(one.net.addresses, ["10.0.0.1"]);
    let socket = flags(&["--bind_ip", "127.0.0.1,/run/quire.sock"]).net;
    assert_eq!(socket.addresses, ["127.0.0.1"]);
    assert_eq!(socket.unix_sockets.expect("on").paths, [PathBuf::from("/run/quire.sock")]);
}

#[test]
fn flags_set_their_fields() {
    let settings = flags(&[
        "-vvv",
        "--quiet",
        "--dbpath=/d",
        "--storageEngine",
        "inMemory",
        "--wiredTigerCacheSizeGB",
        "0.5",
        "-port",
        "0",
        "--maxConns",
        "99",
        "--listenBacklog",
        "7",
        "--unixSocketPrefix",
        "/run",
        "--filePermissions",
        "0770",
        "--networkMessageCompressors",
        "zlib",
        "--httpPort",
        "9216",
        "--logpath",
        "/l",
        "--logappend",
        "--logRotate",
        "reopen",
        "--fork",
        "--pidfilepath",
        "/p",
        "--slowms",
        "-1",
        "--slowOpSampleRate",
        "0.25",
        "--profile",
        "2",
    ]);
    assert_eq!(settings.log.verbosity, 3);
    assert!(settings.log.quiet);
    assert_eq!(
        settings.log.destination,
        LogDestination::File { path: "/l".into(), append: true, rotation: LogRotation::Reopen }
    );
    assert_eq!(settings.storage.db_path, PathBuf::from("/d"));
    assert_eq!(settings.storage.engine, StorageEngine::InMemory);
    assert!(!settings.storage.engine.is_durable());
    assert_eq!(settings.storage.engine.name(), "inMemory");
    assert_eq!(settings.storage.cache_bytes, Some(512 << 20));
    assert_eq!(settings.net.port, 0);
    assert_eq!(settings.net.max_incoming_connections, 99);
    assert_eq!(settings.net.listen_backlog, Some(7));
    let sockets = settings.net.unix_sockets.expect("on");
    assert_eq!((sockets.path(5), sockets.permissions), ("/run/mongodb-5.sock".into(), 0o770));
    assert_eq!(settings.net.compressors, [CompressorName::Zlib]);
    assert_eq!(settings.net.http_address, Some(([127, 0, 0, 1], 9216).into()));
    assert!(settings.process.fork);
    assert_eq!(settings.process.pid_file, Some("/p".into()));
    assert_eq!(settings.profiling.slow_operation_ms, -1);
    assert!((settings.profiling.sample_rate - 0.25).abs() < f64::EPSILON);
    assert_eq!(settings.profiling.mode, ProfileMode::All);
    assert_eq!(settings.warnings, []);
}

#[test]
fn compression_and_unix_sockets_can_be_disabled() {
    let net = flags(&["--networkMessageCompressors", "disabled", "--nounixsocket"]).net;
    assert_eq!(net.compressors, []);
    assert_eq!(net.unix_sockets, None);
}

#[test]
fn noop_compressor_can_be_enabled() {
    let net = flags(&["--networkMessageCompressors", "zlib,noop"]).net;
    assert_eq!(net.compressors, [CompressorName::Zlib, CompressorName::Noop]);
}

#[test]
fn verbosity_accepts_all_spellings() {
    let cases: [(&[&str], u8); 6] = [
        (&["-v"], 1),
        (&["-vvvvv"], 5),
        (&["--verbose"], 1),
        (&["--verbose", "--quiet"], 1),
        (&["--verbose=vv"], 2),
        (&["--verbose", "vvv"], 3),
    ];
    for (args, level) in cases {
        assert_eq!(flags(args).log.verbosity, level, "{args:?}");
    }
}

#[test]
fn log_components_have_own_verbosity() {
    let settings = settings(
        "systemLog: { component: { network: { verbosity: 2, asio: { verbosity: 3 } } } }\n\
         systemLog.component.write.verbosity: 1",
        &[("QUIRE_SYSTEM_LOG_COMPONENT_ACCESS_CONTROL_VERBOSITY", "4")],
        &[],
    );
    let found: Vec<(&str, u8)> =
        settings.log.components.iter().map(|(name, level)| (&**name, *level)).collect();
    let expected = [("accessControl", 4), ("network", 2), ("network.asio", 3), ("write", 1)];
    assert_eq!(found, expected);
}

fn sample(setting: &Setting) -> &'static str {
    if let Support::Rejected { harmless: [first, ..], .. } = setting.support {
        return first;
    }
    match setting.kind {
        SettingKind::Bool => "true",
        SettingKind::Float { .. } => "1",
        SettingKind::Int { .. } | SettingKind::Verbosity => "5",
        SettingKind::Choice(_) if setting.key == "net.tls.mode" => "allowTLS",
        SettingKind::Choice(args) => args[0],
        SettingKind::List if setting.key.starts_with("net.tls.") => "TLS1_2",
        SettingKind::List if setting.key == "net.compression.compressors" => "snappy",
        SettingKind::Text if setting.key.ends_with("filePermissions") => "0700",
        SettingKind::Text if setting.key == "net.http.bindIp" => "127.0.0.1",
        SettingKind::Parameters => "a=1",
        _ => "word",
    }
}

fn required_flags(setting: &Setting) -> &'static [&'static str] {
    match setting.key {
        "processManagement.fork" | "systemLog.destination" | "systemLog.logRotate" => {
            &["--logpath", "/l"]
        }
        "replication.initiate" => &["--replSet", "rs0"],
        key if key.starts_with("storage.bucket.") && key != "storage.bucket.url" => {
            &["--bucketUrl", "/t"]
        }
        "storage.queryableBackupMode" => &["--backupUrl", "/b"],
        "backup.time" => &["--backupUrl", "/b", "--queryableBackupMode"],
        key if key.starts_with("backup.") && key != "backup.url" => &["--backupUrl", "/b"],
        "security.transitionToAuth" => &["--keyFile", "/k"],
        "auditLog.destination" => &["--auditPath", "/a"],
        "auditLog.path" | "auditLog.format" | "auditLog.filter" => {
            &["--auditDestination", "console"]
        }
        "net.tls.mode" => &["--tlsCertificateKeyFile", "/c"],
        "net.tls.certificateKeyFile" => &["--tlsMode", "allowTLS"],
        "net.tls.CRLFile" => {
            &["--tlsMode", "allowTLS", "--tlsCertificateKeyFile", "/c", "--tlsCAFile", "/a"]
        }
        key if key.starts_with("net.tls.") => {
            &["--tlsMode", "allowTLS", "--tlsCertificateKeyFile", "/c"]
        }
        _ => &[],
    }
}

fn warnings_of(launched: Result<Launch, InvalidConfig>, name: &str) -> Vec<Warning> {
    match launched {
        Ok(Launch::Run(settings)) => settings.warnings,
        other => panic!("{name}: {other:?}"),
    }
}

#[test]
fn every_flag_behaves_as_declared() {
    for setting in SETTINGS {
        for flag in setting.flags {
            let name = format!("--{}", flag.name);
            let (args, value) = match flag.value_source {
                FlagValue::Value | FlagValue::Optional(_) => {
                    let value = sample(setting);
                    (vec![format!("{name}={value}")], value)
                }
                FlagValue::Mapped(pairs) => {
                    // Test the flag's last value, since the first may disable the feature.
                    let (word, value) = pairs[pairs.len() - 1];
                    (vec![name.clone(), word.to_owned()], value)
                }
                FlagValue::Constant(value) => (vec![name.clone()], value),
            };
            let mut args: Vec<&str> = args.iter().map(String::as_str).collect();
            args.extend(required_flags(setting));
            let launched = launch("", &[], &args);
            match setting.support {
                Support::Rejected { harmless, reason } if !harmless.contains(&value) => {
                    let load_error = launched.expect_err(&name);
                    assert!(load_error.message.ends_with(reason), "{name}: {load_error}");
                    assert!(load_error.message.contains(setting.key), "{name}: {load_error}");
                }
                Support::Effective | Support::Rejected { .. } => {
                    assert_eq!(warnings_of(launched, &name), []);
                }
                Support::Ignored(why) => {
                    let warnings = warnings_of(launched, &name);
                    assert_eq!(warnings.len(), 1, "{name}");
                    assert!(warnings[0].text.ends_with(why), "{name}");
                }
            }
        }
    }
}

#[test]
fn every_key_loads_from_file_and_environment() {
    for setting in SETTINGS {
        if matches!(setting.kind, SettingKind::Parameters | SettingKind::Components) {
            continue;
        }
        let value = sample(setting);
        let args = required_flags(setting);
        let rejected = matches!(setting.support, Support::Rejected { harmless: [], .. });
        let mut files = vec![format!("{}: {value}", setting.key)];
        files.extend(setting.aliases.iter().map(|alias| {
            let word = alias.values.iter().find(|(_, means)| *means == value);
            format!("{}: {}", alias.key, word.map_or(value, |(word, _)| word))
        }));
        for file in files.iter().filter(|file| !file.starts_with("net.bindIpAll")) {
            assert_eq!(launch(file, &[], args).is_err(), rejected, "{file}");
        }
        let name = setting.environment_name();
        assert_eq!(launch("", &[(&name, value)], args).is_err(), rejected, "{name}");
    }
}

#[test]
fn setting_names_are_unique() {
    let mut seen = std::collections::BTreeSet::new();
    for setting in SETTINGS {
        assert!(seen.insert(setting.key.to_owned()), "{}", setting.key);
        assert!(seen.insert(setting.environment_name()), "{}", setting.environment_name());
        for alias in setting.aliases {
            assert!(seen.insert(alias.key.to_owned()), "{}", alias.key);
        }
        for flag in setting.flags {
            assert!(seen.insert(format!("--{}", flag.name)), "--{}", flag.name);
        }
    }
}

#[test]
fn environment_names_split_camel_case() {
    let cases = [
        ("net.port", "QUIRE_NET_PORT"),
        ("net.bindIp", "QUIRE_NET_BIND_IP"),
        ("net.ipv6", "QUIRE_NET_IPV6"),
        ("storage.dbPath", "QUIRE_STORAGE_DB_PATH"),
        ("net.tls.CAFile", "QUIRE_NET_TLS_CAFILE"),
        (
            "storage.wiredTiger.engineConfig.cacheSizeGB",
            "QUIRE_STORAGE_WIRED_TIGER_ENGINE_CONFIG_CACHE_SIZE_GB",
        ),
    ];
    for (key, name) in cases {
        assert_eq!(table::by_key(key).map(Setting::environment_name).as_deref(), Some(name));
    }
}

#[test]
fn unrelated_quire_variables_are_ignored() {
    let variables = [
        ("QUIRE_SERVICE_HOST", "10.0.0.1"),
        ("QUIRE_PORT_27017_TCP", "tcp://10.0.0.1:27017"),
        ("QUIRE_CACHE", "/cache"),
        ("PATH", "/bin"),
    ];
    assert_eq!(settings("", &variables, &[]), flags(&[]));
}

#[test]
fn parsed_contains_only_explicit_settings() {
    let settings = settings(
        "storage: { dbPath: /d }\nsetParameter: { a: 1 }",
        &[("QUIRE_OPERATION_PROFILING_SLOW_OP_THRESHOLD_MS", "7")],
        &["--port", "5", "--bind_ip_all", "--noauth", "--logpath", "/l", "--setParameter", "b.c=x"],
    );
    let expected = json!({
        "config": "/etc/mongod.conf",
        "net": { "port": 5, "bindIp": "*" },
        "operationProfiling": { "slowOpThresholdMs": 7 },
        "security": { "authorization": "disabled" },
        "setParameter": { "a": "1", "b.c": "x" },
        "storage": { "dbPath": "/d" },
        "systemLog": { "destination": "file", "path": "/l" },
    });
    assert_eq!(settings.parsed, expected);
    assert_eq!(settings.argv[..4], ["quired", "-f", "/etc/mongod.conf", "--port"]);
}

#[test]
fn passwords_are_redacted() {
    for args in [
        &["--tlsMode=disabled", "--sslPEMKeyPassword", "hunter2"][..],
        &["--tlsMode=disabled", "--tlsCertificateKeyFilePassword=hunter2"][..],
    ] {
        let settings = flags(args);
        assert!(!format!("{settings:?}").contains("hunter2"), "{settings:?}");
        assert!(format!("{settings:?}").contains("<password>"), "{settings:?}");
    }
}

#[test]
fn initdb_variables_define_root_user() {
    use crate::AccessMode::{Enforced, Open};
    const NAME: (&str, &str) = ("MONGO_INITDB_ROOT_USERNAME", "root");
    const PASSWORD: (&str, &str) = ("MONGO_INITDB_ROOT_PASSWORD", "hunter2");
    const FILE: (&str, &str) = ("MONGO_INITDB_ROOT_PASSWORD_FILE", "/etc/mongod.conf");
    let named = settings("", &[NAME, PASSWORD, ("MONGO_INITDB_DATABASE", "shop")], &[]);
    assert!(!format!("{named:?}").contains("hunter2"), "{named:?}");
    assert_eq!(named.security.access, Enforced, "defining a root user must enable authentication");
    assert_eq!(named.first_start.database, "shop");
    let user = named.first_start.user.expect("named");
    assert_eq!((&*user.name, user.password.reveal()), ("root", "hunter2"));
    assert_eq!(settings("", &[NAME, PASSWORD], &["--noauth"]).security.access, Open);
    let nobody = settings("", &[(NAME.0, ""), (PASSWORD.0, "")], &[]).first_start;
    assert_eq!((nobody.user, &*nobody.database), (None, "test"));
    let of_file = settings("net: {}\n", &[NAME, FILE], &[]).first_start.user;
    assert_eq!(of_file.expect("named").password.reveal(), "net: {}");
    for (variables, fragment) in [
        (&[NAME][..], "both must be specified"),
        (&[PASSWORD], "both must be specified"),
        (&[NAME, PASSWORD, FILE], "are exclusive"),
        (&[NAME, (FILE.0, "/missing")], "Error reading /missing"),
    ] {
        assert!(load_error("", variables, &[]).contains(fragment), "{variables:?}");
    }
}

#[test]
fn cluster_key_from_environment_is_redacted() {
    let key = [("QUIRE_SECURITY_KEY", "hunter2")];
    let settings = settings("", &key, &["--replSet", "rs0"]);
    assert_eq!(settings.security.key.as_ref().map(crate::SecretText::reveal), Some("hunter2"));
    assert_eq!(settings.security.access, crate::AccessMode::Enforced);
    assert!(!format!("{settings:?}").contains("hunter2"), "{settings:?}");
    assert!(load_error("", &key, &["--keyFile", "/k"]).contains("mutually exclusive"));
}

#[test]
fn help_and_version_take_precedence() {
    assert_eq!(launch("", &[], &["--help"]), Ok(Launch::Print(crate::help::for_server(false))));
    assert_eq!(launch("", &[], &["-h"]), Ok(Launch::Print(crate::help::for_server(false))));
    assert_eq!(launch("", &[("QUIRE_NET_NONSENSE", "1")], &["--version"]), Ok(Launch::Version));
}

#[test]
fn unsatisfiable_security_settings_fail_startup() {
    let cases: &[(&[&str], &str)] = &[
        (&["--tlsMode", "allowTLS"], "(--tlsMode allowTLS): TLS requires a server certificate"),
        (&["--sslOnNormalPorts"], "(--tlsMode requireTLS): TLS requires a server certificate"),
        (
            &["--tlsCertificateKeyFile", "/c"],
            "(--tlsCertificateKeyFile): this setting requires TLS",
        ),
        (
            &["--tlsAllowInvalidCertificates"],
            "(--tlsAllowInvalidCertificates): this setting requires TLS",
        ),
        (&["--tlsMode", "preferTLS", "--tlsFIPSMode"], "not FIPS 140 certified"),
        (
            &["--tlsMode", "preferTLS", "--tlsCertificateSelector", "s"],
            "certificate store is not supported",
        ),
        (
            &["--clusterAuthMode", "x509"],
            "(--clusterAuthMode x509): X.509 cluster authentication requires net.tls.mode preferTLS",
        ),
        (&["--clusterIpSourceAllowlist", "10.0.0.0/8"], "by source address is not supported"),
    ];
    for (args, fragment) in cases {
        let message = load_error("", &[], args);
        assert!(message.starts_with("Cannot start with "), "{args:?}: {message}");
        assert!(message.contains(fragment), "{args:?}: {message}");
    }
    assert!(load_error("net: { ssl: { mode: requireSSL } }", &[], &[]).contains("--tlsMode"));
}

#[test]
fn disabling_security_does_not_warn() {
    let quiet = ["--noauth", "--tlsMode", "disabled", "--clusterAuthMode", "keyFile"];
    assert_eq!(flags(&quiet).warnings, []);
    let idle = flags(&["--tlsMode", "disabled", "--tlsCAFile", "/c"]).warnings;
    assert_eq!(idle.len(), 1, "{idle:?}");
}

#[test]
fn access_mode_follows_auth_flags() {
    use crate::AccessMode::{Enforced, Open, Transition};
    let member = ["--replSet", "rs0", "--keyFile", "/k"];
    for (args, access) in [
        (&[][..], Open),
        (&["--auth"], Enforced),
        (&["--noauth"], Open),
        // A key file implies access control.
        (&["--keyFile", "/k"], Enforced),
        (&["--keyFile", "/k", "--noauth"], Open),
        (&["--keyFile", "/k", "--transitionToAuth"], Transition),
        (&["--keyFile", "/k", "--transitionToAuth", "--auth"], Transition),
        (&member, Enforced),
    ] {
        let settings = flags(args);
        assert_eq!(settings.security.access, access, "{args:?}");
        assert_eq!(settings.warnings, [], "{args:?}");
    }
    let launched = launch("security: { authorization: enabled }", &[], &[]);
    assert!(matches!(launched, Ok(Launch::Run(launched)) if launched.security.access == Enforced));
    for (args, fragment) in [
        (&["--auth", "--replSet", "rs0"][..], "security.keyFile is required"),
        (&["--transitionToAuth"], "must be used with keyFile"),
    ] {
        assert!(load_error("", &[], args).contains(fragment), "{args:?}");
    }
}

#[test]
fn repl_set_parses_name_and_seeds() {
    let set = |settings: Settings| settings.replica_set.expect("a replica set");
    let named = set(flags(&["--replSet", "rs0"]));
    assert_eq!((named.name.as_str(), named.seeds.len()), ("rs0", 0));
    let seeded = set(settings("", &[], &["--replSet", "rs0/host:27018,[::1]"]));
    let seeds: Vec<String> = seeded.seeds.iter().map(ToString::to_string).collect();
    assert_eq!(seeds, ["host:27018", "[::1]:27017"]);
    assert_eq!(set(settings("replication: { replSetName: rs0 }", &[], &[])), named);
    assert_eq!(set(settings("replication: { replSet: rs0 }", &[], &[])), named);
    assert_eq!(set(settings("replSet = rs0\n", &[], &[])), named);
    assert_eq!(set(settings("", &[("QUIRE_REPLICATION_REPL_SET_NAME", "rs0")], &[])), named);
    assert_eq!(flags(&["--replSet", "rs0"]).warnings, []);
    assert_eq!(named.initiate, []);
    assert!(!named.restart_from_copy);
    assert!(set(flags(&["--replSet", "rs0", "--restartFromCopy"])).restart_from_copy);
    let variable = [("QUIRE_REPLICATION_INITIATE", "a,b:1, [::1]:2")];
    for sources in [
        flags(&["--replSet", "rs0", "--replSetInitiate", "a,b:1, [::1]:2"]),
        settings("replication: { replSetName: rs0, initiate: 'a,b:1, [::1]:2' }", &[], &[]),
        settings("replication: { replSetName: rs0 }", &variable, &[]),
    ] {
        let members: Vec<String> = set(sources).initiate.iter().map(ToString::to_string).collect();
        assert_eq!(members, ["a:27017", "b:1", "[::1]:2"]);
    }
}

#[test]
fn parses_standalone_and_advertise_options() {
    let address = SeedAddress { host: "db".to_owned(), port: 27017 };
    let advertised = |set: Option<&str>| SingleNodeMode::Advertised {
        set: set.map(str::to_owned),
        address: address.clone(),
    };
    let cases: [(&[&str], SingleNodeMode); 6] = [
        (&[], SingleNodeMode::Auto),
        (&["--replSet", "rs0"], SingleNodeMode::Auto),
        (&["--standalone"], SingleNodeMode::Standalone),
        (&["--advertise", "none"], SingleNodeMode::Unadvertised),
        (&["--advertise", "db:27017"], advertised(None)),
        (&["--advertise", "rs0/db"], advertised(Some("rs0"))),
    ];
    for (args, expected) in cases {
        assert_eq!(flags(args).single_node, expected, "{args:?}");
    }
    let file = "replication: { standalone: true }";
    assert_eq!(settings(file, &[], &[]).single_node, SingleNodeMode::Standalone);
    let cases: [(&[&str], &str); 4] = [
        (&["--advertise", "a b"], "Bad value for replication.advertise (--advertise): 'a b': "),
        (&["--advertise", "db", "--replSet", "rs0"], "cannot be used with --replSet"),
        (&["--standalone", "--replSet", "rs0"], "contradicts --replSet"),
        (&["--standalone", "--advertise", "db"], "contradicts --advertise"),
    ];
    for (args, fragment) in cases {
        let message = load_error("", &[], args);
        assert!(message.contains(fragment), "{args:?}: {message}");
    }
}

#[test]
fn sharding_and_majority_flags_only_warn() {
    let cases: &[(&[&str], &str)] = &[
        (&["--shardsvr"], "(--shardsvr) has no effect: sharding is not supported"),
        (&["--configsvr"], "(--configsvr) has no effect: sharding is not supported"),
        (&["--enableMajorityReadConcern"], "always enabled"),
        (&["--enableMajorityReadConcern", "false"], "always enabled"),
    ];
    for (args, fragment) in cases {
        let warnings = flags(args).warnings;
        assert_eq!(warnings.len(), 1, "{args:?}");
        assert!(warnings[0].text.contains(fragment), "{args:?}: {warnings:?}");
    }
}

#[test]
fn oplog_settings_load_from_flags_and_file() {
    let sources = [
        flags(&["--oplogSize", "40", "--oplogMinRetentionHours", "0.5"]),
        settings(
            "replication: { oplogSizeMB: 40 }\nstorage: { oplogMinRetentionHours: 0.5 }",
            &[],
            &[],
        ),
    ];
    for settings in sources {
        let expected = Oplog { size_mb: Some(40), min_retention_seconds: Some(1800) };
        assert_eq!(settings.oplog, expected);
        assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
    }
    assert_eq!(flags(&[]).oplog, Oplog::default());
}

#[test]
fn rest_port_defaults_to_port_plus_1000() {
    let cases: [(&[&str], Option<&str>); 6] = [
        (&[], None),
        (&["--rest"], Some("127.0.0.1:28017")),
        (&["--rest", "--port", "64535"], Some("127.0.0.1:65535")),
        (&["--rest", "--port", "0"], Some("127.0.0.1:0")),
        (&["--rest", "--port", "65000", "--httpPort", "9216"], Some("127.0.0.1:9216")),
        (&["--rest", "--httpBindIp", "0.0.0.0"], Some("0.0.0.0:28017")),
    ];
    for (args, address) in cases {
        let expected = address.map(|address| address.parse().expect("an address"));
        assert_eq!(flags(args).net.http_address, expected, "{args:?}");
    }
}

#[test]
fn bad_command_line_gives_one_line_error() {
    let cases: [(&[&str], &str); 37] = [
        (&["--nonsense"], "unrecognised option '--nonsense'"),
        (&["--prot", "1"], "unrecognised option '--prot'"),
        (&["-x"], "unrecognised option '--x'"),
        (&["stray"], "unexpected positional argument 'stray'"),
        (&["-"], "unexpected positional argument '-'"),
        (&["--"], "unrecognised option '--'"),
        (&["--port"], "the required argument for option '--port' is missing"),
        (&["--port", "--quiet"], "the required argument for option '--port' is missing"),
        (&["--port", "1", "--port", "2"], "option '--port' cannot be specified more than once"),
        (&["--auth", "--noauth"], "'--noauth' conflicts with '--auth'"),
        (&["--quiet=yes"], "option '--quiet' does not take any arguments"),
        (&["--port", "abc"], "Bad value for --port: 'abc': expected an integer"),
        (&["--port", "65536"], "Bad value for --port: '65536': expected a number from 0 to 65535"),
        (&["--port=-1"], "expected a number from 0 to 65535"),
        (&["--port=99999999999999999999"], "expected an integer"),
        (&["--maxConns", "4"], "expected a number from 5"),
        (&["--storageEngine", "mmapv1"], "expected one of wiredTiger, inMemory, ephemeralForTest"),
        (&["--profile", "3"], "expected one of 0, 1, 2"),
        (&["--slowOpSampleRate", "1.5"], "expected a number from 0 to 1"),
        (&["--slowOpSampleRate", "NaN"], "expected a number from 0 to 1"),
        (&["--setParameter", "a"], "expected name=value"),
        (&["--setParameter", "=1"], "missing parameter name"),
        (
            &["--replSet="],
            "Bad value for replication.replSetName (--replSet): '': expected the name",
        ),
        (&["--replSet", "/a:1"], "expected the name of a replica set"),
        (&["--replSet", "rs0/a,a:27017"], "duplicate host a:27017"),
        (&["--replSetInitiate", "a"], "requires replication.replSetName (--replSet)"),
        (
            &["--replSet=rs0", "--replSetInitiate="],
            "Bad value for replication.initiate (--replSetInitiate): '': expected a host",
        ),
        (&["--replSet=rs0", "--replSetInitiate=a,"], "expected a host"),
        (&["--replSet=rs0", "--replSetInitiate=a:0"], "expected a port"),
        (&["--replSet=rs0", "--replSetInitiate=a b"], "not a valid host name"),
        (&["--replSet=rs0", "--replSetInitiate=a,A:27017"], "duplicate host a:27017"),
        (&["--rest", "--port", "64536"], "1000 above 64536"),
        (&["--verbose=6"], "expected a number from 0 to 5"),
        (&["--dbpath="], "expected a path"),
        (&["--bind_ip", "::1"], "is an IPv6 address; add --ipv6"),
        (&["--bind_ip", ","], "no address to listen on"),
        (&["--networkMessageCompressors", "lz4"], "invalid network message compressor 'lz4'"),
    ];
    for (args, expected) in cases {
        let message = load_error("", &[], args);
        assert!(message.contains(expected), "{args:?}: {message}");
    }
    assert!(load_error("", &[], &["--fork"]).contains("--logpath"));
    assert!(
        load_error("", &[], &["--logpath", "/l", "--logRotate", "reopen"]).contains("logAppend")
    );
    assert!(load_error("", &[], &["--filePermissions", "9"]).contains("octal"));
    assert!(load_error("", &[], &["--httpBindIp", "nowhere"]).contains("expected an address"));
    assert!(load_error("", &[], &["-f", "/none"]).contains("Error opening config file '/none'"));
    assert!(load_error("", &[], &["--configExpand", "exec"]).contains("configExpand"));
    assert!(load_error("", &[], &["--port", "1\n2"]).contains("'1 2'"));
}

#[test]
fn bad_file_gives_one_line_error() {
    let cases = [
        ("nonsense: 1", "Unrecognized option: nonsense"),
        ("net: { prot: 1 }", "Unrecognized option: net.prot"),
        ("net: { port: { a: 1 } }", "Bad value for net.port: expected a single value"),
        ("net: { port: [1] }", "Bad value for net.port: expected a single value"),
        ("net: { port: }", "Bad value for net.port: expected a single value"),
        ("net: { port: x }", "Bad value for net.port: 'x'"),
        ("net: 5", "Unrecognized option: net"),
        ("net: { ipv6: yes }", "Bad value for net.ipv6: 'yes': expected true or false"),
        ("net: { port: 1, port: 2 }", "Error parsing YAML config file: "),
        ("net: { port: 1", "Error parsing YAML config file: "),
        ("net:\n\tport: 1", "Error parsing YAML config file: "),
        ("just text", "Error parsing YAML config file: "),
        ("---\na: 1\n---\nb: 1", "Error parsing YAML config file: "),
        (
            "security: { clusterIpSourceAllowlist: a, clusterIpSourceWhitelist: b }",
            "specified twice",
        ),
        ("net: { ssl: { mode: requireTLS } }", "Bad value for net.ssl.mode: 'requireTLS'"),
        ("setParameter: 1", "Bad value for setParameter: expected a mapping of names to values"),
        ("systemLog: { destination: file }", "systemLog.path is required"),
        ("systemLog: { destination: syslog }", "Cannot start with systemLog.destination"),
        ("systemLog: { component: { nonsense: { verbosity: 1 } } }", "Unrecognized option"),
        ("systemLog: { component: { network: { verbosity: 9 } } }", "from 0 to 5"),
        ("systemLog: { component: 1 }", "Unrecognized option: systemLog.component"),
        ("replication: { replSetName: rs0/a:b }", "expected a port from 1 to 65535 in 'a:b'"),
    ];
    for (file, expected) in cases {
        let message = load_error(file, &[], &[]);
        assert!(message.contains(expected), "{file:?}: {message}");
    }
}

#[test]
fn bad_variable_gives_one_line_error() {
    let cases = [
        ("QUIRE_NET_PROT", "1", "Unrecognized environment variable: QUIRE_NET_PROT"),
        ("QUIRE_SYSTEM_LOG_COMPONENT_X_VERBOSITY", "1", "Unrecognized environment variable"),
        ("QUIRE_NET_PORT", "x", "Bad value for QUIRE_NET_PORT: 'x': expected an integer"),
        ("QUIRE_CONFIG", "/none", "Error opening config file '/none'"),
        ("QUIRE_SET_PARAMETER_", "1", "missing parameter name"),
    ];
    for (name, value, expected) in cases {
        let message = load_error("", &[(name, value)], &[]);
        assert!(message.contains(expected), "{name}: {message}");
    }
}

#[test]
fn ini_files_are_parsed() {
    let file = "# written by a harness\n\nport = 1025\ndbpath=/d\nnoauth = true\nipv6 = false\n\
                vv = true\nsetParameter = a=1\nsetParameter=b=2\n";
    let settings = settings(file, &[], &["--dbpath", "/e"]);
    assert_eq!((settings.net.port, settings.net.ipv6, settings.log.verbosity), (1025, false, 2));
    assert_eq!(settings.storage.db_path, PathBuf::from("/e"));
    assert_eq!(settings.parameters.len(), 2);

    let cases = [
        ("port = 1\nnonsense = 1", "Error parsing INI config file: unrecognised option"),
        ("port = 1\nstray", "Error parsing INI config file: line 2: expected name = value"),
        ("port = 1\nport = 2", "cannot be specified more than once"),
        ("port = 1\nquiet = yes", "Bad value for quiet: 'yes': expected true or false"),
        ("port = 1\nconfig = /other", "are valid only on the command line"),
        ("sslMode = requireSSL", "Cannot start with net.tls.mode"),
        ("replSet = rs0/a:0", "expected a port from 1 to 65535"),
        ("nonsense = 1", "Error parsing YAML config file: "),
    ];
    for (file, expected) in cases {
        let message = load_error(file, &[], &[]);
        assert!(message.contains(expected), "{file:?}: {message}");
    }
}

#[test]
fn empty_sections_are_ignored() {
    assert_eq!(settings("net:\nsecurity:\nsetParameter:\n", &[], &[]).net, flags(&[]).net);
    assert_eq!(settings("# nothing\n", &[], &[]).net, flags(&[]).net);
}

#[cfg(unix)]
#[test]
fn only_relevant_inputs_must_be_utf8() {
    use std::os::unix::ffi::OsStringExt as _;
    let bad = || OsString::from_vec(vec![0xFF]);
    let load = |argv: Vec<OsString>, environment: Vec<(OsString, OsString)>| {
        let read_file = |_: &Path| Err(io::Error::from(io::ErrorKind::NotFound));
        load(ProcessInputs { argv, environment, read_file: &read_file })
    };
    assert!(load(vec!["quired".into(), bad()], vec![]).is_err());
    assert!(load(vec!["quired".into()], vec![("QUIRE_NET_PORT".into(), bad())]).is_err());
    assert!(load(vec!["quired".into()], vec![("OTHER".into(), bad()), (bad(), bad())]).is_ok());
}

#[test]
fn version_output_matches_mongod_format() {
    let text = crate::version("8.0.4", "abc");
    let (first, rest) = text.split_once('\n').expect("two parts");
    assert_eq!(first, "db version v8.0.4");
    let json = rest.strip_prefix("Build Info: ").expect("build info");
    let tree: serde_json::Value = serde_json::from_str(json).expect("JSON");
    assert_eq!(tree["version"], "8.0.4");
}
