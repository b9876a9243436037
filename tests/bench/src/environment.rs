//! The benchmark environment: starts, loads and stops the servers.
//!
//! Workloads that read or update existing data share one server. Workloads that grow the store get
//! an empty server each round, so that no round pays for the compactions of an earlier one.

use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::options::BenchOptions;
use crate::servers::instance::ServerInstance;
use crate::servers::{compared_launches, settle, start_replica_set, with_tls};
use crate::stream::Store;
use crate::target::{BenchTarget, TargetProtocol};
use crate::workloads::BenchWorkload;
use crate::zipf::Zipf;
use quire_bson::doc;
use quire_harness::{DaemonLaunch, TestCertificates, TestReplicaSet, TestResult};
use std::sync::Arc;

pub(crate) struct BenchEnvironment<'a> {
    options: &'a BenchOptions,
    zipf: Arc<Zipf>,
    /// The server builds or configurations to measure, by name. The first is the one under test;
    /// the others are compared with it.
    launches: Vec<(&'static str, DaemonLaunch)>,
    /// Servers for workloads on a preloaded dataset, one for each build or configuration that is
    /// measured.
    filled: Vec<Subject>,
    growing: Vec<Subject>,
    sets: Vec<Subject>,
    /// Servers for the TLS workloads.
    encrypted: Vec<Subject>,
    certificates: TestCertificates,
}

struct Subject {
    server: Server,
    protocol: TargetProtocol,
    store: Arc<Store>,
    loaded: Vec<Dataset>,
}

enum Server {
    One(ServerInstance),
    Set(TestReplicaSet),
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
            // `mongod` supports transactions only in a replica set.
            (1, Some(_)) if workload.is_transactional() => Deployment::Set,
            (1, Some(_)) => Deployment::Filled,
            (1, None) => Deployment::Growing,
            _ => Deployment::Set,
        }
    }
}

impl<'a> BenchEnvironment<'a> {
    pub(crate) fn new(options: &'a BenchOptions) -> BenchEnvironment<'a> {
        BenchEnvironment {
            options,
            zipf: Arc::new(Zipf::new(options.records)),
            launches: compared_launches(options),
            filled: Vec::new(),
            growing: Vec::new(),
            sets: Vec::new(),
            encrypted: Vec::new(),
            certificates: TestCertificates::default(),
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
        launch: &DaemonLaunch,
        members: usize,
    ) -> TestResult<Subject> {
        let parent = &self.options.directory;
        let server = match deployment {
            Deployment::Filled => {
                Server::One(ServerInstance::start(launch, parent, &format!("{name}-filled"))?)
            }
            Deployment::Growing => {
                Server::One(ServerInstance::start(launch, parent, &format!("{name}-grows"))?)
            }
            Deployment::Set => Server::Set(start_replica_set(launch, parent, members)),
            Deployment::Encrypted => {
                let launch = with_tls(launch.clone(), &self.certificates);
                Server::One(ServerInstance::start(&launch, parent, &format!("{name}-tls"))?)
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
}

impl Subject {
    fn target(&self) -> TestResult<BenchTarget> {
        let (address, processes) = match &self.server {
            Server::One(quired) => (quired.address, vec![quired.process_id()]),
            Server::Set(set) => {
                let processes = (0..set.count()).map(|slot| set.daemon(slot).process_id());
                (set.member(set.primary()).address(), processes.collect())
            }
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
