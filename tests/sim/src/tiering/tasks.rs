//! Calls the liveness protocol as the server's background tasks do, or with a planted bug.

use super::{GRACE_MILLIS, Process, Store};
use crate::options::MILLI;
use crate::planted::Planted;
use quire_object_store::{Bucket, Bytes};
use quire_tiering::{Holder, HolderReport, ReportedTable, collect_garbage, latest_report};
use std::cell::RefMut;

struct Registration {
    holder: Holder,
    published: HolderReport,
}

impl Process {
    fn store(&self) -> RefMut<'_, Store> {
        RefMut::map(self.state.borrow_mut(), |it| it.stores.entry(self.node).or_default())
    }

    fn random(&self) -> u64 {
        self.state.borrow_mut().random.next()
    }

    pub(super) async fn run_store(self) {
        let mut registration = None;
        loop {
            self.sleep_up_to(60 * MILLI).await;
            if self.store().status.membership.members().next().is_none() {
                continue;
            }
            let is_calm = self.state.borrow().fault_rate == 0;
            match self.random() % 40 {
                0 if !is_calm => registration = self.reset(),
                1 if !is_calm => registration = self.seed().await.or(registration),
                choice if choice < 6 || is_calm => registration = self.audit(registration).await,
                _ => {}
            }
            match &mut registration {
                Some(registration) => _ = self.upload(registration).await,
                None => registration = self.register().await,
            }
        }
    }

    /// Replaces the store with an empty one, which has no registration.
    fn reset(&self) -> Option<Registration> {
        let now = self.state.borrow().now;
        self.store().lineage = [(self.node, now)].into();
        self.store().tables.clear();
        None
    }

    async fn register(&self) -> Option<Registration> {
        let (nonce, millis) = (self.random(), self.store().clock_millis);
        let holder = self.call(|it| Holder::register(it, self.node, nonce, millis)).await?;
        Some(Registration {
            holder,
            published: HolderReport { millis: millis - GRACE_MILLIS, ..HolderReport::default() },
        })
    }

    async fn audit(&self, registration: Option<Registration>) -> Option<Registration> {
        let state = || self.state.borrow();
        if state().lost_object(&state().stores[&self.node]).is_some() {
            return self.reset();
        }
        let holder = &registration.as_ref()?.holder;
        let is_current = self.call(|it| holder.is_current(it)).await;
        registration.filter(|_| {
            is_current != Some(false) || self.planted == Some(Planted::KeepSupersededHolder)
        })
    }

    async fn seed(&self) -> Option<Registration> {
        let leader = self.store().status.leader.filter(|it| *it != self.node)?;
        let (since, read) = (self.state.borrow().now, self.call(|it| latest_report(it, leader)));
        let (registration, report) = if self.planted == Some(Planted::AdoptBeforeRegistering) {
            let report = read.await;
            (self.register().await?, report)
        } else {
            (self.register().await?, read.await)
        };
        let Some(report) = report.flatten() else {
            let mut holder = Some(registration.holder);
            self.call(|bucket| holder.take().map_or(Ok(()), |it| it.withdraw(bucket))).await;
            return None;
        };
        let mut lineage = self.state.borrow().checkpoints[&report.manifest].clone();
        lineage.insert((self.node, since));
        self.store().lineage = lineage;
        self.store().tables = (0..).zip(report.tables.iter().map(|it| Some(it.object))).collect();
        self.state.borrow_mut().adoptions += 1;
        self.state.borrow_mut().check_stores();
        Some(registration)
    }

    /// Uploads the new tables and, on a voter, copies one shared object. Then publishes a report.
    async fn upload(&self, registration: &mut Registration) -> Option<()> {
        let tables = self.store().tables.clone();
        let shared = tables.iter().find(|it| it.1.is_some_and(|it| it.uploader.node != self.node));
        let shared = shared.filter(|_| self.store().status.membership.is_voter(self.node));
        for (file, _) in tables.iter().filter(|it| it.1.is_none()).chain(shared) {
            let object = registration.holder.new_object();
            if self.planted == Some(Planted::ReportDuringUpload) {
                self.publish(registration).await?;
            }
            self.call(|it| Ok(it.put(&object.part(0), Bytes::new())?)).await?;
            self.pause().await;
            self.store().tables.entry(*file).and_modify(|it| *it = Some(object));
            self.state.borrow_mut().check_stores();
        }
        self.publish(registration).await
    }

    async fn publish(&self, Registration { holder, published }: &mut Registration) -> Option<()> {
        let table = |&object| ReportedTable { file: String::new(), bytes: 0, object };
        let tables = Vec::from_iter(self.store().tables.values().flatten().map(table));
        let millis = self.store().clock_millis;
        if tables != published.tables || (millis - published.millis).abs() > GRACE_MILLIS / 2 {
            let manifest = self.random().to_be_bytes().to_vec();
            let lineage = self.store().lineage.clone();
            self.state.borrow_mut().checkpoints.insert(manifest.clone(), lineage);
            let report = HolderReport { millis, tables, manifest, ..HolderReport::default() };
            self.call(|it| holder.publish(it, report.clone())).await?;
            *published = report;
        }
        Some(())
    }

    pub(super) async fn run_collector(self) {
        let skips_barrier = self.planted == Some(Planted::CollectWithoutBarrier);
        loop {
            self.sleep_up_to(40 * MILLI).await;
            let view = self.store().status.membership.clone();
            if !(self.store().status.writable_term.is_some()
                || skips_barrier && view.is_voter(self.node))
            {
                continue;
            }
            let expiry = match self.planted {
                Some(Planted::NeverExpireHolders) => i64::MIN,
                _ => self.store().clock_millis - GRACE_MILLIS,
            };
            self.call(|bucket| {
                if self.planted == Some(Planted::ListHoldersFirst) {
                    bucket.holders = Some(bucket.list("holders")?);
                }
                let confirmed = || match bucket.confirm_members() {
                    Ok(None) if skips_barrier => Some(view.members().collect()),
                    reply => reply.ok()?,
                };
                collect_garbage(bucket, expiry, confirmed)
            })
            .await;
        }
    }
}
