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
use crate::target::{BenchTarget, TargetProcesses, TargetProtocol};
use crate::workloads::{BenchBaseline, BenchWorkload};
use crate::zipf::Zipf;
use quire_bson::doc;
use quire_tests::{TestCertificates, TestResult};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct BenchEnvironment<'a> {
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
    language: TargetProtocol,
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
enum Deployment {
    Filled,
    Growing,
    Set,
    Encrypted,
}

impl Deployment {
    fn of(workload: &BenchWorkload) -> Deployment {
        match (workload.members, workload.dataset) {
            _ if workload.uses_tls => Deployment::Encrypted,
            // Use a separate server: the second collection would take cache space from later
            // workloads.
            (1, Some(_)) if workload.is_transactional() => Deployment::Set,
            (1, Some(_)) => Deployment::Filled,
            (1, None) => Deployment::Growing,
            _ => Deployment::Set,
        }
    }
}

impl<'a> BenchEnvironment<'a> {
    pub(crate) fn new(options: &'a BenchOptions) -> BenchEnvironment<'a> {
        let cache = options.cache_gib.to_string();
        let flags = ["--wiredTigerCacheSizeGB", cache.as_str()];
        let subject = ServerLaunch::new(&options.quired).with(&flags);
        let mut launches = vec![("quired", subject.clone())];
        if options.with_fail_points {
            let flags = ["--setParameter", "enableTestCommands=1"];
            launches.push(("with-fail-points", subject.with(&flags)));
        }
        if let Some(other) = &options.other {
            launches.push(("other", ServerLaunch::new(other).with(&flags)));
        }
        let cache_bytes = usize::from(options.cache_gib) << 30;
        BenchEnvironment {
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
        let wants = |wanted: fn(&BenchBaseline) -> bool| workload.baselines.iter().any(wanted);
        let mut absent = Vec::new();
        if wants(|baseline| matches!(baseline, BenchBaseline::Postgres))
            && !postgres::is_installed()
        {
            absent.push(("postgresql", "not installed"));
        }
        if wants(|baseline| matches!(baseline, BenchBaseline::Etcd)) && !etcd::is_installed() {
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
            .zip(self.deployment(Deployment::of(workload)))
            .map(|(name, s)| Ok((name, s.target()?)))
            .collect()
    }

    /// Returns the target for the subject alone.
    pub(crate) fn subject(&mut self, workload: &BenchWorkload) -> TestResult<Option<BenchTarget>> {
        self.ensure(workload)?;
        self.deployment(Deployment::of(workload)).first().map(Subject::target).transpose()
    }

    fn deployment(&mut self, deployment: Deployment) -> &mut Vec<Subject> {
        match deployment {
            Deployment::Filled => &mut self.filled,
            Deployment::Growing => &mut self.growing,
            Deployment::Set => &mut self.sets,
            Deployment::Encrypted => &mut self.encrypted,
        }
    }

    fn ensure(&mut self, workload: &BenchWorkload) -> TestResult<()> {
        let deployment = Deployment::of(workload);
        if self.deployment(deployment).is_empty() {
            let mut subjects = Vec::new();
            for (name, launch) in &self.launches {
                subjects.push(self.start(deployment, name, launch, workload.members)?);
            }
            *self.deployment(deployment) = subjects;
        }
        let records = self.options.records;
        for subject in self.deployment(deployment) {
            for dataset in workload.datasets() {
                subject.fill(dataset, records)?;
            }
        }
        Ok(())
    }

    fn start(
        &self,
        deployment: Deployment,
        name: &str,
        launch: &ServerLaunch,
        members: usize,
    ) -> TestResult<Subject> {
        let parent = &self.options.directory;
        let server = match deployment {
            Deployment::Filled => {
                Server::One(Quired::start(launch, parent, &format!("{name}-filled"))?)
            }
            Deployment::Growing => {
                Server::One(Quired::start(launch, parent, &format!("{name}-grows"))?)
            }
            Deployment::Set => {
                Server::Set(Members::start(launch, parent, &format!("{name}-member"), members)?)
            }
            Deployment::Encrypted => {
                let flags = self.certificates.server_args("allowTLS");
                let mut flags: Vec<&str> = flags.iter().map(String::as_str).collect();
                flags.push("--tlsAllowConnectionsWithoutCertificates");
                let launch = launch.with(&flags);
                Server::One(Quired::start(&launch, parent, &format!("{name}-encrypts"))?)
            }
        };
        let language = match deployment {
            Deployment::Encrypted => TargetProtocol::Encrypted(self.certificates.client(None)),
            _ => TargetProtocol::OpMsg,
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
            processes: TargetProcesses::Fixed(vec![running.process_id()]),
            protocol: TargetProtocol::OpMsg,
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
                settle(&TargetProcesses::Tree(running.peer.process_id()))?;
            }
        }
        let target = BenchTarget {
            address: running.peer.address,
            processes: TargetProcesses::Tree(running.peer.process_id()),
            protocol: TargetProtocol::Postgres,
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
            processes: TargetProcesses::Fixed(running.peer.process_ids()),
            protocol: TargetProtocol::Etcd,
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
            processes: TargetProcesses::Fixed(processes),
            protocol: self.language.clone(),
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
