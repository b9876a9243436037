//! The background tasks. Each has its own thread, because a request can hang during an outage.

use super::{RETRY_DELAY, SetControl, SetView, Tiering};

use crate::identity::BINDING_FILE;
use crate::liveness::{HolderReport, collect_garbage, reporting_nodes};

use quire_engine::Engine;

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use std::{io, thread};

const TICK: Duration = Duration::from_millis(200);

/// The interval between the listings of an audit or a garbage collection, unless the grace period is short.
const LISTING_INTERVAL: Duration = Duration::from_secs(600);

/// A report names all tables, so a large store publishes fewer.
const REPORT_DELAY_PER_TABLE: Duration = Duration::from_millis(2);

/// Returns the time until its next run.
type Task = fn(&Tiering, &dyn SetControl) -> io::Result<Duration>;

impl Tiering {
    /// Starts the tasks, which end when the store is closed.
    pub fn start(self: &Arc<Self>, set: &Arc<dyn SetControl>) -> io::Result<()> {
        set.view().map_or(Ok(()), |view| self.bind(&view))?;
        let tasks: [(&str, Task); 6] = [
            ("bucket-transfer", Tiering::transfer),
            ("bucket-evict", Tiering::evict),
            ("bucket-probe", Tiering::probe),
            ("bucket-audit", Tiering::audit),
            ("bucket-repair", Tiering::repair),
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

    fn repeat(&self, name: &str, task: Task, set: &dyn SetControl) {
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

    pub(super) fn listing_interval(&self) -> Duration {
        LISTING_INTERVAL.min(self.options.grace / 2)
    }

    fn transfer(&self, set: &dyn SetControl) -> io::Result<Duration> {
        let Some(view) = set.view() else {
            let donors = reporting_nodes(&*self.objects.bucket)?;
            *self.donors.lock() = donors;
            return Ok(RETRY_DELAY);
        };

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
        // A bucket that was lost has nothing to release.
        if let Err(error) = self
            .register(view)
            .and_then(|mut it| it.holder.publish(&*self.objects.bucket, HolderReport::default()))
            && error.kind() == io::ErrorKind::HostUnreachable
        {
            return Err(error);
        }
        let binding = self.options.data_directory.join(BINDING_FILE);
        std::fs::remove_file(&binding)?;
        self.has_left.store(true, SeqCst);
        crate::records::sync_parent(&binding)?;
        tracing::info!(target: "STORAGE", id = 7_600_002, "All data is on the local disk; this server no longer uses the bucket");
        Ok(())
    }

    fn evict(&self, _: &dyn SetControl) -> io::Result<Duration> {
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

    fn probe(&self, _: &dyn SetControl) -> io::Result<Duration> {
        let is_open = self.objects.outage.lock().is_some();
        let can_compact =
            !is_open && !self.files()?.cache.tables().iter().any(|it| it.is_damaged.load(SeqCst));
        self.engine()?.rocks().allow_write_stalls(can_compact).map_err(io::Error::other)?;
        if is_open { self.objects.probe().map(|()| TICK) } else { Ok(TICK) }
    }

    fn collect(&self, set: &dyn SetControl) -> io::Result<Duration> {
        if self.objects.id.get().is_none() || set.confirm_members().is_none() {
            return Ok(RETRY_DELAY);
        }
        // After a change of node id, only an expired holder may protect this store's objects.
        if self.files()?.registration.lock().is_none() {
            return Ok(RETRY_DELAY);
        }
        self.objects.probe()?;
        let expiry = (self.options.clock)().saturating_sub(self.options.grace.as_millis() as i64);
        let is_done = collect_garbage(&*self.objects.bucket, expiry, || set.confirm_members())?;
        Ok(self.listing_interval() / if is_done { 1 } else { 4 })
    }
}
