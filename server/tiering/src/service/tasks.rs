//! The background tasks. Each has its own thread, because a request can hang during an outage.

use super::{SetMembership, SetView, Tiering};
use crate::engine::StoreFiles;
use crate::identity::BINDING_FILE;
use crate::liveness::{HolderReport, TABLES, collect_garbage, reporting_nodes};
use crate::objects::parts;
use quire_engine::Engine;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use std::{io, thread};

const TICK: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The interval between the listings of an audit or a garbage collection, unless the grace period is short.
const LISTING_INTERVAL: Duration = Duration::from_secs(600);

/// A report names all tables, so a large store publishes fewer.
const REPORT_DELAY_PER_TABLE: Duration = Duration::from_millis(2);

/// Returns the time until its next run.
type Task = fn(&Tiering, &dyn SetMembership) -> io::Result<Duration>;

impl Tiering {
    /// Starts the tasks, which end when the store is closed.
    pub fn start(self: &Arc<Self>, set: &Arc<dyn SetMembership>) -> io::Result<()> {
        set.view().map_or(Ok(()), |view| self.bind(&view))?;
        let tasks: [(&str, Task); 5] = [
            ("bucket-transfer", Tiering::transfer),
            ("bucket-evict", Tiering::evict),
            ("bucket-probe", Tiering::probe),
            ("bucket-audit", Tiering::audit),
            ("bucket-collect", Tiering::collect),
        ];
        for (name, task) in tasks {
            let (tiering, set) = (self.clone(), set.clone());
            thread::Builder::new()
                .name(name.to_owned())
                .spawn(move || tiering.repeat(name, task, &*set))?;
        }
        Ok(())
    }

    fn repeat(&self, name: &str, task: Task, set: &dyn SetMembership) {
        let mut failures = 0_u64;
        while self.engine.strong_count() > 0 && !self.has_left.load(SeqCst) {
            let outcome = task(self, set);
            failures = if outcome.is_ok() { 0 } else { failures + 1 };
            if let Err(error) = &outcome
                && failures.is_power_of_two()
            {
                tracing::warn!(target: "STORAGE", id = 7_600_001, task = name, failures, error = %error, "A bucket task failed; will retry");
            }
            thread::sleep(outcome.unwrap_or(RETRY_DELAY));
        }
    }

    fn listing_interval(&self) -> Duration {
        LISTING_INTERVAL.min(self.options.grace / 2)
    }

    fn transfer(&self, set: &dyn SetMembership) -> io::Result<Duration> {
        let Some(view) = set.view() else {
            let donors = reporting_nodes(&*self.objects.bucket)?;
            *self.donors.lock() = donors;
            return Ok(RETRY_DELAY);
        };
        let files = self.files()?;
        if let Some(reason) = repair(&files)?
            && Arc::ptr_eq(&files, &self.files()?)
        {
            set.report_corruption(&reason);
        }
        if self.options.cache_bytes.is_none() {
            return self.leave(&view).map(|()| TICK);
        }
        // The probe opens the circuit breaker if the failure is an outage.
        self.upload(&view).inspect_err(|_| _ = self.objects.probe()).map(|()| TICK)
    }

    /// Uploads the new tables, and publishes a report if one is due.
    fn upload(&self, view: &SetView) -> io::Result<()> {
        let registering = self.registering.lock();
        let files = self.files()?;
        let mut registration = files.registration.lock();
        let registration = match &mut *registration {
            Some(registration) => registration,
            empty => empty.insert(self.register(view)?),
        };
        drop(registering);
        // Voters must not share objects, or one damaged object could affect all of them.
        let report =
            files.cache.upload(&mut registration.holder, view.is_voter.then_some(view.node))?;
        let report =
            HolderReport { members: view.members.clone(), incarnation: view.incarnation, ..report };
        let is_due = registration.published.as_ref().is_none_or(|(last, at)| {
            at.elapsed() > self.options.grace / 4
                || at.elapsed() > REPORT_DELAY_PER_TABLE * last.tables.len() as u32
                    && *last != report
        });
        if is_due {
            registration.holder.publish(
                &*self.objects.bucket,
                HolderReport { millis: (self.options.clock)(), ..report.clone() },
            )?;
            registration.published = Some((report, Instant::now()));
        }
        Ok(())
    }

    fn leave(&self, view: &SetView) -> io::Result<()> {
        self.files()?
            .cache
            .tables()
            .iter()
            .filter(|it| it.object().is_some())
            .try_for_each(|it| it.detach())?;
        self.register(view)?.holder.publish(&*self.objects.bucket, HolderReport::default())?;
        let binding = self.options.data_directory.join(BINDING_FILE);
        std::fs::remove_file(&binding)?;
        self.has_left.store(true, SeqCst);
        crate::records::sync_parent(&binding)?;
        tracing::info!(target: "STORAGE", id = 7_600_002, "All data is on the local disk; this server no longer uses the bucket");
        Ok(())
    }

    fn evict(&self, _: &dyn SetMembership) -> io::Result<Duration> {
        let capacity = self.options.cache_bytes.filter(|_| self.objects.outage.lock().is_none());
        if let Some(capacity) = capacity {
            self.files()?.cache.evict(capacity as usize)?;
        }
        match self.options.is_stress_test {
            true => {
                self.engine()?.flush().map(|()| Duration::from_secs(1)).map_err(io::Error::other)
            }
            false => Ok(TICK),
        }
    }

    fn probe(&self, _: &dyn SetMembership) -> io::Result<Duration> {
        let is_open = self.objects.outage.lock().is_some();
        if is_open { self.objects.probe().map(|()| TICK) } else { Ok(TICK) }
    }

    /// Finds missing objects before a read needs them.
    fn audit(&self, _: &dyn SetMembership) -> io::Result<Duration> {
        let (files, bucket) = (self.files()?, &*self.objects.bucket);
        let expected = Vec::from_iter(
            files.cache.tables().into_iter().filter_map(|it| Some((it.object()?, it))),
        );
        let listed: HashSet<_> = bucket.list(TABLES)?.into_iter().collect();
        self.objects.probe()?;
        for (object, table) in expected {
            if table.object() == Some(object)
                && !parts(table.bytes).all(|it| listed.contains(&object.part(it)))
            {
                table.is_damaged.store(true, SeqCst);
            }
        }
        let mut registration = files.registration.lock();
        if !registration.as_ref().map_or(Ok(true), |it| it.holder.is_current(bucket))? {
            *registration = None;
        }
        Ok(self.listing_interval())
    }

    fn collect(&self, set: &dyn SetMembership) -> io::Result<Duration> {
        if self.objects.id.get().is_none() || set.confirm_members().is_none() {
            return Ok(RETRY_DELAY);
        }
        self.objects.probe()?;
        let expiry = (self.options.clock)().saturating_sub(self.options.grace.as_millis() as i64);
        let is_done = collect_garbage(&*self.objects.bucket, expiry, || set.confirm_members())?;
        Ok(self.listing_interval() / if is_done { 1 } else { 4 })
    }
}

/// Detaches the tables whose objects are damaged, so that they are uploaded again. Returns the
/// reason if the cache lacks some of the damaged data.
fn repair(files: &StoreFiles) -> io::Result<Option<String>> {
    let mut damage = files.damage.lock();
    let mut damaged = files
        .cache
        .tables()
        .into_iter()
        .filter(|it| it.is_damaged.load(SeqCst) && it.object().is_some())
        .peekable();
    damage.take_if(|_| damaged.peek().is_none());
    while damage.is_none()
        && let Some(table) = damaged.next()
    {
        match table.detach() {
            Ok(()) => {
                tracing::warn!(target: "STORAGE", id = 7_600_003, "An object in the bucket is damaged; uploading it again from the cache")
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                tracing::error!(target: "STORAGE", id = 7_600_004, error = %error, "An object in the bucket is damaged, and its data is not cached");
                *damage = Some(error.to_string());
            }
            Err(error) => return Err(error),
        }
    }
    Ok(damage.clone())
}
