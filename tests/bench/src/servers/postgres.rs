//! The single-node baseline: PostgreSQL, storing documents as `jsonb`.
//!
//! It runs a private cluster with `fsync` and `synchronous_commit` on and no parallel query. Each
//! table has `id bigint primary key` and `d jsonb`. PostgreSQL cannot run as root, so root runs it
//! as the `postgres` user, in a directory that this user can access.

use super::kill_child;
use crate::dataset::Dataset;
use crate::documents::append_json;
use crate::generator::postgres::PostgresConnection;
use crate::scratch::ScratchDirectory;
use crate::sql::INSERTED;
use quire_tests::{TestFailure, TestResult, free_port};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The directory in which Debian installs PostgreSQL versions.
const DEBIAN: &str = "/usr/lib/postgresql";

/// A disk-backed directory that every user can access.
const PUBLIC: &str = "/var/tmp";

const SETTINGS: &[&str] = &[
    "fsync=on",
    "synchronous_commit=on",
    "max_wal_size=8GB",
    "checkpoint_timeout=1h",
    "jit=off",
    "max_connections=300",
    "max_parallel_workers_per_gather=0",
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
];

/// Size of one `COPY` data message.
const COPY_BYTES: usize = 1 << 20;

pub(crate) struct Postgres {
    child: Child,
    pub(crate) address: SocketAddr,
    control: PostgresConnection,
    _directory: ScratchDirectory,
}

/// The user and group to run PostgreSQL as.
#[derive(Clone, Copy)]
struct User {
    id: u32,
    group: u32,
}

/// Returns the binary directory of the newest installed version.
fn programs() -> Option<PathBuf> {
    let mut versions: Vec<(u32, PathBuf)> = fs::read_dir(DEBIAN)
        .into_iter()
        .flatten()
        .filter_map(|entry| {
            let path = entry.ok()?.path();
            let version = path.file_name()?.to_str()?.parse().ok()?;
            path.join("bin/initdb").exists().then(|| (version, path.join("bin")))
        })
        .collect();
    versions.sort();
    let elsewhere = || {
        let path = std::env::var_os("PATH")?;
        std::env::split_paths(&path).find(|path| path.join("initdb").exists())
    };
    versions.pop().map(|(_, path)| path).or_else(elsewhere)
}

pub(crate) fn is_installed() -> bool {
    programs().is_some() && user().is_ok()
}

impl Postgres {
    pub(crate) fn start(parent: &Path, cache_gib: u8) -> TestResult<Postgres> {
        let programs = programs().ok_or_else(|| TestFailure::new("PostgreSQL is not installed"))?;
        let user = user()?;
        let parent = if user.is_some() { Path::new(PUBLIC) } else { parent };
        let directory = ScratchDirectory::new(parent, "postgresql")?;
        if let Some(User { id, group }) = user {
            std::os::unix::fs::chown(directory.path(), Some(id), Some(group))?;
        }
        let data = directory.path().join("data");
        let log = File::create(directory.path().join("log"))?;
        let run = |program: &str| -> TestResult<Command> {
            let mut command = Command::new(programs.join(program));
            command.arg("-D").arg(&data).current_dir(directory.path()).stdin(Stdio::null());
            command.stdout(log.try_clone()?).stderr(log.try_clone()?);
            if let Some(User { id, group }) = user {
                command.uid(id).gid(group);
            }
            Ok(command)
        };
        let options = ["-U", "bench", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync"];
        let made = run("initdb")?.args(options).status();
        if !made.map_err(TestFailure::during("starting initdb"))?.success() {
            let log = fs::read_to_string(directory.path().join("log")).unwrap_or_default();
            return Err(TestFailure::new(format!("initdb failed:\n{log}")));
        }
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let mut command = run("postgres")?;
        command.args(["-p", &address.port().to_string()]);
        command.args(["-c", &format!("shared_buffers={cache_gib}GB")]);
        SETTINGS.iter().for_each(|setting| {
            command.args(["-c", setting]);
        });
        let mut child = command.spawn().map_err(TestFailure::during("starting postgres"))?;
        let control = match wait_for_connection(&mut child, address, &directory) {
            Ok(control) => control,
            Err(failure) => {
                kill_child(&mut child);
                return Err(failure);
            }
        };
        let mut postgres = Postgres { child, address, control, _directory: directory };
        postgres
            .run(&format!("create table {INSERTED} (id bigint primary key, d jsonb not null)"))?;
        Ok(postgres)
    }

    pub(crate) fn process_id(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn run(&mut self, statement: &str) -> TestResult<()> {
        self.control.query(statement).map(drop)
    }

    /// Runs a query that returns a single number.
    pub(crate) fn number(&mut self, query: &str) -> TestResult<u64> {
        let value = self.control.query(query)?;
        let number = value.and_then(|value| value.parse().ok());
        number.ok_or_else(|| TestFailure::new(format!("{query}: the result is not a number")))
    }

    /// Removes the rows added by insert workloads.
    pub(crate) fn empty(&mut self) -> TestResult<()> {
        self.run(&format!("truncate {INSERTED}"))?;
        self.run("checkpoint")
    }

    /// Loads a table and creates its indexes, then vacuums and checkpoints so that no background
    /// work remains.
    pub(crate) fn load(&mut self, dataset: Dataset, records: u64) -> TestResult<()> {
        let table = dataset.name();
        self.run(&format!("create table {table} (id bigint, d jsonb not null)"))?;
        self.control.begin_copy(&format!("copy {table} from stdin"))?;
        let mut lines = Vec::with_capacity(COPY_BYTES + 4096);
        dataset.for_each_document(records, &mut |id, document| {
            lines.extend_from_slice(format!("{id}\t").as_bytes());
            append_json(&mut lines, document);
            lines.push(b'\n');
            if lines.len() >= COPY_BYTES {
                self.control.copy(&lines)?;
                lines.clear();
            }
            Ok(())
        })?;
        self.control.copy(&lines)?;
        self.control.end_copy()?;
        self.run(&format!("alter table {table} add primary key (id)"))?;
        for index in dataset.indexes() {
            self.run(&format!("create index on {table} {}", index.sql))?;
        }
        self.run(&format!("vacuum analyze {table}"))?;
        self.run("checkpoint")
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // SIGQUIT makes the postmaster terminate its children immediately.
        let process = rustix::process::Pid::from_child(&self.child);
        let _ = rustix::process::kill_process(process, rustix::process::Signal::QUIT);
        let _ = self.child.wait();
    }
}

/// Returns the `postgres` user when running as root, and `None` otherwise.
fn user() -> TestResult<Option<User>> {
    if !rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    let users = fs::read_to_string("/etc/passwd")?;
    let found = users.lines().find_map(|line| {
        let mut fields = line.strip_prefix("postgres:")?.split(':').skip(1);
        let id = fields.next()?.parse().ok()?;
        Some(User { id, group: fields.next()?.parse().ok()? })
    });
    found.map(Some).ok_or_else(|| TestFailure::new("running as root requires a 'postgres' user"))
}

fn wait_for_connection(
    child: &mut Child,
    address: SocketAddr,
    directory: &ScratchDirectory,
) -> TestResult<PostgresConnection> {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    loop {
        match PostgresConnection::open(address) {
            Ok(conversation) => return Ok(conversation),
            Err(failure) => {
                if child.try_wait()?.is_some() || Instant::now() > deadline {
                    let log = fs::read_to_string(directory.path().join("log")).unwrap_or_default();
                    return Err(TestFailure::new(format!("postgres: {failure}; its log:\n{log}")));
                }
            }
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}
