//! The rounds of a chaos run. Each injects overlapping faults, heals them, and waits for recovery.

use super::{ChaosReport, OPERATIONS_MIN, log_progress};
use crate::cluster::Cluster;
use crate::nemesis::{self, ChaosFault, DATA_LOSS_KINDS, FaultKind, FaultSchedule, KINDS};
use crate::workload::SharedRunState;
use quire_harness::{Random, TestResult};
use std::time::{Duration, Instant};

/// Maximum time for writes to resume after all faults are healed.
const RECOVERY: Duration = Duration::from_secs(30);

/// How long further rounds may be added for operations that have not succeeded yet, as on a busy machine.
const EXTENSION_MAX: Duration = Duration::from_secs(180);

/// The faults that accompany a data loss. They need no reply from a node, and do not change the
/// membership.
const DISRUPTION_KINDS: &[FaultKind] = &[
    FaultKind::Kill,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::OneWayPartition,
    FaultKind::Slow,
];

pub(super) struct FaultRounds<'a> {
    cluster: &'a mut Cluster,
    shared: &'a SharedRunState,
    report: &'a mut ChaosReport,
    /// The faults that start a round.
    schedule: FaultSchedule,
    disruptions: FaultSchedule,
    further_losses: FaultSchedule,
    random: Random,
    time: Duration,
}

impl<'a> FaultRounds<'a> {
    pub(super) fn new(
        cluster: &'a mut Cluster,
        shared: &'a SharedRunState,
        report: &'a mut ChaosReport,
        mut random: Random,
        time: Duration,
    ) -> FaultRounds<'a> {
        let schedule = FaultSchedule::new(KINDS, random.branch());
        let disruptions = FaultSchedule::new(DISRUPTION_KINDS, random.branch());
        let further_losses = FaultSchedule::new(DATA_LOSS_KINDS, random.branch());
        FaultRounds { cluster, shared, report, schedule, disruptions, further_losses, random, time }
    }

    /// Injects faults until the time is up, every kind has occurred, and every operation has succeeded.
    pub(super) async fn run(mut self) -> TestResult<()> {
        let begun = Instant::now();
        let mut deferred = None;
        tokio::time::sleep(Duration::from_secs(1)).await;

        while !self.is_complete(begun.elapsed()) {
            // Once the time is up, the kinds that have not occurred go first.
            let fault = deferred.take().unwrap_or_else(|| self.schedule.draw());
            let is_repeated = self.report.injected.contains_key(&fault.kind());
            if begun.elapsed() >= self.time && is_repeated && !self.report.every_kind_was_seen() {
                continue;
            }

            if DATA_LOSS_KINDS.contains(&fault.kind()) {
                self.inject_data_losses(fault).await?;
            } else {
                deferred = self.inject_with_overlap(fault).await?;
            }
            self.recover(fault.kind(), begun).await?;

            // Stop at the first detected problem: further faults would only obscure it.
            if !self.report.findings.is_empty() || !self.cluster.discarded_histories().is_empty() {
                break;
            }

            // Refresh one copy per round, so that restored copies vary in age.
            let node = self.random.below(self.cluster.nodes.len());
            self.cluster.nodes[node].save_copy();

            let rest = self.random.between(Duration::from_millis(200), self.hold_max() / 2);
            tokio::time::sleep(rest).await;
            self.report.counts = self.shared.counts().clone();
        }
        Ok(())
    }

    fn is_complete(&self, elapsed: Duration) -> bool {
        if elapsed < self.time || !self.report.every_kind_was_seen() {
            return false;
        }

        let Some(shortfall) = self.report.shortfall(1, OPERATIONS_MIN) else { return true };
        log_progress(&format!("insufficient coverage so far: {shortfall}"));
        elapsed >= self.time + EXTENSION_MAX
    }

    /// Injects a fault, and sometimes the next one. Returns that next fault if it cannot overlap.
    async fn inject_with_overlap(&mut self, first: ChaosFault) -> TestResult<Option<ChaosFault>> {
        self.inject(first).await?;
        self.hold().await;

        if self.random.chance(25) {
            let second = self.schedule.draw();
            if !can_overlap(first.kind(), second.kind()) {
                return Ok(Some(second));
            }
            self.inject(second).await?;
            self.hold().await;
        }
        Ok(None)
    }

    /// Damages the data of at most a minority, with other faults before and during their rejoining.
    async fn inject_data_losses(&mut self, first: ChaosFault) -> TestResult<()> {
        self.shared.begin_resync();
        self.maybe_disrupt().await?;
        self.inject(first).await?;

        if self.cluster.minority() > 1 && self.random.chance(60) {
            self.stagger().await;
            let second = self.further_losses.draw();
            self.inject(second).await?;
            self.report.double_losses += 1;
        }

        self.stagger().await;
        self.maybe_disrupt().await
    }

    async fn maybe_disrupt(&mut self) -> TestResult<()> {
        if self.random.chance(60) {
            let fault = self.disruptions.draw();
            self.inject(fault).await?;
            self.hold().await;
        }
        Ok(())
    }

    async fn inject(&mut self, fault: ChaosFault) -> TestResult<()> {
        // A separate generator keeps the schedule independent of the replica set's state.
        let mut random = self.random.branch();
        let description = nemesis::inject(fault, self.cluster, &mut random).await?;

        log_progress(&format!("{:>8}  {description}", format!("{:?}", fault.kind())));
        self.report.count_fault(fault);
        Ok(())
    }

    /// Returns the longest duration of a fault. Shorter runs use shorter faults, so that all fit.
    fn hold_max(&self) -> Duration {
        (self.time / 30).clamp(Duration::from_secs(2), Duration::from_secs(8))
    }

    async fn hold(&mut self) {
        let duration = self.random.between(Duration::from_millis(700), self.hold_max());
        tokio::time::sleep(duration).await;
    }

    /// Waits briefly, so that the next fault can interrupt any step of a victim's rejoining.
    async fn stagger(&mut self) {
        let duration = self.random.between(Duration::ZERO, self.hold_max() / 3);
        tokio::time::sleep(duration).await;
    }

    /// Heals all faults, and waits until writes resume and all members are voters.
    async fn recover(&mut self, kind: FaultKind, begun: Instant) -> TestResult<()> {
        self.report.findings.extend(self.cluster.unexpected_exits());
        self.cluster.heal().await?;

        let healed = begun.elapsed().as_secs_f64();
        let recovery = self.await_writes().await;
        log_progress(&format!("{healed:>6.1} s  healed; writes resumed after {recovery:.1?}"));

        let has_lost_data = DATA_LOSS_KINDS.contains(&kind);
        if (has_lost_data || kind == FaultKind::Reconfigure)
            && let Err(failure) = self.cluster.wait_until_all_vote().await
        {
            let finding = format!("a removed or damaged member did not rejoin: {failure}");
            self.report.findings.push(finding);
        }
        if has_lost_data {
            self.shared.end_resync();
        }
        Ok(())
    }

    /// Waits until writes are acknowledged again.
    async fn await_writes(&mut self) -> Duration {
        let healed = self.shared.now();
        let begun = Instant::now();
        while self.shared.last_acknowledged() <= healed {
            if begun.elapsed() > RECOVERY {
                let finding =
                    format!("no write was acknowledged within {RECOVERY:?} after healing");
                self.report.findings.push(finding);
                break;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }

        self.report.recoveries.push(begun.elapsed());
        begun.elapsed()
    }
}

/// Returns whether a second fault can be injected while the first is active. Never allowed as the
/// second fault:
///
/// - A shutdown, because the node may be paused.
/// - A pause, because it would only stall the run.
/// - A data loss, because the first fault may have removed a voter.
/// - A reconfiguration, because it needs a working replica set.
fn can_overlap(first: FaultKind, second: FaultKind) -> bool {
    let must_be_first = DATA_LOSS_KINDS.contains(&second)
        || matches!(second, FaultKind::Pause | FaultKind::Terminate | FaultKind::Reconfigure);
    first != second && !must_be_first
}
