//! Every setting there is, once: its paths, flags, kind, default, and whether it does something.
//!
//! Adding a setting means adding a row here and a field in [`crate::Settings`] that reads it.

use crate::setting::SettingKind::{
    Bool, Choice, Components, Float, Int, List, Parameters, Path, Secret, Text, Verbosity,
};
use crate::setting::{Alias, FlagSpelling, Gives, Setting, alias, means, takes};

/// The path under which server parameters live.
pub(crate) const PARAMETERS: &str = "setParameter";

pub(crate) const JAVASCRIPT: &str = "security.javascriptEnabled";
pub(crate) const AUTHORIZATION: &str = "security.authorization";
pub(crate) const INIT_SCRIPTS: &str = "storage.initScripts";
pub(crate) const TRANSITION: &str = "security.transitionToAuth";
pub(crate) const KEY_FILE: &str = "security.keyFile";
pub(crate) const KEY: &str = "security.key";
pub(crate) const SET_NAME: &str = "replication.replSetName";
/// The section of encryption, and the row that switches it on.
pub(crate) const TLS: &str = "net.tls.";
pub(crate) const TLS_MODE: &str = "net.tls.mode";
/// The path under which the log's components live.
pub(crate) const COMPONENTS: &str = "systemLog.component";

const PORT: crate::SettingKind = Int { min: 0, max: 65_535 };
const COUNT: crate::SettingKind = Int { min: 0, max: i32::MAX as i64 };
const ANY_INT: crate::SettingKind = Int { min: i32::MIN as i64, max: i32::MAX as i64 };
const POSITIVE: crate::SettingKind = Int { min: 1, max: i32::MAX as i64 };

const NO_CHOICE_OF_CIPHERS: &str =
    "the cipher suites of TLS 1.2 and 1.3 that are held to be safe are offered, and no others";
const NO_CERTIFIED_CIPHERS: &str = "the cryptography of this server has no certificate of FIPS 140";
const NO_CERTIFICATE_STORE: &str =
    "certificates come from files: net.tls.certificateKeyFile and net.tls.clusterFile";
const NO_CHOICE_OF_MEMBERS: &str =
    "members are known by O, OU and DC of this server's own certificate";
const NO_SOURCE_CHECK: &str = "connections are accepted from every address in this version";
const NO_SHARDING: &str = "there is no sharding";
const NO_ROLE: &str = "there is no sharding: this server is no part of a sharded cluster";
const OWN_STORAGE: &str = "the storage engine is not WiredTiger and tunes this itself";
const ALWAYS_DURABLE: &str = "every acknowledged write is already on disk";

const OFF_WORDS: &[&str] = &["false"];
const TLS_MODES: &[&str] = &["disabled", "allowTLS", "preferTLS", "requireTLS"];
const SSL_MODES: &[(&str, &str)] = &[
    ("disabled", "disabled"),
    ("allowSSL", "allowTLS"),
    ("preferSSL", "preferTLS"),
    ("requireSSL", "requireTLS"),
];
const PROFILE_LEVELS: &[(&str, &str)] = &[("0", "off"), ("1", "slowOp"), ("2", "all")];

/// A row that tunes WiredTiger.
const fn tuning(key: &'static str, kind: crate::SettingKind, meaning: &'static str) -> Setting {
    Setting::new(key, kind, meaning).ignored(OWN_STORAGE)
}

/// Every setting, grouped as in the configuration file.
pub const SETTINGS: &[Setting] = &[
    // ---- net
    Setting::new("net.port", PORT, "Port for clients; 0 picks a free one.")
        .flags(&[takes("port")])
        .default("27017"),
    Setting::new("net.bindIp", List, "Addresses to listen on, separated by commas; * is all.")
        .flags(&[takes("bind_ip"), means("bind_ip_all", "*")])
        .aliases(&[Alias { key: "net.bindIpAll", values: &[("true", "*"), ("false", "")] }])
        .default("localhost"),
    Setting::new("net.ipv6", Bool, "Listen on IPv6 addresses too.")
        .flags(&[means("ipv6", "true")])
        .default("false"),
    Setting::new("net.listenBacklog", POSITIVE, "Connections the kernel queues for us.")
        .flags(&[takes("listenBacklog")]),
    Setting::new(
        "net.maxIncomingConnections",
        Int { min: 5, max: 1_000_000 },
        "Client connections at one time.",
    )
    .flags(&[takes("maxConns")])
    .default("1000000"),
    Setting::new(
        "net.maxIncomingConnectionsOverride",
        List,
        "Addresses and ranges (10.0.0.0/8) from which clients connect beyond maxIncomingConnections.",
    ),
    Setting::new("net.wireObjectCheck", Bool, "Check documents as they arrive.")
        .flags(&[means("objcheck", "true"), means("noobjcheck", "false")])
        .ignored("every message is checked, always"),
    Setting::new("net.serviceExecutor", Text, "How connections are served.")
        .flags(&[takes("serviceExecutor")])
        .ignored("connections are tasks of one runtime"),
    Setting::new("net.compression.compressors", List, "Compressors offered; disabled is none.")
        .flags(&[takes("networkMessageCompressors")])
        .default("snappy,zstd,zlib"),
    Setting::new("net.unixDomainSocket.enabled", Bool, "Listen on a Unix socket.")
        .flags(&[means("nounixsocket", "false")])
        .default("true"),
    Setting::new("net.unixDomainSocket.pathPrefix", Path, "Directory of the Unix socket.")
        .flags(&[takes("unixSocketPrefix")])
        .default("/tmp"),
    Setting::new("net.unixDomainSocket.filePermissions", Text, "Mode of the Unix socket, octal.")
        .flags(&[takes("filePermissions")])
        .default("0700"),
    Setting::new(
        "net.http.port",
        PORT,
        "Port for status, health and metrics over HTTP; off unless set.",
    )
    .flags(&[takes("httpPort")]),
    Setting::new(
        "net.http.RESTInterfaceEnabled",
        Bool,
        "Serve status, health and metrics over HTTP; 1000 above the port for clients unless \
         net.http.port says where.",
    )
    .flags(&[means("rest", "true")])
    .default("false"),
    Setting::new("net.http.bindIp", Text, "Address of the HTTP port.")
        .flags(&[takes("httpBindIp")])
        .default("127.0.0.1"),
    // ---- net.tls
    Setting::new(
        TLS_MODE,
        Choice(TLS_MODES),
        "Encrypt connections. allowTLS takes clients with and without it, preferTLS speaks it to other \
         members too, requireTLS takes nobody without it but those who come over the Unix socket. \
         setParameter moves on from one to the next.",
    )
    .flags(&[
        takes("tlsMode"),
        FlagSpelling { name: "sslMode", gives: Gives::Mapped(SSL_MODES) },
        means("tlsOnNormalPorts", "requireTLS"),
        means("sslOnNormalPorts", "requireTLS"),
    ])
    .aliases(&[Alias { key: "net.ssl.mode", values: SSL_MODES }]),
    Setting::new(
        "net.tls.certificateKeyFile",
        Path,
        "Certificate of this server and its key, PEM, with the certificates between it and its \
         authority.",
    )
    .flags(&[takes("tlsCertificateKeyFile"), takes("sslPEMKeyFile")])
    .aliases(&[alias("net.ssl.PEMKeyFile")]),
    Setting::new("net.tls.certificateKeyFilePassword", Secret, "Password of the key.")
        .flags(&[takes("tlsCertificateKeyFilePassword"), takes("sslPEMKeyPassword")])
        .aliases(&[alias("net.ssl.PEMKeyPassword")]),
    Setting::new(
        "net.tls.clusterFile",
        Path,
        "Certificate and key to show other members that this server connects to; that of \
         certificateKeyFile unless set.",
    )
    .flags(&[takes("tlsClusterFile"), takes("sslClusterFile")])
    .aliases(&[alias("net.ssl.clusterFile")]),
    Setting::new("net.tls.clusterPassword", Secret, "Password of the key in clusterFile.")
        .flags(&[takes("tlsClusterPassword"), takes("sslClusterPassword")])
        .aliases(&[alias("net.ssl.clusterPassword")]),
    Setting::new(
        "net.tls.CAFile",
        Path,
        "Authorities whose certificates are believed, PEM. Clients need one of theirs, too.",
    )
    .flags(&[takes("tlsCAFile"), takes("sslCAFile")])
    .aliases(&[alias("net.ssl.CAFile")]),
    Setting::new(
        "net.tls.clusterCAFile",
        Path,
        "Authorities of those who connect to this server, where they are others than in CAFile.",
    )
    .flags(&[takes("tlsClusterCAFile"), takes("sslClusterCAFile")])
    .aliases(&[alias("net.ssl.clusterCAFile")]),
    Setting::new(
        "net.tls.CRLFile",
        Path,
        "Certificates that their authorities have revoked, PEM; needs a list of each authority.",
    )
    .flags(&[takes("tlsCRLFile"), takes("sslCRLFile")])
    .aliases(&[alias("net.ssl.CRLFile")]),
    Setting::new(
        "net.tls.disabledProtocols",
        List,
        "Versions that are not offered: TLS1_2 or TLS1_3. Older ones never are.",
    )
    .flags(&[takes("tlsDisabledProtocols"), takes("sslDisabledProtocols")])
    .aliases(&[alias("net.ssl.disabledProtocols")]),
    Setting::new(
        "net.tls.logVersions",
        List,
        "Versions of which each connection is logged: TLS1_2, TLS1_3.",
    )
    .flags(&[takes("tlsLogVersions")]),
    Setting::new(
        "net.tls.allowConnectionsWithoutCertificates",
        Bool,
        "Take clients that show no certificate.",
    )
    .flags(&[
        means("tlsAllowConnectionsWithoutCertificates", "true"),
        means("tlsWeakCertificateValidation", "true"),
        means("sslAllowConnectionsWithoutCertificates", "true"),
        means("sslWeakCertificateValidation", "true"),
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
        "Take certificates of other members that are for other hosts.",
    )
    .flags(&[
        means("tlsAllowInvalidHostnames", "true"),
        means("sslAllowInvalidHostnames", "true"),
    ])
    .aliases(&[alias("net.ssl.allowInvalidHostnames")])
    .default("false"),
    Setting::new(
        "net.tls.allowInvalidCertificates",
        Bool,
        "Take certificates that nobody vouches for. Nobody can log in with one.",
    )
    .flags(&[
        means("tlsAllowInvalidCertificates", "true"),
        means("sslAllowInvalidCertificates", "true"),
    ])
    .aliases(&[alias("net.ssl.allowInvalidCertificates")])
    .default("false"),
    Setting::new("net.tls.FIPSMode", Bool, "Use only cryptography that FIPS 140 has certified.")
        .flags(&[means("tlsFIPSMode", "true"), means("sslFIPSMode", "true")])
        .aliases(&[alias("net.ssl.FIPSMode")])
        .refused(OFF_WORDS, NO_CERTIFIED_CIPHERS),
    Setting::new("net.tls.tlsCipherConfig", Text, "Cipher suites in the words of OpenSSL.")
        .flags(&[takes("tlsCipherConfig"), takes("sslCipherConfig")])
        .aliases(&[alias("net.ssl.sslCipherConfig")])
        .refused(&[], NO_CHOICE_OF_CIPHERS),
    Setting::new("net.tls.certificateSelector", Text, "Certificate in the system's own store.")
        .flags(&[takes("tlsCertificateSelector"), takes("sslCertificateSelector")])
        .aliases(&[alias("net.ssl.certificateSelector")])
        .refused(&[], NO_CERTIFICATE_STORE),
    Setting::new(
        "net.tls.clusterCertificateSelector",
        Text,
        "Certificate for other members in the system's own store.",
    )
    .flags(&[takes("tlsClusterCertificateSelector"), takes("sslClusterCertificateSelector")])
    .aliases(&[alias("net.ssl.clusterCertificateSelector")])
    .refused(&[], NO_CERTIFICATE_STORE),
    Setting::new(
        "net.tls.clusterAuthX509.attributes",
        Text,
        "What the subject of a member's certificate has.",
    )
    .flags(&[takes("tlsClusterAuthX509Attributes")])
    .refused(&[], NO_CHOICE_OF_MEMBERS),
    Setting::new(
        "net.tls.clusterAuthX509.extensionValue",
        Text,
        "What the extension for members in a member's certificate says.",
    )
    .flags(&[takes("tlsClusterAuthX509ExtensionValue")])
    .refused(&[], NO_CHOICE_OF_MEMBERS),
    // ---- storage
    Setting::new("storage.dbPath", Path, "Directory of the data.")
        .flags(&[takes("dbpath")])
        .default("/data/db"),
    Setting::new(
        "storage.engine",
        Choice(&["wiredTiger", "inMemory", "ephemeralForTest"]),
        "wiredTiger is the durable engine (RocksDB here); the others keep nothing on disk.",
    )
    .flags(&[takes("storageEngine")])
    .default("wiredTiger"),
    Setting::new(
        "storage.wiredTiger.engineConfig.cacheSizeGB",
        Float { min: 0.25, max: 10_000.0 },
        "Memory for cached data blocks.",
    )
    .flags(&[takes("wiredTigerCacheSizeGB")]),
    Setting::new("storage.directoryPerDB", Bool, "One directory per database.")
        .flags(&[means("directoryperdb", "true")])
        .ignored("all databases share one store"),
    Setting::new("storage.syncPeriodSecs", Float { min: 0.0, max: 1e9 }, "Seconds between syncs.")
        .flags(&[takes("syncdelay")])
        .ignored(ALWAYS_DURABLE),
    Setting::new("storage.journal.enabled", Bool, "Keep a journal.")
        .flags(&[means("journal", "true"), means("nojournal", "false")])
        .ignored(ALWAYS_DURABLE),
    Setting::new(
        "storage.journal.commitIntervalMs",
        Int { min: 1, max: 500 },
        "Milliseconds between journal syncs.",
    )
    .flags(&[takes("journalCommitInterval")])
    .ignored(ALWAYS_DURABLE),
    Setting::new(
        "storage.oplogMinRetentionHours",
        Float { min: 0.0, max: 1e9 },
        "Hours that a server keeps its log at least, however large it is.",
    )
    .flags(&[takes("oplogMinRetentionHours")]),
    Setting::new(
        INIT_SCRIPTS,
        Path,
        "Directory of scripts (*.js, as for mongosh) that a new server runs before it lets anybody in.",
    )
    .flags(&[takes("initScripts")]),
    Setting::new("storage.repair", Bool, "Recover and check all data, report damage, and exit.")
        .flags(&[means("repair", "true")])
        .default("false"),
    Setting::new(
        "storage.discardLogFrom",
        Int { min: 1, max: i64::MAX },
        "Discard this log entry, which cannot be applied, and all later ones. Implies --repair.",
    )
    .flags(&[takes("discardLogFrom")]),
    Setting::new("storage.restore", Bool, "Finish a selective restore.")
        .flags(&[means("restore", "true")])
        .refused(OFF_WORDS, "there is no selective restore"),
    Setting::new("storage.queryableBackupMode", Bool, "Serve a backup, read only.")
        .flags(&[means("queryableBackupMode", "true")])
        .refused(OFF_WORDS, "there is no read-only mode"),
    Setting::new("storage.upgrade", Bool, "Upgrade the data files.")
        .flags(&[means("upgrade", "true")])
        .ignored("data files need no separate upgrade"),
    tuning(
        "storage.wiredTiger.engineConfig.journalCompressor",
        Choice(&["none", "snappy", "zlib", "zstd"]),
        "Compression of the journal.",
    )
    .flags(&[takes("wiredTigerJournalCompressor")]),
    tuning(
        "storage.wiredTiger.engineConfig.directoryForIndexes",
        Bool,
        "A directory for indexes alone.",
    )
    .flags(&[means("wiredTigerDirectoryForIndexes", "true")]),
    tuning(
        "storage.wiredTiger.engineConfig.maxCacheOverflowFileSizeGB",
        Float { min: 0.0, max: 1e9 },
        "Size of the cache's overflow file.",
    )
    .flags(&[takes("wiredTigerMaxCacheOverflowFileSizeGB")]),
    tuning(
        "storage.wiredTiger.engineConfig.zstdCompressionLevel",
        Int { min: 1, max: 22 },
        "Level of zstd compression.",
    )
    .flags(&[takes("zstdDefaultCompressionLevel")]),
    tuning(
        "storage.wiredTiger.engineConfig.statisticsLogDelaySecs",
        COUNT,
        "Seconds between statistics.",
    )
    .flags(&[takes("wiredTigerStatisticsLogDelaySecs")]),
    tuning("storage.wiredTiger.engineConfig.configString", Text, "Options of the engine.")
        .flags(&[takes("wiredTigerEngineConfigString")]),
    tuning(
        "storage.wiredTiger.collectionConfig.blockCompressor",
        Choice(&["none", "snappy", "zlib", "zstd"]),
        "Compression of collections.",
    )
    .flags(&[takes("wiredTigerCollectionBlockCompressor")]),
    tuning("storage.wiredTiger.collectionConfig.configString", Text, "Options of collections.")
        .flags(&[takes("wiredTigerCollectionConfigString")]),
    Setting::new(
        "storage.wiredTiger.indexConfig.prefixCompression",
        Bool,
        "Compress common prefixes of index keys.",
    )
    .flags(&[FlagSpelling {
        name: "wiredTigerIndexPrefixCompression",
        gives: Gives::Optional("true"),
    }])
    .ignored(OWN_STORAGE),
    tuning("storage.wiredTiger.indexConfig.configString", Text, "Options of indexes.")
        .flags(&[takes("wiredTigerIndexConfigString")]),
    Setting::new(
        "storage.inMemory.engineConfig.inMemorySizeGB",
        Float { min: 0.01, max: 10_000.0 },
        "Memory for the in-memory engine.",
    )
    .flags(&[takes("inMemorySizeGB")])
    .ignored("the in-memory engine has no limit of its own"),
    tuning(
        "storage.inMemory.engineConfig.statisticsLogDelaySecs",
        COUNT,
        "Seconds between statistics.",
    )
    .flags(&[takes("inMemoryStatisticsLogDelaySecs")]),
    // ---- memory
    Setting::new(
        "memory.requestsGB",
        Float { min: 0.125, max: 10_000.0 },
        "Memory for all requests together: messages, replies, sorts, groups, cursors, scripts and \
         transactions, of which each may write a quarter of it. By default a quarter of the \
         machine's, no more than the cache if that is set, and at least 0.25.",
    )
    .flags(&[takes("requestMemoryGB")]),
    Setting::new(
        "memory.spillGB",
        Float { min: 0.001, max: 1_000_000.0 },
        "Disk space for the temporary files of all sorts, groups, joins and idle cursors together. \
         A query that would exceed it fails. By default a quarter of the disk.",
    )
    .flags(&[takes("spillGB")]),
    // ---- compatibility
    Setting::new(
        "compatibility.emulateVersion",
        Text,
        "MongoDB version to behave as, wherever a client can tell: 4.0 to 9.0.",
    )
    .flags(&[takes("emulateVersion")])
    .default("8.0"),
    // ---- recording
    Setting::new(
        "recording.path",
        Path,
        "Directory for a file of what clients ask and are answered, with test commands on: for quired replay and lint.",
    )
    .flags(&[takes("record")]),
    Setting::new("recording.sizeMB", POSITIVE, "Megabytes after which such a file is full.")
        .flags(&[takes("recordSizeMB")])
        .default("1024"),
    // ---- systemLog
    Setting::new("systemLog.verbosity", Verbosity, "How much to log; -v to -vvvvv.")
        .flags(&[FlagSpelling { name: "verbose", gives: Gives::Optional("v") }])
        .default("0"),
    Setting::new(COMPONENTS, Components, "Verbosity of one component of the log."),
    Setting::new("systemLog.quiet", Bool, "Leave connections out of the log.")
        .flags(&[means("quiet", "true")])
        .default("false"),
    Setting::new("systemLog.traceAllExceptions", Bool, "Log every exception.")
        .flags(&[means("traceExceptions", "true")])
        .ignored("there are no exceptions to trace"),
    Setting::new("systemLog.destination", Choice(&["file", "syslog"]), "Where the log goes.")
        .flags(&[means("syslog", "syslog")])
        .refused(&["file"], "the log goes to standard output or to a file"),
    Setting::new("systemLog.syslogFacility", Text, "Facility for syslog.")
        .flags(&[takes("syslogFacility")])
        .ignored("the log goes to standard output or to a file"),
    Setting::new("systemLog.path", Path, "File of the log; standard output unless set.")
        .flags(&[takes("logpath")]),
    Setting::new("systemLog.logAppend", Bool, "Go on in an old log file.")
        .flags(&[means("logappend", "true")])
        .default("false"),
    Setting::new("systemLog.logRotate", Choice(&["rename", "reopen"]), "How the log rotates.")
        .flags(&[takes("logRotate")])
        .default("rename"),
    Setting::new(
        "systemLog.timeStampFormat",
        Choice(&["iso8601-utc", "iso8601-local"]),
        "How the log tells the time.",
    )
    .flags(&[takes("timeStampFormat")])
    .ignored("the log always tells UTC"),
    // ---- processManagement
    Setting::new("processManagement.fork", Bool, "Go on in the background.")
        .flags(&[means("fork", "true")])
        .default("false"),
    Setting::new("processManagement.pidFilePath", Path, "File for the process id.")
        .flags(&[takes("pidfilepath")]),
    Setting::new("processManagement.timeZoneInfo", Path, "Time zone database.")
        .flags(&[takes("timeZoneInfo")])
        .ignored("the time zone database is built in"),
    Setting::new(
        "processManagement.shutdown",
        Bool,
        "Stop the server of this dbpath, and wait until it has ended.",
    )
    .flags(&[means("shutdown", "true")])
    .default("false"),
    Setting::new(
        "processManagement.checkHealth",
        Bool,
        "Ask the server of this HTTP port whether it is alive, and end with 0 if it is.",
    )
    .flags(&[means("checkHealth", "true")])
    .default("false"),
    Setting::new(
        "processManagement.endWithInput",
        Bool,
        "Stop when standard input ends, as it does with the process that has its other end.",
    )
    .flags(&[means("endWithInput", "true")])
    .default("false"),
    // ---- security
    Setting::new(AUTHORIZATION, Choice(&["disabled", "enabled"]), "Ask clients who they are.")
        .flags(&[means("auth", "enabled"), means("noauth", "disabled")]),
    Setting::new(
        KEY_FILE,
        Path,
        "File of the secret that members share. Clients are asked who they are too, unless \
         security.authorization says otherwise.",
    )
    .flags(&[takes("keyFile")]),
    Setting::new(
        KEY,
        Secret,
        "The secret itself instead of its file, for containers: QUIRE_SECURITY_KEY.",
    ),
    Setting::new(
        "security.clusterAuthMode",
        Choice(&["keyFile", "sendKeyFile", "sendX509", "x509"]),
        "How members prove who they are.",
    )
    .flags(&[takes("clusterAuthMode")]),
    Setting::new(TRANSITION, Bool, "Accept clients with and without a name.")
        .flags(&[means("transitionToAuth", "true")]),
    Setting::new("security.clusterIpSourceAllowlist", List, "Addresses members may come from.")
        .flags(&[takes("clusterIpSourceAllowlist"), takes("clusterIpSourceWhitelist")])
        .aliases(&[alias("security.clusterIpSourceWhitelist")])
        .refused(&[], NO_SOURCE_CHECK),
    Setting::new(JAVASCRIPT, Bool, "Run the scripts that queries and mapReduce bring.")
        .flags(&[means("noscripting", "false")])
        .default("true"),
    Setting::new("security.redactClientLogData", Bool, "Keep what clients send out of the log.")
        .flags(&[means("redactClientLogData", "true")])
        .default("false"),
    // ---- auditLog
    Setting::new(
        "auditLog.destination",
        Choice(&["file", "console", "syslog"]),
        "Keep an account of logins, refusals and changes of what matters, and where.",
    )
    .flags(&[takes("auditDestination")])
    .refused(&["file", "console"], "records go to a file or to standard output"),
    Setting::new("auditLog.path", Path, "File of the audit log.").flags(&[takes("auditPath")]),
    Setting::new("auditLog.format", Choice(&["JSON", "BSON"]), "Lines or documents in that file.")
        .flags(&[takes("auditFormat")]),
    Setting::new("auditLog.filter", Text, "Which records are wanted: { atype: \"dropUser\" }.")
        .flags(&[takes("auditFilter")]),
    Setting::new("auditLog.schema", Choice(&["mongo", "OCSF"]), "The form of the records.")
        .flags(&[takes("auditSchema")])
        .refused(&["mongo"], "records have MongoDB's own form"),
    Setting::new("auditLog.runtimeConfiguration", Bool, "Change the filter while it runs.")
        .flags(&[means("auditRuntimeConfiguration", "true")])
        .refused(OFF_WORDS, "the filter is that of the start"),
    // ---- operationProfiling
    Setting::new(
        "operationProfiling.mode",
        Choice(&["off", "slowOp", "all"]),
        "Which operations are profiled; 0, 1 or 2 as a flag.",
    )
    .flags(&[FlagSpelling { name: "profile", gives: Gives::Mapped(PROFILE_LEVELS) }])
    .default("off"),
    Setting::new(
        "operationProfiling.slowOpThresholdMs",
        ANY_INT,
        "From when on an operation is slow.",
    )
    .flags(&[takes("slowms")])
    .default("100"),
    Setting::new(
        "operationProfiling.slowOpSampleRate",
        Float { min: 0.0, max: 1.0 },
        "Share of slow operations that are logged.",
    )
    .flags(&[takes("slowOpSampleRate")])
    .default("1.0"),
    Setting::new("operationProfiling.filter", Text, "Which operations are profiled, as a filter.")
        .flags(&[takes("profileFilter")])
        .ignored("slowOpThresholdMs and slowOpSampleRate decide alone"),
    // ---- replication and sharding
    Setting::new(
        SET_NAME,
        Text,
        "Name of the replica set, and after a slash members to ask: name/host:port,host:port.",
    )
    .flags(&[takes("replSet")])
    .aliases(&[alias("replication.replSet")]),
    Setting::new(
        "replication.initiate",
        List,
        "Members of the set, host:port each; the first initiates it once all of them answer and \
         none belongs to a set.",
    )
    .flags(&[takes("replSetInitiate")]),
    Setting::new(
        "replication.advertise",
        Text,
        "Address by which clients reach a server without replSet, host:port, or name/host:port to name the \
         replica set of one that they see. With the word none they see a standalone, which does all the same, \
         and keep to the address that they know. When nothing is said: a set where only this machine can \
         connect, else a standalone.",
    )
    .flags(&[takes("advertise")]),
    Setting::new(
        "replication.standalone",
        Bool,
        "Refuse transactions, retryable writes and change streams, as mongod does without replSet.",
    )
    .flags(&[means("standalone", "true")])
    .default("false"),
    Setting::new(
        "replication.oplogSizeMB",
        POSITIVE,
        "Megabytes of its log that a server keeps. When nothing is said: 5 % of the free disk, 990 to \
         51200, on a member of a replica set, and 64 on a server without one. Counts at the first start; \
         later ones keep what there is, and replSetResizeOplog changes it.",
    )
    .flags(&[takes("oplogSize")]),
    Setting::new("replication.enableMajorityReadConcern", Bool, "Allow majority reads.")
        .flags(&[FlagSpelling {
            name: "enableMajorityReadConcern",
            gives: Gives::Optional("true"),
        }])
        .ignored("majority reads are always allowed"),
    Setting::new("sharding.clusterRole", Choice(&["shardsvr", "configsvr"]), "Role in a cluster.")
        .flags(&[means("shardsvr", "shardsvr"), means("configsvr", "configsvr")])
        .ignored(NO_ROLE),
    Setting::new("sharding.archiveMovedChunks", Bool, "Keep moved chunks.")
        .flags(&[means("moveParanoia", "true"), means("noMoveParanoia", "false")])
        .ignored(NO_SHARDING),
    // ---- server parameters
    Setting::new(PARAMETERS, Parameters, "Server parameters; the flag may be repeated.")
        .flags(&[takes("setParameter")]),
];

/// The components of the log that can have a verbosity of their own: path, and name in log lines.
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

/// The row with this path.
pub(crate) fn by_key(key: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.key == key)
}

/// The row with this path or older path, and the older path's words for its values.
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

/// The row that a flag sets.
pub(crate) fn by_flag(name: &str) -> Option<(&'static Setting, &'static FlagSpelling)> {
    SETTINGS.iter().find_map(|setting| {
        let spelling = setting.flags.iter().find(|spelling| spelling.name == name)?;
        Some((setting, spelling))
    })
}
