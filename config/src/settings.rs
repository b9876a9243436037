//! The typed settings and the consistency checks between them. Does no I/O or name resolution.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use config::{Config, Map, Value, ValueKind};

use crate::Tree;
use crate::audit::AuditSettings;
use crate::backup::{BackupSettings, QueryableBackupSettings};
use crate::bucket::BucketSettings;
use crate::cluster_auth::ClusterAuth;
use crate::error::InvalidConfig;
use crate::fields::SettingFields;
use crate::first_start::FirstStart;
use crate::replica_set::{ReplicaSetSetting, SingleNodeMode};
use crate::secret::SecretText;
use crate::support::Warning;
use crate::table::{
    AUTHORIZATION, COMPONENTS, INIT_SCRIPTS, JAVASCRIPT, KEY, KEY_FILE, SET_NAME, TRANSITION,
};
use crate::tls::TlsSettings;

/// The server's complete configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    pub net: Net,
    pub storage: Storage,
    pub log: SystemLog,
    pub process: Process,
    pub profiling: ProfilingSettings,
    pub security: Security,
    pub audit: Option<AuditSettings>,
    pub backup: Option<BackupSettings>,
    pub first_start: FirstStart,
    /// The MongoDB version to emulate. The server validates it.
    pub emulate_version: String,
    pub replica_set: Option<ReplicaSetSetting>,
    /// How the server presents itself when it has no replica set.
    pub single_node: SingleNodeMode,
    pub oplog: Oplog,
    /// Memory limit of the process; that of the container or the machine if `None`.
    pub memory_limit_bytes: Option<u64>,
    /// Memory limit for all client requests combined; chosen automatically if `None`.
    pub request_memory_bytes: Option<u64>,
    /// Disk space for the temporary files of all queries; by default a fraction of the disk.
    pub spill_bytes: Option<u64>,
    /// Server parameters by name, with unparsed values.
    pub parameters: BTreeMap<String, String>,
    /// Warnings about settings that were accepted but have no effect.
    pub warnings: Vec<Warning>,
    /// The command line, with passwords redacted.
    pub argv: Vec<String>,
    /// The explicitly set options, as reported by `getCmdLineOpts`.
    pub parsed: Tree,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Net {
    pub port: u16,
    /// Host names and addresses to listen on.
    pub addresses: Vec<String>,
    pub ipv6: bool,
    pub listen_backlog: Option<u32>,
    pub max_incoming_connections: u32,
    /// Addresses and CIDR ranges exempt from the connection limit.
    pub connections_override: Vec<String>,
    pub unix_sockets: Option<UnixSockets>,
    /// Wire compressors, in the order in which they are offered.
    pub compressors: Vec<CompressorName>,
    /// The HTTP address for health checks and metrics.
    pub http_address: Option<SocketAddr>,
    /// `None` if the console is disabled or there is no HTTP port.
    pub console: Option<ConsoleSettings>,
    pub tls: Option<TlsSettings>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsoleSettings {
    /// Additional host names by which browsers may reach the console.
    pub allowed_hosts: Vec<String>,
    /// Whether the console is served only on loopback addresses.
    pub is_local_only: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnixSockets {
    pub directory: PathBuf,
    /// Socket paths listed explicitly in `net.bindIp`.
    pub paths: Vec<PathBuf>,
    pub permissions: u32,
}

impl UnixSockets {
    /// Returns the default socket path for a port.
    #[must_use]
    pub fn path(&self, port: u16) -> PathBuf {
        self.directory.join(format!("mongodb-{port}.sock"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompressorName {
    /// No compression, for protocol tests.
    Noop,
    Snappy,
    Zlib,
    Zstd,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Storage {
    pub db_path: PathBuf,
    pub engine: StorageEngine,
    /// Block cache size; chosen automatically if `None`.
    pub cache_bytes: Option<u64>,
    /// Repair the data directory and exit instead of serving.
    pub repair: bool,
    /// `--discardLogFrom`: the index of the first Raft log entry that a repair discards.
    pub discard_log_from: Option<u64>,
    pub bucket: Option<BucketSettings>,
    /// If set, `Settings::backup` is `None`, so the server does not write to the backup.
    pub queryable_backup: Option<QueryableBackupSettings>,
}

impl Storage {
    /// Returns the data directory, or `None` for an in-memory engine.
    #[must_use]
    pub fn on_disk(&self) -> Option<&Path> {
        self.engine.is_durable().then_some(self.db_path.as_path())
    }
}

/// Oplog retention settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Oplog {
    pub size_mb: Option<u32>,
    pub min_retention_seconds: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StorageEngine {
    /// The durable engine (RocksDB), named `wiredTiger` for compatibility with clients and test
    /// harnesses.
    WiredTiger,
    InMemory,
    EphemeralForTest,
}

impl StorageEngine {
    /// Returns the engine's name as used in `storage.engine`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::WiredTiger => "wiredTiger",
            Self::InMemory => "inMemory",
            Self::EphemeralForTest => "ephemeralForTest",
        }
    }

    #[must_use]
    pub fn is_durable(self) -> bool {
        self == Self::WiredTiger
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemLog {
    pub destination: LogDestination,
    /// Log verbosity, from 0 (informational) to 5 (most verbose).
    pub verbosity: u8,
    /// Verbosity by component path, such as `network.asio`.
    pub components: BTreeMap<String, u8>,
    /// Suppress connection log messages.
    pub quiet: bool,
    /// Write the complete JSON log even to a terminal.
    pub always_json: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogDestination {
    Stdout,
    File { path: PathBuf, append: bool, rotation: LogRotation },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogRotation {
    /// Rename the log file and start a new one.
    Rename,
    /// Reopen the same path, after an external tool has moved the file.
    Reopen,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    pub fork: bool,
    /// Stop the server that uses the data directory, instead of serving.
    pub shutdown: bool,
    /// Run a health check against an existing server instead of starting one.
    pub check_health: bool,
    /// Shut down when standard input is closed.
    pub ends_with_input: bool,
    pub pid_file: Option<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Security {
    pub access: AccessMode,
    /// The file containing the members' shared key.
    pub key_file: Option<PathBuf>,
    /// The shared key itself, as an alternative to the key file.
    pub key: Option<SecretText>,
    pub cluster_auth: ClusterAuth,
    /// Whether server-side JavaScript is enabled.
    pub javascript: bool,
    /// Whether client data is redacted from the log.
    pub redacts_client_data: bool,
}

/// Whether clients must authenticate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessMode {
    Open,
    /// Authentication is optional, for a rolling upgrade (`--transitionToAuth`).
    Transition,
    Enforced,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ProfilingSettings {
    pub mode: ProfileMode,
    pub slow_operation_ms: i32,
    /// The fraction of slow operations to sample, from 0 to 1.
    pub sample_rate: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProfileMode {
    Off,
    SlowOperations,
    All,
}

impl Settings {
    /// Builds the settings from the merged configuration, including defaults, and checks their
    /// consistency.
    pub(crate) fn read(
        all: &Config,
        parsed: Tree,
        first_start: FirstStart,
        argv: Vec<String>,
        warnings: Vec<Warning>,
    ) -> Result<Self, InvalidConfig> {
        let all = SettingFields(all);
        let log = system_log(&all)?;
        let process = Process {
            fork: all.flag("processManagement.fork")?,
            shutdown: all.flag("processManagement.shutdown")?,
            check_health: all.flag("processManagement.checkHealth")?,
            ends_with_input: all.flag("processManagement.endWithInput")?,
            pid_file: all.path("processManagement.pidFilePath")?,
        };
        if process.fork && log.destination == LogDestination::Stdout {
            return Err(InvalidConfig::new("--fork has to be used with --logpath"));
        }
        if process.fork && process.ends_with_input {
            return Err(InvalidConfig::new("--fork cannot be used with --endWithInput"));
        }
        let replica_set = replica_set(&all)?;
        Ok(Self {
            net: net(&all)?,
            storage: Storage {
                bucket: BucketSettings::read(
                    &all,
                    &parsed,
                    replica_set.as_ref().map(|it| it.name.clone()),
                )?,
                queryable_backup: QueryableBackupSettings::read(
                    &all,
                    &parsed,
                    replica_set.is_some(),
                )?,
                ..storage(&all)?
            },
            oplog: oplog(&all)?,
            memory_limit_bytes: all.gigabytes("memory.limitGB")?,
            request_memory_bytes: all.gigabytes("memory.requestsGB")?,
            spill_bytes: all.gigabytes("memory.spillGB")?,
            log,
            process,
            profiling: profiling(&all)?,
            security: security(&all, first_start.user.is_some())?,
            first_start: FirstStart { scripts: all.path(INIT_SCRIPTS)?, ..first_start },
            audit: AuditSettings::read(&all)?,
            backup: BackupSettings::read(&all, &parsed)?,
            emulate_version: all.text("compatibility.emulateVersion")?,
            single_node: single_node(&all, replica_set.is_some())?,
            replica_set,
            parameters: all.parameters()?,
            warnings,
            argv,
            parsed,
        })
    }
}

/// Reads the security settings. Fails if a requested protection cannot be enforced.
fn security(all: &SettingFields<'_>, has_first_user: bool) -> Result<Security, InvalidConfig> {
    let key_file = all.path(KEY_FILE)?;
    let key = all.optional_text(KEY)?.map(SecretText::new);
    if key_file.is_some() && key.is_some() {
        return Err(InvalidConfig::new(format!("{KEY_FILE} and {KEY} are mutually exclusive")));
    }
    let has_key = key_file.is_some() || key.is_some();
    let cluster_auth = ClusterAuth::read(all, has_key)?;
    let has_member_auth = has_key || cluster_auth.needs_certificates();
    let authorization = all.optional_text(AUTHORIZATION)?;
    let requires_auth =
        authorization.map_or(has_member_auth || has_first_user, |word| word == "enabled");
    let is_member = all.optional_text(SET_NAME)?.is_some();
    let in_transition = all.optional(TRANSITION, all.0.get_bool(TRANSITION))?.unwrap_or(false);
    if in_transition && !has_member_auth {
        return Err(InvalidConfig::new("--transitionToAuth must be used with keyFile"));
    }
    if requires_auth && is_member && !has_member_auth {
        return Err(InvalidConfig::new(
            "security.keyFile is required when authorization is enabled with replica sets",
        ));
    }
    let access = match (in_transition, requires_auth) {
        (true, _) => AccessMode::Transition,
        (false, true) => AccessMode::Enforced,
        (false, false) => AccessMode::Open,
    };
    Ok(Security {
        access,
        key_file,
        key,
        cluster_auth,
        javascript: all.flag(JAVASCRIPT)?,
        redacts_client_data: all.flag("security.redactClientLogData")?,
    })
}

fn net(all: &SettingFields<'_>) -> Result<Net, InvalidConfig> {
    let ipv6 = all.flag("net.ipv6")?;
    let (paths, hosts): (Vec<String>, Vec<String>) =
        all.words("net.bindIp")?.into_iter().partition(|word| word.starts_with('/'));
    let mut addresses = Vec::new();
    for host in hosts {
        match host.as_str() {
            "*" => {
                addresses.push("0.0.0.0".to_owned());
                addresses.extend(ipv6.then(|| "::".to_owned()));
            }
            "localhost" => {
                addresses.push("127.0.0.1".to_owned());
                addresses.extend(ipv6.then(|| "::1".to_owned()));
            }
            _ if host.parse::<Ipv6Addr>().is_ok() && !ipv6 => {
                return Err(InvalidConfig::new(format!(
                    "Bad value for net.bindIp: '{host}' is an IPv6 address; add --ipv6"
                )));
            }
            _ => addresses.push(host),
        }
    }
    let mut seen = Vec::new();
    addresses.retain(|address| {
        !seen.contains(address) && {
            seen.push(address.clone());
            true
        }
    });
    if addresses.is_empty() && paths.is_empty() {
        return Err(InvalidConfig::new("Bad value for net.bindIp: no address to listen on"));
    }
    let paths = paths.into_iter().map(PathBuf::from).collect();
    let port = all.number("net.port")?;
    let http_address = http_address(all, port)?;
    Ok(Net {
        port,
        addresses,
        ipv6,
        listen_backlog: all.optional_number("net.listenBacklog")?,
        max_incoming_connections: all.number("net.maxIncomingConnections")?,
        connections_override: all.optional_words("net.maxIncomingConnectionsOverride")?,
        unix_sockets: unix_sockets(all, paths)?,
        compressors: compressors(&all.words("net.compression.compressors")?)?,
        http_address,
        console: console(all)?.filter(|_| http_address.is_some()),
        tls: TlsSettings::read(all)?,
    })
}

fn unix_sockets(
    all: &SettingFields<'_>,
    paths: Vec<PathBuf>,
) -> Result<Option<UnixSockets>, InvalidConfig> {
    let key = "net.unixDomainSocket.filePermissions";
    let mode = all.text(key)?;
    let permissions = u32::from_str_radix(&mode, 8).ok().filter(|mode| *mode <= 0o777);
    let Some(permissions) = permissions else {
        return Err(InvalidConfig::new(format!(
            "Bad value for {key}: '{mode}': expected an octal mode"
        )));
    };
    if !all.flag("net.unixDomainSocket.enabled")? {
        return Ok(None);
    }
    let directory = all.text("net.unixDomainSocket.pathPrefix")?.into();
    Ok(Some(UnixSockets { directory, paths, permissions }))
}

fn compressors(words: &[String]) -> Result<Vec<CompressorName>, InvalidConfig> {
    if let [only] = words
        && only == "disabled"
    {
        return Ok(Vec::new());
    }
    let mut compressors = Vec::new();
    for word in words {
        let compressor = match word.as_str() {
            "noop" => CompressorName::Noop,
            "snappy" => CompressorName::Snappy,
            "zlib" => CompressorName::Zlib,
            "zstd" => CompressorName::Zstd,
            _ => {
                return Err(InvalidConfig::new(format!(
                    "Bad value for net.compression.compressors: invalid network message \
                     compressor '{word}'"
                )));
            }
        };
        if !compressors.contains(&compressor) {
            compressors.push(compressor);
        }
    }
    Ok(compressors)
}

fn console(all: &SettingFields<'_>) -> Result<Option<ConsoleSettings>, InvalidConfig> {
    let key = "net.http.allowedHosts";
    let allowed_hosts = all.optional_words(key)?;
    if let Some(host) = allowed_hosts.iter().find(|host| host.contains([':', '/', '*'])) {
        return Err(InvalidConfig::new(format!(
            "Bad value for {key}: '{host}': expected a name without a scheme, port or wildcard"
        )));
    }
    let is_local_only = all.flag("net.http.consoleLocalOnly")?;
    Ok(all.flag("net.http.console")?.then_some(ConsoleSettings { allowed_hosts, is_local_only }))
}

fn http_address(
    all: &SettingFields<'_>,
    client_port: u16,
) -> Result<Option<SocketAddr>, InvalidConfig> {
    let key = "net.http.bindIp";
    let text = all.text(key)?;
    let address: IpAddr = match text.parse() {
        Ok(address) => address,
        Err(_) if text == "localhost" => IpAddr::from([127, 0, 0, 1]),
        Err(_) => {
            return Err(InvalidConfig::new(format!(
                "Bad value for {key}: '{text}': expected an address"
            )));
        }
    };
    let port = match all.optional_number::<u16>("net.http.port")? {
        Some(port) => Some(port),
        None if all.flag("net.http.RESTInterfaceEnabled")? => Some(status_port(client_port)?),
        None => None,
    };
    Ok(port.map(|port| SocketAddr::new(address, port)))
}

/// Returns the default HTTP port: the client port plus 1000, as in old mongod versions. Returns 0
/// (any free port) if the client port is 0.
fn status_port(client_port: u16) -> Result<u16, InvalidConfig> {
    match client_port {
        0 => Ok(0),
        _ => client_port.checked_add(1000).ok_or_else(|| {
            InvalidConfig::new(format!(
                "--rest needs an HTTP port 1000 above {client_port} (the client port), which \
                 exceeds 65535; set --httpPort"
            ))
        }),
    }
}

fn replica_set(all: &SettingFields<'_>) -> Result<Option<ReplicaSetSetting>, InvalidConfig> {
    let (key, members_key) = (SET_NAME, "replication.initiate");
    let members = all.optional_text(members_key)?;
    let Some(text) = all.optional_text(key)? else {
        return match members {
            None => Ok(None),
            Some(_) => Err(InvalidConfig::new(format!(
                "{members_key} (--replSetInitiate) requires {key} (--replSet)"
            ))),
        };
    };
    let mut setting = ReplicaSetSetting::parse(&text).map_err(|why| {
        InvalidConfig::new(format!("Bad value for {key} (--replSet): '{text}': {why}"))
    })?;
    setting.restart_from_copy = all.flag("replication.restartFromCopy")?;

    let Some(members) = members else { return Ok(Some(setting)) };
    let setting = setting.initiated_with(&members).map_err(|why| {
        InvalidConfig::new(format!(
            "Bad value for {members_key} (--replSetInitiate): '{members}': {why}"
        ))
    })?;
    Ok(Some(setting))
}

/// Reads `--advertise` and `--standalone`, which control how a server without a replica set appears
/// to clients. Rejects them together with `--replSet`, because a member's address comes from the
/// replica set configuration.
fn single_node(all: &SettingFields<'_>, is_member: bool) -> Result<SingleNodeMode, InvalidConfig> {
    let key = "replication.advertise";
    let is_standalone = all.flag("replication.standalone")?;
    let advertised = all.optional_text(key)?;
    let reject = |why: &str| Err(InvalidConfig::new(why));
    match advertised {
        Some(_) if is_member => reject(
            "replication.advertise (--advertise) cannot be used with --replSet: members use the \
             host names in the replica set configuration",
        ),
        _ if is_standalone && is_member => {
            reject("replication.standalone (--standalone) contradicts --replSet")
        }
        Some(_) if is_standalone => {
            reject("replication.standalone (--standalone) contradicts --advertise")
        }
        None if is_standalone => Ok(SingleNodeMode::Standalone),
        None => Ok(SingleNodeMode::Auto),
        Some(text) => SingleNodeMode::parse(&text).map_err(|why| {
            InvalidConfig::new(format!("Bad value for {key} (--advertise): '{text}': {why}"))
        }),
    }
}

fn oplog(all: &SettingFields<'_>) -> Result<Oplog, InvalidConfig> {
    let key = "storage.oplogMinRetentionHours";
    let hours = all.optional(key, all.0.get_float(key))?;
    Ok(Oplog {
        size_mb: all.optional_number("replication.oplogSizeMB")?,
        // The setting is at most one billion hours, so the seconds fit a `u64`.
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        min_retention_seconds: hours.map(|hours| (hours * 3600.0) as u64),
    })
}

fn storage(all: &SettingFields<'_>) -> Result<Storage, InvalidConfig> {
    let engine = match all.text("storage.engine")?.as_str() {
        "inMemory" => StorageEngine::InMemory,
        "ephemeralForTest" => StorageEngine::EphemeralForTest,
        _ => StorageEngine::WiredTiger,
    };
    let discard_log_from = all.optional_number("storage.discardLogFrom")?;
    Ok(Storage {
        db_path: all.text("storage.dbPath")?.into(),
        engine,
        cache_bytes: all.gigabytes("storage.wiredTiger.engineConfig.cacheSizeGB")?,
        repair: all.flag("storage.repair")? || discard_log_from.is_some(),
        discard_log_from,
        bucket: None,
        queryable_backup: None,
    })
}

fn system_log(all: &SettingFields<'_>) -> Result<SystemLog, InvalidConfig> {
    let append = all.flag("systemLog.logAppend")?;
    let rotation = match all.text("systemLog.logRotate")?.as_str() {
        "reopen" => LogRotation::Reopen,
        _ => LogRotation::Rename,
    };
    if rotation == LogRotation::Reopen && !append {
        return Err(InvalidConfig::new("logAppend must equal true if logRotate is set to reopen"));
    }
    let path = all.path("systemLog.path")?;
    if path.is_none() && all.0.get_string("systemLog.destination").is_ok_and(|to| to == "file") {
        return Err(InvalidConfig::new(
            "systemLog.path is required if systemLog.destination is to a file",
        ));
    }
    let mut components = BTreeMap::new();
    component_levels("", all.table(COMPONENTS)?, &mut components)?;
    let verbosity: u8 = all.number("systemLog.verbosity")?;
    // Plain output would omit the debug messages, and the report of a repair.
    let always_json = all.text("systemLog.format")? == "json"
        || verbosity > 0
        || components.values().any(|level| *level > 0)
        || storage(all)?.repair;
    Ok(SystemLog {
        destination: match path {
            Some(path) => LogDestination::File { path, append, rotation },
            None => LogDestination::Stdout,
        },
        verbosity,
        always_json,
        components,
        quiet: all.flag("systemLog.quiet")?,
    })
}

/// Flattens the nested per-component log verbosity settings into dotted paths such as
/// `network.asio`. Nesting is at most two levels deep.
fn component_levels(
    component: &str,
    table: Map<String, Value>,
    levels: &mut BTreeMap<String, u8>,
) -> Result<(), InvalidConfig> {
    for (name, value) in table {
        match value.kind {
            ValueKind::Table(inner) => {
                let path = if component.is_empty() { name } else { format!("{component}.{name}") };
                component_levels(&path, inner, levels)?;
            }
            ValueKind::I64(level) => {
                let level = u8::try_from(level).map_err(|_| {
                    InvalidConfig::new(format!("Bad value for {component}: {level}"))
                })?;
                levels.insert(component.to_owned(), level);
            }
            _ => return Err(InvalidConfig::new(format!("Bad value for {COMPONENTS}.{component}"))),
        }
    }
    Ok(())
}

fn profiling(all: &SettingFields<'_>) -> Result<ProfilingSettings, InvalidConfig> {
    let key = "operationProfiling.slowOpSampleRate";
    Ok(ProfilingSettings {
        mode: match all.text("operationProfiling.mode")?.as_str() {
            "slowOp" => ProfileMode::SlowOperations,
            "all" => ProfileMode::All,
            _ => ProfileMode::Off,
        },
        slow_operation_ms: all.number("operationProfiling.slowOpThresholdMs")?,
        sample_rate: all.required(key, all.0.get_float(key))?,
    })
}
