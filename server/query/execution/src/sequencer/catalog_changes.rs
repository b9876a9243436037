//! Proposes catalog changes, membership changes, and other log entries that need no conflict
//! checks.
//!
//! Catalog changes are planned under the sequencer's lock, against the latest catalog.

use super::catalog_turns::CatalogTurn;
use super::rejection::lost;
use super::state_guard::StateGuard;
use super::{LogShare, ProposalPace, Sequencer};
use crate::catalog_check::{ReplacedEntries, check_catalog_change};
use crate::catalog_recorder::note_proposal;
use crate::commit_deadline::CommitDeadline;
use crate::concurrency::{ApplyCost, BatchRejection};
use crate::wait::{BoxedFuture, in_shared_queue};
use quire_consensus::{Membership, Submitted, Ticket};
use quire_documents::{Catalog, CollectionId, Effect, IndexId, cache_only};
use quire_errors::Result;
use quire_log::Timestamp;
use quire_query::interruption::supervised;

impl Sequencer {
    /// Runs `plan` against the latest catalog, proposes the changes that it returns to the Raft
    /// log, and waits until they are applied.
    pub async fn change_catalog<T>(
        &self,
        plan: impl FnMut(&Catalog) -> Result<(Vec<Effect>, T)>,
    ) -> Result<T> {
        self.change_catalog_within(&CommitDeadline::unlimited(), plan).await
    }

    /// Like [`Sequencer::change_catalog`], for a change to named snapshots. First loads the layers
    /// that are logged with it, because only cached ones are read under the lock.
    pub(crate) async fn change_snapshots<T>(
        &self,
        plan: impl FnMut(&Catalog) -> Result<(Vec<Effect>, T)>,
    ) -> Result<T> {
        if self.needs_self_contained_entries() {
            self.documents.layer_contents(false);
        }
        self.change_catalog(plan).await
    }

    /// Like [`Sequencer::change_catalog`], but returns at the deadline without waiting for the
    /// change to be applied. Fails if the deadline passes before the change could be proposed.
    pub async fn change_catalog_within<T>(
        &self,
        deadline: &CommitDeadline,
        mut plan: impl FnMut(&Catalog) -> Result<(Vec<Effect>, T)>,
    ) -> Result<T> {
        self.change_catalog_by_contents(deadline, |catalog, _| plan(catalog)).await
    }

    /// Like [`Sequencer::change_catalog_within`], but `plan` also receives a function that returns
    /// whether a collection will stay empty until the change is applied.
    pub async fn change_catalog_by_contents<T>(
        &self,
        deadline: &CommitDeadline,
        mut plan: impl FnMut(&Catalog, &dyn Fn(CollectionId) -> bool) -> Result<(Vec<Effect>, T)>,
    ) -> Result<T> {
        let mut closed = Vec::new();
        loop {
            // Transactions must not be blocked for as long as the throttle lasts.
            if !self.write_throttle.admits() {
                closed.clear();
            }

            let turn = deadline.wait_prerequisite(self.catalog_turn()).await?;
            let rejection = match self.propose_catalog_change(&mut plan) {
                Ok((None, value)) => return Ok(value),
                Ok((Some(submitted), value)) => {
                    in_shared_queue(deadline.wait(submitted.commit()))
                        .await
                        .transpose()
                        .map_err(lost)?;
                    return Ok(value);
                }
                Err(rejection) => rejection,
            };

            drop(turn);
            match rejection {
                BatchRejection::CatalogBusy { .. }
                    if !self.write_throttle.admits_catalog_change() =>
                {
                    closed.clear();
                    deadline.wait_prerequisite(self.wait_for_catalog_throttle()).await?;
                }
                BatchRejection::CatalogBusy { generation } => {
                    deadline.wait_prerequisite(self.applied.changed_since(generation)).await?;
                }
                BatchRejection::Locked { by, collection } => {
                    // Block new transactions on the collection, or they could starve this change.
                    closed.push(self.close_to_transactions(collection));
                    deadline.wait_prerequisite(self.wait_for_transaction(by)).await?;
                }
                BatchRejection::CatalogChanged => {}
                BatchRejection::Error(error) => return Err(error),
            }
        }
    }

    /// Waits for the current tenant's turn. The future is boxed, so that it does not enlarge those of all writes.
    pub(super) fn catalog_turn(&self) -> BoxedFuture<'_, CatalogTurn<'_>> {
        Box::pin(async {
            self.wait_for_write_throttle().await;
            self.catalog_turns.acquire(self.clock.as_ref()).await
        })
    }

    fn propose_catalog_change<T>(
        &self,
        plan: &mut impl FnMut(&Catalog, &dyn Fn(CollectionId) -> bool) -> Result<(Vec<Effect>, T)>,
    ) -> Result<(Option<Submitted>, T), BatchRejection> {
        let mut state = self.lock_for_writes()?;
        state.control.check_not_busy()?;
        let catalog = state.control.with_reserved_ids(self.documents.catalog());
        // A collection's document count is reliable only if no writes are pending.
        let is_all_applied = state.control.is_all_applied();
        let live = self.documents.live();
        let is_empty = |collection| {
            is_all_applied && live.counts(collection).is_ok_and(|counts| counts.documents == 0)
        };
        // Do not yield while planning: other writers are waiting for the sequencer's lock.
        let planned = supervised(&mut None, || plan(&catalog, &is_empty));
        let (mut effects, value) = planned?;
        if effects.is_empty() {
            return Ok((None, value));
        }
        check_catalog_change(&catalog, &effects)?;
        if !self.write_throttle.admits_catalog_change() {
            return Err(state.busy());
        }
        state.control.check_collections_unlocked(&effects)?;
        let replaced = ReplacedEntries::reserve(&catalog, &effects)?;

        if self.needs_self_contained_entries()
            && effects.last().is_some_and(Effect::changes_snapshots)
        {
            let (contents, _) = cache_only(|| self.documents.layer_contents(is_all_applied));
            effects.insert(0, Effect::LayerContents(contents));
        }

        note_proposal(&effects);
        let mut entry = state.control.plan(&catalog, effects, self.clock.now_millis());
        let submitted =
            self.propose(&mut state.control, &mut entry, None, ProposalPace::Immediate)?;
        replaced.keep_until_freed();
        Ok((Some(submitted), value))
    }

    /// Sets the first index id to assign, so that ids from different Raft groups do not collide.
    pub fn start_index_ids_at(&self, first: IndexId) {
        self.lock().control.start_index_ids_at(first);
    }

    /// Ensures that all timestamps assigned from now on are greater than `seen`, a timestamp that a
    /// client has already observed.
    pub fn advance_past(&self, seen: Timestamp) {
        self.lock().control.advance_past(seen);
    }

    /// Proposes a replica set membership change, ordered with all other writes.
    pub fn propose_membership(&self, next: &Membership) -> Result<Ticket> {
        let mut state = self.lock();
        let timestamp = state.control.next_timestamp(self.clock.now_millis());
        let epoch = state.control.progress().epoch;
        let ticket = self.replica.propose_membership(epoch, timestamp, next);
        let ticket = ticket.map_err(|rejected| BatchRejection::from_lost(rejected).into_error())?;
        state.control.note_membership(timestamp);
        Ok(ticket)
    }

    /// Proposes changes that need no conflict checks to the Raft log, and waits for the commit.
    pub async fn append(&self, effects: Vec<Effect>) -> Result<()> {
        self.append_under(Sequencer::lock_for_writes, effects).await
    }

    /// Logs [`Effect::RequireSelfContainedEntries`], and waits for the commit. A full disk does not prevent
    /// it, because the entry allows eviction, which frees space.
    pub async fn require_self_contained_entries(&self) -> Result<()> {
        let effects = vec![Effect::RequireSelfContainedEntries];
        self.append_under(Sequencer::lock_despite_full_disk, effects).await
    }

    async fn append_under(
        &self,
        lock: fn(&Sequencer) -> Result<StateGuard<'_>, BatchRejection>,
        effects: Vec<Effect>,
    ) -> Result<()> {
        let cost = ApplyCost::of_entry(&effects);
        let submitted = loop {
            let turn = self
                .wait_for_turn(&LogShare::default(), cost, &CommitDeadline::unlimited())
                .await?;
            let proposed = lock(self).and_then(|state| self.propose_unchecked(state, &effects));
            drop(turn);

            match proposed {
                Ok(submitted) => break submitted,
                Err(BatchRejection::CatalogBusy { generation }) => {
                    self.applied.changed_since(generation).await;
                }
                Err(rejection) => return Err(rejection.into_error()),
            }
        };
        submitted.commit().await.map_err(lost)?;
        Ok(())
    }

    fn propose_unchecked(
        &self,
        mut state: StateGuard<'_>,
        effects: &[Effect],
    ) -> Result<Submitted, BatchRejection> {
        let (catalog, now) = (self.documents.catalog(), self.clock.now_millis());
        let mut entry = state.control.plan(&catalog, effects.to_vec(), now);
        self.propose(&mut state.control, &mut entry, None, ProposalPace::Immediate)
    }
}
