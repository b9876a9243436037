//! Connects a store in a bucket to its Raft replica: membership, seeding and repair.

use crate::process::wall_clock::WallClock;
use quire_config::BucketSettings;
use quire_consensus::{Replica, Seeder, incarnation_of};
use quire_documents::Documents;
use quire_execution::Clock;
use quire_groups::RaftGroup;
use quire_log::Term;
use quire_tiering::{SetControl, SetView, Tiering, TieringOptions};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use tokio::runtime::Handle;

/// Without settings, a data directory that depends on a bucket moves its data back to the disk.
pub(crate) fn options(
    directory: &Path,
    settings: Option<&BucketSettings>,
) -> io::Result<Option<TieringOptions>> {
    let bound = quire_tiering::bound_url(directory)?.map(BucketSettings::new);
    let Some(BucketSettings { url, cache_bytes, grace, is_stress_test, set_name }) =
        settings.cloned().or(bound)
    else {
        return Ok(None);
    };
    let disk = rustix::fs::statvfs(directory)?;
    let cache_bytes = settings.map(|_| cache_bytes.unwrap_or(disk.f_blocks * disk.f_frsize / 2));
    let url =
        if url.contains("://") { url } else { std::path::absolute(url)?.display().to_string() };
    if settings.is_none() {
        tracing::warn!(target: "STORAGE", id = 7_600_005, tag = "startupWarnings", url, "Started without --bucketUrl; downloading all data from the bucket");
    }
    let (data_directory, clock) = (directory.to_owned(), || WallClock.now_millis());
    Ok(Some(TieringOptions {
        url,
        data_directory,
        cache_bytes,
        grace,
        set_name,
        is_stress_test,
        clock,
    }))
}

/// Must be called before other members can connect.
pub(crate) fn start(tiering: Arc<Tiering>, group: &RaftGroup) -> io::Result<()> {
    let member = Arc::new(BucketMember {
        tiering: tiering.clone(),
        replica: Arc::downgrade(group.replica()),
        documents: Arc::downgrade(&group.documents),
        runtime: Handle::current(),
    });
    group.replica().add_seeder(member.clone());
    tiering.start(&(member as _))
}

/// Starts the uploads of a store that is being restored.
pub(crate) fn start_alone(tiering: &Arc<Tiering>, node: u64) -> io::Result<()> {
    tiering.start(&(Arc::new(Restoring(node)) as _))
}

struct Restoring(u64);

impl SetControl for Restoring {
    fn view(&self) -> Option<SetView> {
        Some(SetView { node: self.0, members: [self.0].into(), ..SetView::default() })
    }

    fn confirm_members(&self) -> Option<BTreeSet<u64>> {
        None
    }

    fn repair_sources(&self) -> Vec<u64> {
        Vec::new()
    }

    fn report_corruption(&self, _: &str) {}
}

struct BucketMember {
    tiering: Arc<Tiering>,
    replica: Weak<Replica>,
    documents: Weak<Documents>,
    runtime: Handle,
}

impl SetControl for BucketMember {
    fn view(&self) -> Option<SetView> {
        let view = self.replica.upgrade()?.view();
        // During an initial sync, the leader is the only known member.
        let members: BTreeSet<_> = view.membership.members().chain(view.leader).collect();
        let (node, incarnation) = (view.node, view.membership.incarnation);
        (!members.is_empty()).then(|| SetView {
            node,
            members,
            incarnation,
            is_voter: view.membership.is_voter(node),
        })
    }

    fn confirm_members(&self) -> Option<BTreeSet<u64>> {
        let barrier = self.replica.upgrade()?.read_barrier().ok()?;
        self.runtime.block_on(barrier).ok()?;
        Some(self.replica.upgrade()?.view().membership.members().collect())
    }

    fn repair_sources(&self) -> Vec<u64> {
        let Some(view) = self.replica.upgrade().map(|it| it.view()) else { return Vec::new() };
        match view.leader {
            // Any other voter may become the leader.
            Some(own) if own == view.node => {
                view.membership.voters.iter().copied().filter(|it| *it != own).collect()
            }
            leader => Vec::from_iter(leader),
        }
    }

    fn report_corruption(&self, reason: &str) {
        self.replica.upgrade().inspect(|it| it.report_corruption(reason.to_owned()));
    }
}

impl Seeder for BucketMember {
    fn start(&self, leader: u64, term: Term) -> bool {
        let own = self.replica.upgrade().zip(self.documents.upgrade());
        let Some((replica, documents)) = own.filter(|_| self.tiering.can_seed(leader)) else {
            return false;
        };
        let tiering = self.tiering.clone();
        self.runtime.spawn_blocking(move || {
            let view = SetView { node: replica.view().node, members: [leader].into(), incarnation: incarnation_of(term), is_voter: false };
            match tiering.seed(&documents, &view, leader) {
                Ok(()) => tracing::info!(target: "REPL", id = 7_600_006, "Seeded this member from the bucket"),
                Err(error) => tracing::warn!(target: "REPL", id = 7_600_007, error = %error, "Failed to seed this member from the bucket; copying from the primary instead"),
            }
            replica.finish_seeding();
        });
        true
    }
}
