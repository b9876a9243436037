//! The table of all settings: keys, flags, types, defaults and level of support.
//!
//! To add a setting, add a row here and a field in [`crate::Settings`] that reads it.

use crate::setting::SettingKind::{
    Bool, Choice, Components, Float, Int, List, Parameters, Path, Secret, Text, Verbosity,
};
use crate::setting::{Alias, FlagSpelling, FlagValue, Setting, alias, constant_flag, takes};

pub(crate) const PARAMETERS: &str = "setParameter";

pub(crate) const JAVASCRIPT: &str = "security.javascriptEnabled";
pub(crate) const AUTHORIZATION: &str = "security.authorization";
pub(crate) const INIT_SCRIPTS: &str = "storage.initScripts";
pub(crate) const TRANSITION: &str = "security.transitionToAuth";
pub(crate) const KEY_FILE: &str = "security.keyFile";
pub(crate) const KEY: &str = "security.key";
pub(crate) const SET_NAME: &str = "replication.replSetName";
pub(crate) const TLS: &str = "net.tls.";
pub(crate) const TLS_MODE: &str = "net.tls.mode";
pub(crate) const COMPONENTS: &str = "systemLog.component";

const PORT: crate::SettingKind = Int { min: 0, max: 65_535 };
const COUNT: crate::SettingKind = Int { min: 0, max: i32::MAX as i64 };
const ANY_INT: crate::SettingKind = Int { min: i32::MIN as i64, max: i32::MAX as i64 };
const POSITIVE: crate::SettingKind = Int { min: 1, max: i32::MAX as i64 };

const FIXED_CIPHER_SUITES: &str =
    "cipher suites are not configurable; only secure TLS 1.2 and 1.3 suites are offered";
const NO_FIPS: &str = "Quire's cryptography is not FIPS 140 certified";
const NO_CERTIFICATE_STORE: &str = "the system certificate store is not supported; use net.tls.certificateKeyFile and \
     net.tls.clusterFile";
const FIXED_MEMBER_ATTRIBUTES: &str = "replica set members are always identified by matching the O, OU and DC attributes of this \
     server's certificate";
const NO_SOURCE_CHECK: &str = "filtering members by source address is not supported";
const NO_SHARDING: &str = "sharding is not supported";
const NO_ROLE: &str = "sharding is not supported";
const NOT_WIREDTIGER: &str = "WiredTiger tuning options do not apply to Quire's storage engine";
const ALWAYS_DURABLE: &str = "every acknowledged write is already durable";

const DISABLED_VALUES: &[&str] = &["false"];
const TLS_MODES: &[&str] = &["disabled", "allowTLS", "preferTLS", "requireTLS"];
const SSL_MODES: &[(&str, &str)] = &[
    ("disabled", "disabled"),
    ("allowSSL", "allowTLS"),
    ("preferSSL", "preferTLS"),
    ("requireSSL", "requireTLS"),
];
const PROFILE_LEVELS: &[(&str, &str)] = &[("0", "off"), ("1", "slowOp"), ("2", "all")];

/// Defines a WiredTiger tuning option, which is accepted and ignored.
const fn tuning(key: &'static str, kind: crate::SettingKind, description: &'static str) -> Setting {
    Setting::new(key, kind, description).ignored(NOT_WIREDTIGER)
}

/// Every setting, grouped as in the configuration file.
pub const SETTINGS: &[Setting] = &[
    // ---- net
    Setting::new("net.port", PORT, "Port for client connections; 0 picks a free port.")
        .flags(&[takes("port")])
        .default("27017"),
    Setting::new("net.bindIp", List, "Comma-separated addresses to listen on; * means all.")
        .flags(&[takes("bind_ip"), constant_flag("bind_ip_all", "*")])
        .aliases(&[Alias { key: "net.bindIpAll", values: &[("true", "*"), ("false", "")] }])
        .default("localhost"),
    Setting::new("net.ipv6", Bool, "Enable IPv6.")
        .flags(&[constant_flag("ipv6", "true")])
        .default("false"),
    Setting::new("net.listenBacklog", POSITIVE, "Size of the TCP listen backlog.")
        .flags(&[takes("listenBacklog")]),
    Setting::new(
        "net.maxIncomingConnections",
        Int { min: 5, max: 1_000_000 },
        "Maximum number of concurrent client connections.",
    )
    .flags(&[takes("maxConns")])
    .default("1000000"),
    Setting::new(
        "net.maxIncomingConnectionsOverride",
        List,
        "Addresses and CIDR ranges (10.0.0.0/8) that are exempt from maxIncomingConnections.",
    ),
    Setting::new("net.wireObjectCheck", Bool, "Validate incoming BSON.")
        .flags(&[constant_flag("objcheck", "true"), constant_flag("noobjcheck", "false")])
        .ignored("incoming BSON is always validated"),
    Setting::new("net.serviceExecutor", Text, "Threading model for client connections.")
        .flags(&[takes("serviceExecutor")])
        .ignored("connections always run as tasks on one asynchronous runtime"),
    Setting::new(
        "net.compression.compressors",
        List,
        "Comma-separated wire compressors to offer, or disabled.",
    )
    .flags(&[takes("networkMessageCompressors")])
    .default("snappy,zstd,zlib"),
    Setting::new("net.unixDomainSocket.enabled", Bool, "Listen on a Unix domain socket.")
        .flags(&[constant_flag("nounixsocket", "false")])
        .default("true"),
    Setting::new("net.unixDomainSocket.pathPrefix", Path, "Directory for the Unix domain socket.")
        .flags(&[takes("unixSocketPrefix")])
        .default("/tmp"),
    Setting::new(
        "net.unixDomainSocket.filePermissions",
        Text,
        "File permissions of the Unix domain socket, in octal.",
    )
    .flags(&[takes("filePermissions")])
    .default("0700"),
    Setting::new(
        "net.http.port",
        PORT,
        "HTTP port for the console, health checks and metrics; disabled by default.",
    )
    .flags(&[takes("httpPort")]),
    Setting::new(
        "net.http.RESTInterfaceEnabled",
        Bool,
        "Serve the console, health checks and metrics over HTTP, on the client port plus 1000 \
         unless net.http.port is set.",
    )
    .flags(&[constant_flag("rest", "true")])
    .default("false"),
    Setting::new("net.http.bindIp", Text, "Address that the HTTP port listens on.")
        .flags(&[takes("httpBindIp")])
        .default("127.0.0.1"),
    Setting::new("net.http.console", Bool, "Serve the web console on the HTTP port.")
        .flags(&[constant_flag("noConsole", "false")])
        .default("true"),
    Setting::new(
        "net.http.consoleLocalOnly",
        Bool,
        "Serve the console only on loopback addresses, regardless of net.http.bindIp.",
    )
    .flags(&[constant_flag("consoleLocalOnly", "true")])
    .default("false"),
    Setting::new(
        "net.http.allowedHosts",
        List,
        "Additional host names, without ports, by which browsers may reach the console.",
    )
    .flags(&[takes("httpAllowedHosts")]),
    // ---- net.tls
    Setting::new(
        TLS_MODE,
        Choice(TLS_MODES),
        "TLS mode. allowTLS accepts both TLS and plaintext clients; preferTLS also uses TLS \
         between members; requireTLS rejects plaintext except on the Unix domain socket. \
         setParameter can advance to the next mode at run time.",
    )
    .flags(&[
        takes("tlsMode"),
        FlagSpelling { name: "sslMode", value_source: FlagValue::Mapped(SSL_MODES) },
        constant_flag("tlsOnNormalPorts", "requireTLS"),
        constant_flag("sslOnNormalPorts", "requireTLS"),
    ])
    .aliases(&[Alias { key: "net.ssl.mode", values: SSL_MODES }]),
    Setting::new(
        "net.tls.certificateKeyFile",
        Path,
        "PEM file with the server's certificate, private key and intermediate certificates.",
    )
    .flags(&[takes("tlsCertificateKeyFile"), takes("sslPEMKeyFile")])
    .aliases(&[alias("net.ssl.PEMKeyFile")]),
    Setting::new(
        "net.tls.certificateKeyFilePassword",
        Secret,
        "Password for the private key in certificateKeyFile.",
    )
    .flags(&[takes("tlsCertificateKeyFilePassword"), takes("sslPEMKeyPassword")])
    .aliases(&[alias("net.ssl.PEMKeyPassword")]),
    Setting::new(
        "net.tls.clusterFile",
        Path,
        "PEM certificate and key for outgoing connections to other members; defaults to \
         certificateKeyFile.",
    )
    .flags(&[takes("tlsClusterFile"), takes("sslClusterFile")])
    .aliases(&[alias("net.ssl.clusterFile")]),
    Setting::new("net.tls.clusterPassword", Secret, "Password for the private key in clusterFile.")
        .flags(&[takes("tlsClusterPassword"), takes("sslClusterPassword")])
        .aliases(&[alias("net.ssl.clusterPassword")]),
    Setting::new(
        "net.tls.CAFile",
        Path,
        "PEM file with trusted CA certificates. Clients must present a certificate issued by one \
         of them.",
    )
    .flags(&[takes("tlsCAFile"), takes("sslCAFile")])
    .aliases(&[alias("net.ssl.CAFile")]),
    Setting::new(
        "net.tls.clusterCAFile",
        Path,
        "PEM file with trusted CA certificates for incoming connections; defaults to CAFile.",
    )
    .flags(&[takes("tlsClusterCAFile"), takes("sslClusterCAFile")])
    .aliases(&[alias("net.ssl.clusterCAFile")]),
    Setting::new(
        "net.tls.CRLFile",
        Path,
        "PEM file with certificate revocation lists, one for each CA.",
    )
    .flags(&[takes("tlsCRLFile"), takes("sslCRLFile")])
    .aliases(&[alias("net.ssl.CRLFile")]),
    Setting::new(
        "net.tls.disabledProtocols",
        List,
        "TLS versions to disable: TLS1_2 or TLS1_3. Older versions are always disabled.",
    )
    .flags(&[takes("tlsDisabledProtocols"), takes("sslDisabledProtocols")])
    .aliases(&[alias("net.ssl.disabledProtocols")]),
    Setting::new(
        "net.tls.logVersions",
        List,
        "Log each connection that uses one of these TLS versions: TLS1_2, TLS1_3.",
    )
    .flags(&[takes("tlsLogVersions")]),
    Setting::new(
        "net.tls.allowConnectionsWithoutCertificates",
        Bool,
        "Accept TLS clients that present no certificate.",
    )
    .flags(&[
        constant_flag("tlsAllowConnectionsWithoutCertificates", "true"),
        constant_flag("tlsWeakCertificateValidation", "true"),
        constant_flag("sslAllowConnectionsWithoutCertificates", "true"),
        constant_flag("sslWeakCertificateValidation", "true"),
    ])
    .aliases(&[
        alias("net.tls.weakCertificateValidation"),
        alias("net.ssl.allowConnectionsWithoutCertificates"),
        alias("net.ssl.weakCertificateValidation"),
    ])
    .default("false"),
    Setting::new(
        "net.tls.allowInvalidHostnames",
        Bool,
        "Skip host name verification of other members' certificates.",
    )
    .flags(&[
        constant_flag("tlsAllowInvalidHostnames", "true"),
        constant_flag("sslAllowInvalidHostnames", "true"),
    ])
    .aliases(&[alias("net.ssl.allowInvalidHostnames")])
    .default("false"),
    Setting::new(
        "net.tls.allowInvalidCertificates",
        Bool,
        "Accept certificates that fail validation. They cannot be used to authenticate.",
    )
    .flags(&[
        constant_flag("tlsAllowInvalidCertificates", "true"),
        constant_flag("sslAllowInvalidCertificates", "true"),
    ])
    .aliases(&[alias("net.ssl.allowInvalidCertificates")])
    .default("false"),
    Setting::new("net.tls.FIPSMode", Bool, "Use only FIPS 140 certified cryptography.")
        .flags(&[constant_flag("tlsFIPSMode", "true"), constant_flag("sslFIPSMode", "true")])
        .aliases(&[alias("net.ssl.FIPSMode")])
        .rejected(DISABLED_VALUES, NO_FIPS),
    Setting::new("net.tls.tlsCipherConfig", Text, "Cipher suites, in OpenSSL syntax.")
        .flags(&[takes("tlsCipherConfig"), takes("sslCipherConfig")])
        .aliases(&[alias("net.ssl.sslCipherConfig")])
        .rejected(&[], FIXED_CIPHER_SUITES),
    Setting::new(
        "net.tls.certificateSelector",
        Text,
        "Select the server certificate from the system certificate store.",
    )
    .flags(&[takes("tlsCertificateSelector"), takes("sslCertificateSelector")])
    .aliases(&[alias("net.ssl.certificateSelector")])
    .rejected(&[], NO_CERTIFICATE_STORE),
    Setting::new(
        "net.tls.clusterCertificateSelector",
        Text,
        "Select the cluster certificate from the system certificate store.",
    )
    .flags(&[takes("tlsClusterCertificateSelector"), takes("sslClusterCertificateSelector")])
    .aliases(&[alias("net.ssl.clusterCertificateSelector")])
    .rejected(&[], NO_CERTIFICATE_STORE),
    Setting::new(
        "net.tls.clusterAuthX509.attributes",
        Text,
        "Subject attributes that identify a member's certificate.",
    )
    .flags(&[takes("tlsClusterAuthX509Attributes")])
    .rejected(&[], FIXED_MEMBER_ATTRIBUTES),
    Setting::new(
        "net.tls.clusterAuthX509.extensionValue",
        Text,
        "Extension value that identifies a member's certificate.",
    )
    .flags(&[takes("tlsClusterAuthX509ExtensionValue")])
    .rejected(&[], FIXED_MEMBER_ATTRIBUTES),
    // ---- storage
    Setting::new("storage.dbPath", Path, "Data directory.")
        .flags(&[takes("dbpath")])
        .default("/data/db"),
    Setting::new(
        "storage.engine",
        Choice(&["wiredTiger", "inMemory", "ephemeralForTest"]),
        "Storage engine. wiredTiger selects the durable engine (RocksDB); the others keep data \
         only in memory.",
    )
    .flags(&[takes("storageEngine")])
    .default("wiredTiger"),
    Setting::new(
        "storage.wiredTiger.engineConfig.cacheSizeGB",
        Float { min: 0.25, max: 10_000.0 },
        "Size of the block cache, in GB.",
    )
    .flags(&[takes("wiredTigerCacheSizeGB")]),
    Setting::new("storage.directoryPerDB", Bool, "Store each database in its own directory.")
        .flags(&[constant_flag("directoryperdb", "true")])
        .ignored("all databases share one store"),
    Setting::new(
        "storage.syncPeriodSecs",
        Float { min: 0.0, max: 1e9 },
        "Interval between data file syncs, in seconds.",
    )
    .flags(&[takes("syncdelay")])
    .ignored(ALWAYS_DURABLE),
    Setting::new("storage.journal.enabled", Bool, "Enable journaling.")
        .flags(&[constant_flag("journal", "true"), constant_flag("nojournal", "false")])
        .ignored(ALWAYS_DURABLE),
    Setting::new(
        "storage.journal.commitIntervalMs",
        Int { min: 1, max: 500 },
        "Interval between journal syncs, in milliseconds.",
    )
    .flags(&[takes("journalCommitInterval")])
    .ignored(ALWAYS_DURABLE),
    Setting::new(
        "storage.oplogMinRetentionHours",
        Float { min: 0.0, max: 1e9 },
        "Minimum number of hours to retain oplog entries, even if the oplog exceeds its size \
         limit.",
    )
    .flags(&[takes("oplogMinRetentionHours")]),
    Setting::new(
        INIT_SCRIPTS,
        Path,
        "Directory of mongosh-style *.js scripts that a new server runs before accepting clients.",
    )
    .flags(&[takes("initScripts")]),
    Setting::new(
        "storage.repair",
        Bool,
        "Recover and validate all data, report corruption, and exit.",
    )
    .flags(&[constant_flag("repair", "true")])
    .default("false"),
    Setting::new(
        "storage.discardLogFrom",
        Int { min: 1, max: i64::MAX },
        "Discard the Raft log from this entry index on, to get past an entry that cannot be \
         applied. Implies --repair.",
    )
    .flags(&[takes("discardLogFrom")]),
    Setting::new("storage.restore", Bool, "Finish a selective restore.")
        .flags(&[constant_flag("restore", "true")])
        .rejected(DISABLED_VALUES, "selective restore is not supported"),
    Setting::new("storage.queryableBackupMode", Bool, "Serve the backup at backup.url read-only.")
        .flags(&[constant_flag("queryableBackupMode", "true")])
        .default("false"),
    Setting::new("storage.upgrade", Bool, "Upgrade the data files.")
        .flags(&[constant_flag("upgrade", "true")])
        .ignored("use the command quireFinalizeUpgrade"),
    tuning(
        "storage.wiredTiger.engineConfig.journalCompressor",
        Choice(&["none", "snappy", "zlib", "zstd"]),
        "Journal compressor.",
    )
    .flags(&[takes("wiredTigerJournalCompressor")]),
    tuning(
        "storage.wiredTiger.engineConfig.directoryForIndexes",
        Bool,
        "Store indexes in a separate directory.",
    )
    .flags(&[constant_flag("wiredTigerDirectoryForIndexes", "true")]),
    tuning(
        "storage.wiredTiger.engineConfig.maxCacheOverflowFileSizeGB",
        Float { min: 0.0, max: 1e9 },
        "Maximum size of the cache overflow file, in GB.",
    )
    .flags(&[takes("wiredTigerMaxCacheOverflowFileSizeGB")]),
    tuning(
        "storage.wiredTiger.engineConfig.zstdCompressionLevel",
        Int { min: 1, max: 22 },
        "zstd compression level.",
    )
    .flags(&[takes("zstdDefaultCompressionLevel")]),
    tuning(
        "storage.wiredTiger.engineConfig.statisticsLogDelaySecs",
        COUNT,
        "Interval between statistics log entries, in seconds.",
    )
    .flags(&[takes("wiredTigerStatisticsLogDelaySecs")]),
    tuning(
        "storage.wiredTiger.engineConfig.configString",
        Text,
        "WiredTiger engine configuration string.",
    )
    .flags(&[takes("wiredTigerEngineConfigString")]),
    tuning(
        "storage.wiredTiger.collectionConfig.blockCompressor",
        Choice(&["none", "snappy", "zlib", "zstd"]),
        "Block compressor for collections.",
    )
    .flags(&[takes("wiredTigerCollectionBlockCompressor")]),
    tuning(
        "storage.wiredTiger.collectionConfig.configString",
        Text,
        "WiredTiger configuration string for collections.",
    )
    .flags(&[takes("wiredTigerCollectionConfigString")]),
    Setting::new(
        "storage.wiredTiger.indexConfig.prefixCompression",
        Bool,
        "Compress common prefixes of index keys.",
    )
    .flags(&[FlagSpelling {
        name: "wiredTigerIndexPrefixCompression",
        value_source: FlagValue::Optional("true"),
    }])
    .ignored(NOT_WIREDTIGER),
    tuning(
        "storage.wiredTiger.indexConfig.configString",
        Text,
        "WiredTiger configuration string for indexes.",
    )
    .flags(&[takes("wiredTigerIndexConfigString")]),
    Setting::new(
        "storage.inMemory.engineConfig.inMemorySizeGB",
        Float { min: 0.01, max: 10_000.0 },
        "Memory limit of the in-memory engine, in GB.",
    )
    .flags(&[takes("inMemorySizeGB")])
    .ignored("the in-memory engine has no size limit"),
    tuning(
        "storage.inMemory.engineConfig.statisticsLogDelaySecs",
        COUNT,
        "Interval between statistics log entries, in seconds.",
    )
    .flags(&[takes("inMemoryStatisticsLogDelaySecs")]),
    // ---- memory
    Setting::new(
        "memory.limitGB",
        Float { min: 0.25, max: 100_000.0 },
        "Memory limit in GB for the whole server, including caches, search and scripts. Near the \
         limit, caches shrink, queries spill, and the largest operations are cancelled. Defaults to \
         the container's limit, or else to all RAM.",
    )
    .flags(&[takes("memoryLimitGB")]),
    Setting::new(
        "memory.requestsGB",
        Float { min: 0.125, max: 10_000.0 },
        "The share of the memory limit, in GB, for requests: operations, scripts, messages, \
         cursors and transactions. One transaction may write up to a quarter of it. Defaults to a \
         quarter of the limit, at most the cache size if that is set, and at least 0.125.",
    )
    .flags(&[takes("requestMemoryGB")]),
    Setting::new(
        "memory.spillGB",
        Float { min: 0.001, max: 1_000_000.0 },
        "Disk space limit in GB for the temporary files of all sorts, groups, joins and idle \
         cursors. A query that would exceed it fails. Defaults to a quarter of the disk.",
    )
    .flags(&[takes("spillGB")]),
    // ---- compatibility
    Setting::new(
        "compatibility.emulateVersion",
        Text,
        "MongoDB version to emulate, from 4.0 to 9.0.",
    )
    .flags(&[takes("emulateVersion")])
    .default("8.0"),
    // ---- storage.bucket
    Setting::new(
        "storage.bucket.url",
        Text,
        "Preview: keep table files in this directory or in s3://bucket/prefix, cached on disk.",
    )
    .flags(&[takes("bucketUrl")]),
    Setting::new(
        "storage.bucket.cacheGB",
        Float { min: 0.0, max: 100_000.0 },
        "Local disk space for table files, in GB. By default, half of the disk.",
    )
    .flags(&[takes("bucketCacheGB")]),
    Setting::new(
        "storage.bucket.graceSeconds",
        POSITIVE,
        "Time for which the bucket keeps the objects of a removed member or an earlier process.",
    )
    .flags(&[takes("bucketGraceSeconds")])
    .default("86400"),
    Setting::new(
        "storage.bucket.stressTest",
        Bool,
        "For tests: flush every second, and cache no blocks in memory.",
    )
    .flags(&[constant_flag("bucketStressTest", "true")])
    .default("false"),
    // ---- backup
    Setting::new(
        "backup.url",
        Text,
        "Back up continuously to this directory or to s3://bucket/prefix.",
    )
    .flags(&[takes("backupUrl")]),
    Setting::new("backup.keyFile", Path, "Encrypt the backup with the key in this file.")
        .flags(&[takes("backupKeyFile")]),
    Setting::new(
        "backup.time",
        Text,
        "RFC 3339 time or cluster time that --queryableBackupMode serves. The latest by default.",
    )
    .flags(&[takes("backupTime")]),
    Setting::new(
        "backup.keepDays",
        Float { min: 0.0001, max: 100_000.0 },
        "Number of days for which every point in time stays restorable.",
    )
    .flags(&[takes("backupKeepDays")])
    .default("7"),
    Setting::new(
        "backup.holdLogGB",
        Float { min: 0.0, max: 10_000.0 },
        "Maximum size of the log that is retained while the backup destination is unavailable, in \
         GB. Also limited to a third of the free disk space.",
    )
    .flags(&[takes("backupHoldLogGB")])
    .default("10"),
    // ---- systemLog
    Setting::new("systemLog.verbosity", Verbosity, "Log verbosity; -v to -vvvvv.")
        .flags(&[FlagSpelling { name: "verbose", value_source: FlagValue::Optional("v") }])
        .default("0"),
    Setting::new(COMPONENTS, Components, "Log verbosity of an individual component."),
    Setting::new("systemLog.quiet", Bool, "Do not log connection events.")
        .flags(&[constant_flag("quiet", "true")])
        .default("false"),
    Setting::new("systemLog.traceAllExceptions", Bool, "Log every exception.")
        .flags(&[constant_flag("traceExceptions", "true")])
        .ignored("Quire does not use exceptions"),
    Setting::new("systemLog.destination", Choice(&["file", "syslog"]), "Log destination.")
        .flags(&[constant_flag("syslog", "syslog")])
        .rejected(&["file"], "only standard output and files are supported"),
    Setting::new("systemLog.syslogFacility", Text, "Syslog facility.")
        .flags(&[takes("syslogFacility")])
        .ignored("syslog is not supported"),
    Setting::new("systemLog.path", Path, "Log file; defaults to standard output.")
        .flags(&[takes("logpath")]),
    Setting::new(
        "systemLog.format",
        Choice(&["auto", "json"]),
        "Log format. auto prints a summary, warnings and errors as plain text on a terminal, \
         and JSON elsewhere or with --verbose.",
    )
    .flags(&[takes("logFormat")])
    .default("auto"),
    Setting::new("systemLog.logAppend", Bool, "Append to an existing log file.")
        .flags(&[constant_flag("logappend", "true")])
        .default("false"),
    Setting::new("systemLog.logRotate", Choice(&["rename", "reopen"]), "Log rotation behaviour.")
        .flags(&[takes("logRotate")])
        .default("rename"),
    Setting::new(
        "systemLog.timeStampFormat",
        Choice(&["iso8601-utc", "iso8601-local"]),
        "Format of log timestamps.",
    )
    .flags(&[takes("timeStampFormat")])
    .ignored("log timestamps are always in UTC"),
    // ---- processManagement
    Setting::new("processManagement.fork", Bool, "Run in the background as a daemon.")
        .flags(&[constant_flag("fork", "true")])
        .default("false"),
    Setting::new("processManagement.pidFilePath", Path, "File to write the process id to.")
        .flags(&[takes("pidfilepath")]),
    Setting::new("processManagement.timeZoneInfo", Path, "Path of the time zone database.")
        .flags(&[takes("timeZoneInfo")])
        .ignored("the time zone database is built in"),
    Setting::new(
        "processManagement.shutdown",
        Bool,
        "Shut down the server that uses this dbpath and wait for it to exit.",
    )
    .flags(&[constant_flag("shutdown", "true")])
    .default("false"),
    Setting::new(
        "processManagement.checkHealth",
        Bool,
        "Check the health of the server on this HTTP port; exit with status 0 if it is alive.",
    )
    .flags(&[constant_flag("checkHealth", "true")])
    .default("false"),
    Setting::new(
        "processManagement.endWithInput",
        Bool,
        "Shut down when standard input is closed, for example when the parent process exits.",
    )
    .flags(&[constant_flag("endWithInput", "true")])
    .default("false"),
    // ---- security
    Setting::new(
        AUTHORIZATION,
        Choice(&["disabled", "enabled"]),
        "Require clients to authenticate.",
    )
    .flags(&[constant_flag("auth", "enabled"), constant_flag("noauth", "disabled")]),
    Setting::new(
        KEY_FILE,
        Path,
        "Key file for authentication between members. Also enables access control, unless \
         security.authorization is disabled.",
    )
    .flags(&[takes("keyFile")]),
    Setting::new(
        KEY,
        Secret,
        "Shared key for authentication between members, as an alternative to a key file. In \
         containers, set it with the environment variable QUIRE_SECURITY_KEY.",
    ),
    Setting::new(
        "security.clusterAuthMode",
        Choice(&["keyFile", "sendKeyFile", "sendX509", "x509"]),
        "Authentication method between members.",
    )
    .flags(&[takes("clusterAuthMode")]),
    Setting::new(
        TRANSITION,
        Bool,
        "Accept both authenticated and unauthenticated clients, for a rolling upgrade to access \
         control.",
    )
    .flags(&[constant_flag("transitionToAuth", "true")]),
    Setting::new(
        "security.clusterIpSourceAllowlist",
        List,
        "Addresses from which members may connect.",
    )
    .flags(&[takes("clusterIpSourceAllowlist"), takes("clusterIpSourceWhitelist")])
    .aliases(&[alias("security.clusterIpSourceWhitelist")])
    .rejected(&[], NO_SOURCE_CHECK),
    Setting::new(JAVASCRIPT, Bool, "Enable server-side JavaScript in queries and mapReduce.")
        .flags(&[constant_flag("noscripting", "false")])
        .default("true"),
    Setting::new("security.redactClientLogData", Bool, "Redact client data from the log.")
        .flags(&[constant_flag("redactClientLogData", "true")])
        .default("false"),
    // ---- auditLog
    Setting::new(
        "auditLog.destination",
        Choice(&["file", "console", "syslog"]),
        "Enable auditing of logins, authorisation failures and administrative changes, and select \
         the destination.",
    )
    .flags(&[takes("auditDestination")])
    .rejected(
        &["file", "console"],
        "only a file or standard output is supported as the audit log destination",
    ),
    Setting::new("auditLog.path", Path, "Audit log file.").flags(&[takes("auditPath")]),
    Setting::new("auditLog.format", Choice(&["JSON", "BSON"]), "Format of the audit log file.")
        .flags(&[takes("auditFormat")]),
    Setting::new(
        "auditLog.filter",
        Text,
        "Filter that selects audit events, such as { atype: \"dropUser\" }.",
    )
    .flags(&[takes("auditFilter")]),
    Setting::new("auditLog.schema", Choice(&["mongo", "OCSF"]), "Schema of audit events.")
        .flags(&[takes("auditSchema")])
        .rejected(&["mongo"], "only MongoDB's own audit event schema ('mongo') is supported"),
    Setting::new(
        "auditLog.runtimeConfiguration",
        Bool,
        "Allow changing the audit filter at run time.",
    )
    .flags(&[constant_flag("auditRuntimeConfiguration", "true")])
    .rejected(DISABLED_VALUES, "the audit filter can only be set at startup"),
    // ---- operationProfiling
    Setting::new(
        "operationProfiling.mode",
        Choice(&["off", "slowOp", "all"]),
        "Database profiler mode: off, slowOp or all (0, 1 or 2 on the command line).",
    )
    .flags(&[FlagSpelling { name: "profile", value_source: FlagValue::Mapped(PROFILE_LEVELS) }])
    .default("off"),
    Setting::new(
        "operationProfiling.slowOpThresholdMs",
        ANY_INT,
        "Slow operation threshold, in milliseconds.",
    )
    .flags(&[takes("slowms")])
    .default("100"),
    Setting::new(
        "operationProfiling.slowOpSampleRate",
        Float { min: 0.0, max: 1.0 },
        "Fraction of slow operations to log.",
    )
    .flags(&[takes("slowOpSampleRate")])
    .default("1.0"),
    Setting::new(
        "operationProfiling.filter",
        Text,
        "Filter that selects the operations to profile.",
    )
    .flags(&[takes("profileFilter")])
    .ignored(
        "the profiler filter cannot be set at startup; only slowOpThresholdMs and \
         slowOpSampleRate apply",
    ),
    // ---- replication and sharding
    Setting::new(
        SET_NAME,
        Text,
        "Replica set name, optionally with seed members: name/host:port,host:port.",
    )
    .flags(&[takes("replSet")])
    .aliases(&[alias("replication.replSet")]),
    Setting::new(
        "replication.initiate",
        List,
        "Initiate the replica set automatically with these members (host:port each). The first \
         member does so once all are reachable and none belongs to a set.",
    )
    .flags(&[takes("replSetInitiate")]),
    Setting::new(
        "replication.restartFromCopy",
        Bool,
        "Restart the replica set if the data directories of all members are copies, and all have \
         this option. Writes made after the copies were taken are lost, and the original replica \
         set must not be running.",
    )
    .flags(&[constant_flag("restartFromCopy", "true")])
    .default("false"),
    Setting::new(
        "replication.advertise",
        Text,
        "Address (host:port or name/host:port) at which a server without replSet advertises \
         itself as a single-node replica set. With the value 'none', the server appears as a \
         standalone with the same features, and clients keep the address they connected to. \
         Defaults to a replica set if only local clients can connect, and to a standalone \
         otherwise.",
    )
    .flags(&[takes("advertise")]),
    Setting::new(
        "replication.standalone",
        Bool,
        "Reject transactions, retryable writes and change streams, as mongod does without replSet.",
    )
    .flags(&[constant_flag("standalone", "true")])
    .default("false"),
    Setting::new(
        "replication.oplogSizeMB",
        POSITIVE,
        "Oplog size in MB. Defaults to 5% of free disk space (990 to 51200) on a replica set \
         member, and to 64 otherwise. Applies only at the first start; use replSetResizeOplog to \
         change it later.",
    )
    .flags(&[takes("oplogSize")]),
    Setting::new("replication.enableMajorityReadConcern", Bool, "Enable majority read concern.")
        .flags(&[FlagSpelling {
            name: "enableMajorityReadConcern",
            value_source: FlagValue::Optional("true"),
        }])
        .ignored("majority read concern is always enabled"),
    Setting::new(
        "sharding.clusterRole",
        Choice(&["shardsvr", "configsvr"]),
        "Role in a sharded cluster.",
    )
    .flags(&[constant_flag("shardsvr", "shardsvr"), constant_flag("configsvr", "configsvr")])
    .ignored(NO_ROLE),
    Setting::new("sharding.archiveMovedChunks", Bool, "Archive chunks after migration.")
        .flags(&[constant_flag("moveParanoia", "true"), constant_flag("noMoveParanoia", "false")])
        .ignored(NO_SHARDING),
    // ---- server parameters
    Setting::new(PARAMETERS, Parameters, "Server parameters; the flag may be repeated.")
        .flags(&[takes("setParameter")]),
];

/// Log components with their own verbosity: configuration path, and name in log lines.
pub const LOG_COMPONENTS: &[(&str, &str)] = &[
    ("accessControl", "ACCESS"),
    ("assert", "ASSERT"),
    ("command", "COMMAND"),
    ("control", "CONTROL"),
    ("executor", "EXECUTOR"),
    ("ftdc", "FTDC"),
    ("geo", "GEO"),
    ("index", "INDEX"),
    ("network", "NETWORK"),
    ("network.asio", "ASIO"),
    ("network.bridge", "BRIDGE"),
    ("network.connectionPool", "CONNPOOL"),
    ("query", "QUERY"),
    ("query.rejected", "QUERYREJ"),
    ("queryStats", "QUERYSTATS"),
    ("replication", "REPL"),
    ("replication.election", "ELECTION"),
    ("replication.heartbeats", "REPL_HB"),
    ("replication.initialSync", "INITSYNC"),
    ("replication.rollback", "ROLLBACK"),
    ("sharding", "SHARDING"),
    ("storage", "STORAGE"),
    ("storage.journal", "JOURNAL"),
    ("storage.recovery", "RECOVERY"),
    ("storage.wt", "WT"),
    ("test", "TEST"),
    ("transaction", "TXN"),
    ("write", "WRITE"),
];

pub(crate) fn by_key(key: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.key == key)
}

/// Looks up a setting by its key or an alias. For an alias, also returns the table that maps the
/// alias's values to the setting's values.
pub(crate) fn by_path(
    path: &str,
) -> Option<(&'static Setting, &'static [(&'static str, &'static str)])> {
    if let Some(setting) = by_key(path) {
        return Some((setting, &[]));
    }
    SETTINGS.iter().find_map(|setting| {
        let alias = setting.aliases.iter().find(|alias| alias.key == path)?;
        Some((setting, alias.values))
    })
}

pub(crate) fn by_flag(name: &str) -> Option<(&'static Setting, &'static FlagSpelling)> {
    SETTINGS.iter().find_map(|setting| {
        let spelling = setting.flags.iter().find(|spelling| spelling.name == name)?;
        Some((setting, spelling))
    })
}
