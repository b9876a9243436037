//! Proposes the changes that a migration imports.

use super::commit_wait::ProposalStatus;
use super::{ProposalPace, Sequenced, Sequencer};
use crate::concurrency::{BatchRejection, Import, RowChange};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, Result};
use quire_log::StateMachine;

impl Sequencer {
    /// Proposes changes to several collections, which become visible together; see [`Import`].
    /// There must be at least one change. Fails unless the replica is still in `epoch`, so that no
    /// import is committed after an earlier one was lost.
    pub async fn import(
        &self,
        epoch: u64,
        writes: Vec<(&Collection, Vec<RowChange>)>,
    ) -> Result<Sequenced> {
        let (mut import, read_at) = (Import::default(), self.documents.applied().timestamp);
        for (collection, changes) in writes {
            let read = (&self.documents.live(), read_at);
            import.add(read, collection, changes, self.row_logging())?;
        }
        loop {
            let turn = self.wait_for_bulk_turn(import.apply_cost()).await?;
            let proposed = self.propose_import(epoch, &mut import);
            drop(turn);

            match proposed {
                Err(BatchRejection::CatalogBusy { generation }) => {
                    self.applied.changed_since(generation).await;
                }
                outcome => return outcome.map_err(BatchRejection::into_error),
            }
        }
    }

    fn propose_import(
        &self,
        epoch: u64,
        import: &mut Import<'_>,
    ) -> Result<Sequenced, BatchRejection> {
        let mut state = self.lock_for_writes()?;
        if state.control.progress().epoch != epoch {
            let message = "pending writes were lost or a new primary was elected";
            return Err(CommandError::new(Code::InterruptedDueToReplStateChange, message).into());
        }
        state.control.check_not_busy()?;
        if self.replica.has_parts_waiting() {
            return Err(state.busy());
        }
        let (live, now) = (self.documents.live(), self.clock.now_millis());
        let planned = state.control.admit_import(&live, std::mem::take(import), now);
        let mut entry = planned.inspect_err(|_| state.control.withdraw())?;
        let submitted =
            self.propose(&mut state.control, &mut entry, None, ProposalPace::MoreFollows)?;
        Ok(Sequenced {
            verdicts: Vec::new(),
            status: ProposalStatus::Submitted(submitted),
            depends_on: state.control.last_proposed(),
            observed: Vec::new(),
            entry: None,
            unprepared_evictions: Vec::new(),
        })
    }
}
