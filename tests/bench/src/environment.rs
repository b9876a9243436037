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
use crate::servers::quired::{Quired, ServerLaunch};
use crate::servers::replica_set::Members;
use crate::servers::settle;
use crate::stream::Store;
use crate::target::{BenchTarget, TargetProtocol};
use crate::workloads::BenchWorkload;
use crate::zipf::Zipf;
use quire_bson::doc;
use quire_tests::{TestCertificates, TestResult};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct BenchEnvironment<'a> {
    options: &'a BenchOptions,
    zipf: Arc<Zipf>,
    /// The server builds or configurations to measure, by name. The first is the one under test;
    /// the others are compared with it.
    launches: Vec<(&'static str, ServerLaunch)>,
    /// Servers for workloads on a preloaded dataset, one for each build or configuration that is
    /// measured.
    filled: Vec<Subject>,
    growing: Vec<Subject>,
    sets: Vec<Subject>,
    /// Servers for the TLS workloads.
    encrypted: Vec<Subject>,
    certificates: TestCertificates,
    /// A baseline server that sends one fixed reply to every request of the current workload.
    wire: Option<CannedServer>,
    in_process: InProcess<'a>,
}

struct Subject {
    server: Server,
    protocol: TargetProtocol,
    store: Arc<Store>,
    loaded: Vec<Dataset>,
}

enum Server {
    One(Quired),
    Set(Members),
}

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
            // Run transactional workloads on a separate server, because the second collection that
            // they use would take cache space from later workloads.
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
            in_process: InProcess::new(&options.directory, options.records, cache_bytes),
        }
    }

    /// Removes the data that earlier rounds inserted.
    pub(crate) fn begin_round(&mut self) {
        self.growing.clear();
    }

    /// Stops the servers that are specific to the finished workload.
    pub(crate) fn end_workload(&mut self) {
        self.growing.clear();
        self.sets.clear();
        self.encrypted.clear();
        self.wire = None;
    }

    pub(crate) fn variants(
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
                let launch = launch.with_tls(&self.certificates);
                Server::One(Quired::start(&launch, parent, &format!("{name}-tls"))?)
            }
        };
        let protocol = match deployment {
            Deployment::Encrypted => TargetProtocol::Encrypted(self.certificates.client(None)),
            _ => TargetProtocol::OpMsg,
        };
        Ok(Subject { server, protocol, store: self.store(), loaded: Vec::new() })
    }

    fn store(&self) -> Arc<Store> {
        Store::new(self.options.records, self.zipf.clone())
    }

    pub(crate) fn wire(&mut self, workload: &BenchWorkload) -> TestResult<BenchTarget> {
        let running = match self.wire.take() {
            Some(running) => running,
            None => CannedServer::start(workload)?,
        };
        let target = BenchTarget {
            address: running.address,
            processes: vec![running.process_id()],
            protocol: TargetProtocol::OpMsg,
            store: self.store(),
        };
        self.wire = Some(running);
        Ok(target)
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
            processes,
            protocol: self.protocol.clone(),
            store: self.store.clone(),
        })
    }

    fn fill(&mut self, dataset: Dataset, records: u64) -> TestResult<()> {
        if !self.loaded.contains(&dataset) {
            let target = self.target()?;
            let mut client = BenchClient::connect(target.address)?;
            client.load(dataset, records)?;
            // Flush, so that the workload does not pay for writing the loaded data.
            client.command("admin", doc! { "fsync": 1 })?;
            settle(&target.processes)?;
            self.loaded.push(dataset);
        }
        Ok(())
    }
}
