//! Connects [`Tiering`] to the replica set. The Raft replica supplies the membership and receives
//! reports of corruption; the bucket supplies a new member's data.

use crate::{SetControl, SetView, Tiering};
use quire_consensus::{Replica, Seeder, incarnation_of};
use quire_documents::Documents;
use quire_log::Term;
use quire_tasks::TaskSupervisor;
use std::collections::BTreeSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use tokio::runtime::Handle;

impl Tiering {
    /// Starts the background tasks of a server's store, and enables seeding from the bucket. Must
    /// be called on a Tokio runtime, before other members can connect.
    pub fn start_for_member(
        self: &Arc<Self>,
        tasks: &TaskSupervisor,
        replica: &Arc<Replica>,
        documents: &Arc<Documents>,
    ) -> io::Result<()> {
        let member = Arc::new(RaftMember {
            tiering: self.clone(),
            replica: Arc::downgrade(replica),
            documents: Arc::downgrade(documents),
            runtime: Handle::current(),
        });
        replica.add_seeder(member.clone());

        let control: Arc<dyn SetControl> = member;
        self.start(tasks, &control)
    }

    /// Starts the uploads of a store that is being restored, and will run with the Raft id `node`.
    pub fn start_for_restore(self: &Arc<Self>, node: u64) -> io::Result<()> {
        let control: Arc<dyn SetControl> = Arc::new(RestoredMember { node });
        self.start(&TaskSupervisor::default(), &control)
    }
}

/// A member whose store is being restored. It has no replica and no peers.
struct RestoredMember {
    node: u64,
}

impl SetControl for RestoredMember {
    fn view(&self) -> Option<SetView> {
        Some(SetView { node: self.node, members: [self.node].into(), ..SetView::default() })
    }

    fn confirm_members(&self) -> Option<BTreeSet<u64>> {
        None
    }

    fn repair_sources(&self) -> Vec<u64> {
        Vec::new()
    }

    fn report_corruption(&self, _: &str) {}

    fn is_restoring(&self) -> bool {
        true
    }
}

/// A running member. Its references are weak, so that background tasks do not keep the store open.
struct RaftMember {
    tiering: Arc<Tiering>,
    replica: Weak<Replica>,
    documents: Weak<Documents>,
    runtime: Handle,
}

impl SetControl for RaftMember {
    fn view(&self) -> Option<SetView> {
        let view = self.replica.upgrade()?.view();

        // During an initial sync, the leader is the only known member.
        let members: BTreeSet<_> = view.membership.members().chain(view.leader).collect();
        if members.is_empty() {
            return None;
        }

        Some(SetView {
            node: view.node,
            members,
            incarnation: view.membership.incarnation,
            is_voter: view.membership.is_voter(view.node),
        })
    }

    fn confirm_members(&self) -> Option<BTreeSet<u64>> {
        let barrier = self.replica.upgrade()?.read_barrier().ok()?;
        self.runtime.block_on(barrier).ok()?;

        Some(self.replica.upgrade()?.view().membership.members().collect())
    }

    fn repair_sources(&self) -> Vec<u64> {
        let Some(replica) = self.replica.upgrade() else { return Vec::new() };
        let view = replica.view();

        match view.leader {
            // A damaged leader resynchronises from the next leader, which can be any other voter.
            Some(leader) if leader == view.node => {
                view.membership.voters.iter().copied().filter(|voter| *voter != leader).collect()
            }
            Some(leader) => vec![leader],
            None => Vec::new(),
        }
    }

    fn report_corruption(&self, reason: &str) {
        if let Some(replica) = self.replica.upgrade() {
            replica.report_corruption(reason.to_owned());
        }
    }

    fn is_restoring(&self) -> bool {
        false
    }
}

impl Seeder for RaftMember {
    fn start(&self, leader: u64, term: Term) -> bool {
        let Some(replica) = self.replica.upgrade() else { return false };
        let Some(documents) = self.documents.upgrade() else { return false };
        if !self.tiering.can_seed(leader) {
            return false;
        }

        let tiering = self.tiering.clone();
        self.runtime.spawn_blocking(move || {
            let view = SetView {
                node: replica.view().node,
                members: [leader].into(),
                incarnation: incarnation_of(term),
                is_voter: false,
            };

            // After a panic, as after an error, the member copies from the primary instead.
            let _ = catch_unwind(AssertUnwindSafe(|| seed(&tiering, &documents, &view, leader)));
            replica.finish_seeding();
        });
        true
    }
}

/// Seeds this member from the bucket and logs the outcome.
fn seed(tiering: &Arc<Tiering>, documents: &Documents, view: &SetView, leader: u64) {
    match tiering.seed(documents, view, leader) {
        Ok(()) => {
            tracing::info!(target: "REPL", id = 7_600_006, "Seeded this member from the bucket")
        }
        Err(error) => tracing::warn!(
            target: "REPL",
            id = 7_600_007,
            error = %error,
            "Failed to seed this member from the bucket; copying from the primary instead"
        ),
    }
}
