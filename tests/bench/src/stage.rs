//! The benchmark environment: starts, loads and stops the servers under test and the baselines.
//!
//! Workloads that read or update existing data share one server. Workloads that grow the store get
//! an empty server each round, so that no round pays for the compactions of an earlier one.

use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::histogram::Histogram;
use crate::in_process::{InProcess, MeasuredWork};
use crate::options::BenchOptions;
use crate::servers::canned::CannedServer;
use crate::servers::etcd::{self, Etcd};
use crate::servers::postgres::{self, Postgres};
use crate::servers::quired::{Quired, ServerLaunch};
use crate::servers::replica_set::Members;
use crate::servers::settle;
use crate::stream::Store;
use crate::target::{BenchTarget, Language, TargetProcesses};
use crate::workloads::{BenchWorkload, Beside};
use crate::zipf::Zipf;
use quire_bson::doc;
use quire_tests::{TestCertificates, TestResult};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct BenchStage<'a> {
    options: &'a BenchOptions,
    zipf: Arc<Zipf>,
    /// The server variants to measure, by name. The first is the subject.
    launches: Vec<(&'static str, ServerLaunch)>,
    /// Servers for workloads on a loaded dataset, one per variant.
    filled: Vec<Subject>,
    /// Servers for workloads that start with an empty store.
    growing: Vec<Subject>,
    sets: Vec<Subject>,
    /// Servers for the TLS workloads.
    encrypted: Vec<Subject>,
    certificates: TestCertificates,
    /// The canned-reply server for the current workload.
    wire: Option<CannedServer>,
    postgres: Option<Peer<Postgres>>,
    etcd: Option<Peer<Etcd>>,
    in_process: InProcess<'a>,
}

struct Subject {
    server: Server,
    language: Language,
    store: Arc<Store>,
    loaded: Vec<Dataset>,
}

enum Server {
    One(Quired),
    Set(Members),
}

struct Peer<P> {
    peer: P,
    store: Arc<Store>,
    loaded: Vec<Dataset>,
}

/// The kind of deployment that a workload needs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Filled,
    Growing,
    Set,
    Encrypted,
}

impl Form {
    fn of(workload: &BenchWorkload) -> Form {
        match (workload.members, workload.dataset) {
            _ if workload.encrypts => Form::Encrypted,
            // Use a separate server: the second collection would take cache space from later
            // workloads.
            (1, Some(_)) if workload.is_transactional() => Form::Set,
            (1, Some(_)) => Form::Filled,
            (1, None) => Form::Growing,
            _ => Form::Set,
        }
    }
}

impl<'a> BenchStage<'a> {
    pub(crate) fn new(options: &'a BenchOptions) -> BenchStage<'a> {
        let cache = options.cache_gib.to_string();
        let words = ["--wiredTigerCacheSizeGB", cache.as_str()];
        let subject = ServerLaunch::new(&options.quired).with(&words);
        let mut launches = vec![("quired", subject.clone())];
        if options.with_fail_points {
            let words = ["--setParameter", "enableTestCommands=1"];
            launches.push(("with-fail-points", subject.with(&words)));
        }
        if let Some(other) = &options.other {
            launches.push(("other", ServerLaunch::new(other).with(&words)));
        }
        let cache_bytes = usize::from(options.cache_gib) << 30;
        BenchStage {
            options,
            zipf: Arc::new(Zipf::new(options.records)),
            launches,
            filled: Vec::new(),
            growing: Vec::new(),
            sets: Vec::new(),
            encrypted: Vec::new(),
            certificates: TestCertificates::default(),
            wire: None,
            postgres: None,
            etcd: None,
            in_process: InProcess::new(&options.directory, options.records, cache_bytes),
        }
    }

    /// Removes the data that earlier rounds inserted.
    pub(crate) fn begin_round(&mut self, workload: &BenchWorkload) -> TestResult<()> {
        self.growing.clear();
        if let (true, Some(postgres)) = (workload.grows(), &mut self.postgres) {
            postgres.peer.empty()?;
        }
        Ok(())
    }

    /// Stops the servers that are specific to the finished workload.
    pub(crate) fn end_workload(&mut self) {
        self.growing.clear();
        self.sets.clear();
        self.encrypted.clear();
        self.wire = None;
        self.etcd = None;
    }

    /// Returns the workload's baselines that are not installed.
    pub(crate) fn absent(&self, workload: &BenchWorkload) -> Vec<(&'static str, &'static str)> {
        let wants = |wanted: fn(&Beside) -> bool| workload.beside.iter().any(wanted);
        let mut absent = Vec::new();
        if wants(|beside| matches!(beside, Beside::Postgres)) && !postgres::is_installed() {
            absent.push(("postgresql", "not installed"));
        }
        if wants(|beside| matches!(beside, Beside::Etcd)) && !etcd::is_installed() {
            absent.push(("etcd", "not installed"));
        }
        absent
    }

    /// Returns a target for each server variant, started and loaded for the workload.
    pub(crate) fn contenders(
        &mut self,
        workload: &BenchWorkload,
    ) -> TestResult<Vec<(&'static str, BenchTarget)>> {
        self.ensure(workload)?;
        let names: Vec<&'static str> = self.launches.iter().map(|(name, _)| *name).collect();
        names
            .into_iter()
            .zip(self.form(Form::of(workload)))
            .map(|(name, s)| Ok((name, s.target()?)))
            .collect()
    }

    /// Returns the target for the subject alone.
    pub(crate) fn subject(&mut self, workload: &BenchWorkload) -> TestResult<Option<BenchTarget>> {
        self.ensure(workload)?;
        self.form(Form::of(workload)).first().map(Subject::target).transpose()
    }

    fn form(&mut self, form: Form) -> &mut Vec<Subject> {
        match form {
            Form::Filled => &mut self.filled,
            Form::Growing => &mut self.growing,
            Form::Set => &mut self.sets,
            Form::Encrypted => &mut self.encrypted,
        }
    }

    fn ensure(&mut self, workload: &BenchWorkload) -> TestResult<()> {
        let form = Form::of(workload);
        if self.form(form).is_empty() {
            let mut subjects = Vec::new();
            for (name, launch) in &self.launches {
                subjects.push(self.start(form, name, launch, workload.members)?);
            }
            *self.form(form) = subjects;
        }
        let records = self.options.records;
        for subject in self.form(form) {
            for dataset in workload.datasets() {
                subject.fill(dataset, records)?;
            }
        }
        Ok(())
    }

    fn start(
        &self,
        form: Form,
        name: &str,
        launch: &ServerLaunch,
        members: usize,
    ) -> TestResult<Subject> {
        let parent = &self.options.directory;
        let server = match form {
            Form::Filled => Server::One(Quired::start(launch, parent, &format!("{name}-filled"))?),
            Form::Growing => Server::One(Quired::start(launch, parent, &format!("{name}-grows"))?),
            Form::Set => {
                Server::Set(Members::start(launch, parent, &format!("{name}-member"), members)?)
            }
            Form::Encrypted => {
                let words = self.certificates.words("allowTLS");
                let mut words: Vec<&str> = words.iter().map(String::as_str).collect();
                words.push("--tlsAllowConnectionsWithoutCertificates");
                let launch = launch.with(&words);
                Server::One(Quired::start(&launch, parent, &format!("{name}-encrypts"))?)
            }
        };
        let language = match form {
            Form::Encrypted => Language::Encrypted(self.certificates.client(None)),
            _ => Language::OpMsg,
        };
        Ok(Subject { server, language, store: self.store(), loaded: Vec::new() })
    }

    fn store(&self) -> Arc<Store> {
        Store::new(self.options.records, self.zipf.clone())
    }

    /// Returns a canned server that always sends the reply to this workload's first request.
    pub(crate) fn wire(&mut self, workload: &BenchWorkload) -> TestResult<BenchTarget> {
        let running = match self.wire.take() {
            Some(running) => running,
            None => CannedServer::start(workload)?,
        };
        let target = BenchTarget {
            address: running.address,
            processes: TargetProcesses::These(vec![running.process_id()]),
            language: Language::OpMsg,
            store: self.store(),
            is_pinnable: true,
        };
        self.wire = Some(running);
        Ok(target)
    }

    pub(crate) fn postgres(&mut self, workload: &BenchWorkload) -> TestResult<Option<BenchTarget>> {
        if !postgres::is_installed() {
            return Ok(None);
        }
        let mut running = match self.postgres.take() {
            Some(running) => running,
            None => {
                let peer = Postgres::start(&self.options.directory, self.options.cache_gib)?;
                Peer { peer, store: self.store(), loaded: Vec::new() }
            }
        };
        for dataset in workload.datasets() {
            if !running.loaded.contains(&dataset) {
                running.peer.load(dataset, self.options.records)?;
                running.loaded.push(dataset);
                settle(&TargetProcesses::Family(running.peer.process_id()))?;
            }
        }
        let target = BenchTarget {
            address: running.peer.address,
            processes: TargetProcesses::Family(running.peer.process_id()),
            language: Language::Postgres,
            store: running.store.clone(),
            is_pinnable: true,
        };
        self.postgres = Some(running);
        Ok(Some(target))
    }

    pub(crate) fn etcd(&mut self) -> TestResult<Option<BenchTarget>> {
        if !etcd::is_installed() {
            return Ok(None);
        }
        let running = match self.etcd.take() {
            Some(running) => running,
            None => {
                let peer = Etcd::start(&self.options.directory)?;
                Peer { peer, store: self.store(), loaded: Vec::new() }
            }
        };
        let target = BenchTarget {
            address: running.peer.leader()?,
            processes: TargetProcesses::These(running.peer.process_ids()),
            language: Language::Etcd,
            store: running.store.clone(),
            is_pinnable: false,
        };
        self.etcd = Some(running);
        Ok(Some(target))
    }

    pub(crate) fn in_process(
        &mut self,
        workload: &BenchWorkload,
        work: MeasuredWork,
        seed: u64,
        duration: Duration,
    ) -> TestResult<(Histogram, Duration)> {
        if let Some(dataset) = workload.dataset {
            self.in_process.prepare(dataset)?;
        }
        self.in_process.measure(work, workload.dataset, seed, duration)
    }
}

impl Subject {
    fn target(&self) -> TestResult<BenchTarget> {
        let (address, processes) = match &self.server {
            Server::One(quired) => (quired.address, vec![quired.process_id()]),
            Server::Set(members) => (members.primary()?, members.process_ids()),
        };
        Ok(BenchTarget {
            address,
            is_pinnable: processes.len() == 1,
            processes: TargetProcesses::These(processes),
            language: self.language.clone(),
            store: self.store.clone(),
        })
    }

    fn fill(&mut self, dataset: Dataset, records: u64) -> TestResult<()> {
        if !self.loaded.contains(&dataset) {
            let target = self.target()?;
            let mut client = BenchClient::connect(target.address)?;
            client.load(dataset, records)?;
            // Flush, like PostgreSQL's checkpoint, so that the workload does not pay for writing
            // the loaded data.
            client.command("admin", doc! { "fsync": 1 })?;
            settle(&target.processes)?;
            self.loaded.push(dataset);
        }
        Ok(())
    }
}
