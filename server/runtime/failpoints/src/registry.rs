//! The fail points of a node, and their lookup by name.
//!
//! To add a fail point, add a file in `definitions`, a field of `FailPoints` and an entry in the
//! registry table.

use crate::definitions::fail_command::FailCommand;
use crate::definitions::fail_get_more_after_cursor_checkout::FailGetMore;
use crate::definitions::on_primary_transactional_write::OnTransactionalWrite;
use crate::definitions::quire_block_client_threads::BlockClientThreads;
use crate::definitions::quire_client_bytes::ClientBytes;
use crate::definitions::quire_disk::Disk;
use crate::definitions::quire_election::Election;
use crate::definitions::quire_peer_traffic::PeerTraffic;
use crate::definitions::quire_refuse_allocation::RefuseAllocation;
use crate::definitions::quire_slow_apply::SlowApply;
use crate::definitions::quire_task::TaskFault;
use crate::definitions::{
    disable_stapling, fail_command, fail_get_more_after_cursor_checkout, max_time_always_time_out,
    max_time_never_time_out, on_primary_transactional_write, quire_block_client_threads,
    quire_client_bytes, quire_disk, quire_election, quire_fail_apply, quire_peer_traffic,
    quire_refuse_allocation, quire_slow_apply, quire_task, rs_sync_apply_stop, stepdown_hang,
    stop_repl_producer,
};
use crate::point::{FailPoint, FailPointControl};
use crate::requests::AppNameFilter;
use quire_errors::{Code, CommandError, Result};

/// All fail points of one node. They are disabled at startup.
#[derive(Debug, Default)]
pub struct FailPoints {
    pub disable_stapling: FailPoint<()>,
    pub fail_command: FailPoint<FailCommand>,
    pub fail_get_more_after_cursor_checkout: FailPoint<FailGetMore>,
    pub max_time_always_time_out: FailPoint<AppNameFilter>,
    pub max_time_never_time_out: FailPoint<AppNameFilter>,
    pub on_primary_transactional_write: FailPoint<OnTransactionalWrite>,
    pub quire_block_client_threads: FailPoint<BlockClientThreads>,
    pub quire_client_bytes: FailPoint<ClientBytes>,
    pub quire_disk: FailPoint<Disk>,
    pub quire_election: FailPoint<Election>,
    pub quire_fail_apply: FailPoint<()>,
    pub quire_peer_traffic: FailPoint<PeerTraffic>,
    pub quire_refuse_allocation: FailPoint<RefuseAllocation>,
    pub quire_slow_apply: FailPoint<SlowApply>,
    pub quire_task: FailPoint<TaskFault>,
    pub rs_sync_apply_stop: FailPoint<()>,
    pub stepdown_hang: FailPoint<()>,
    pub stop_repl_producer: FailPoint<()>,
}

pub struct RegisteredFailPoint {
    pub name: &'static str,
    switch: fn(&FailPoints) -> &dyn FailPointControl,
}

/// All fail points, sorted by name.
static REGISTRY: &[RegisteredFailPoint] = &[
    RegisteredFailPoint { name: disable_stapling::NAME, switch: |points| &points.disable_stapling },
    RegisteredFailPoint { name: fail_command::NAME, switch: |points| &points.fail_command },
    RegisteredFailPoint {
        name: fail_get_more_after_cursor_checkout::NAME,
        switch: |points| &points.fail_get_more_after_cursor_checkout,
    },
    RegisteredFailPoint {
        name: max_time_always_time_out::NAME,
        switch: |points| &points.max_time_always_time_out,
    },
    RegisteredFailPoint {
        name: max_time_never_time_out::NAME,
        switch: |points| &points.max_time_never_time_out,
    },
    RegisteredFailPoint {
        name: on_primary_transactional_write::NAME,
        switch: |points| &points.on_primary_transactional_write,
    },
    RegisteredFailPoint {
        name: quire_block_client_threads::NAME,
        switch: |points| &points.quire_block_client_threads,
    },
    RegisteredFailPoint {
        name: quire_client_bytes::NAME,
        switch: |points| &points.quire_client_bytes,
    },
    RegisteredFailPoint { name: quire_disk::NAME, switch: |points| &points.quire_disk },
    RegisteredFailPoint { name: quire_election::NAME, switch: |points| &points.quire_election },
    RegisteredFailPoint { name: quire_fail_apply::NAME, switch: |points| &points.quire_fail_apply },
    RegisteredFailPoint {
        name: quire_peer_traffic::NAME,
        switch: |points| &points.quire_peer_traffic,
    },
    RegisteredFailPoint {
        name: quire_refuse_allocation::NAME,
        switch: |points| &points.quire_refuse_allocation,
    },
    RegisteredFailPoint { name: quire_slow_apply::NAME, switch: |points| &points.quire_slow_apply },
    RegisteredFailPoint { name: quire_task::NAME, switch: |points| &points.quire_task },
    RegisteredFailPoint {
        name: rs_sync_apply_stop::NAME,
        switch: |points| &points.rs_sync_apply_stop,
    },
    RegisteredFailPoint { name: stepdown_hang::NAME, switch: |points| &points.stepdown_hang },
    RegisteredFailPoint {
        name: stop_repl_producer::NAME,
        switch: |points| &points.stop_repl_producer,
    },
];

pub fn registered() -> impl Iterator<Item = &'static RegisteredFailPoint> {
    REGISTRY.iter()
}

impl FailPoints {
    pub fn find(&self, name: &str) -> Result<&dyn FailPointControl> {
        let found = REGISTRY.iter().find(|registered| registered.name == name);
        found
            .map(|registered| (registered.switch)(self))
            .ok_or_else(|| CommandError::new(Code::FailPointSetFailed, format!("{name} not found")))
    }
}

#[cfg(test)]
mod tests {
    use super::{FailPoints, REGISTRY};
    use crate::mode::FailPointMode;
    use quire_bson::{DocBuf, RawDoc, doc};

    #[test]
    fn registry_is_sorted_and_entries_are_distinct() {
        assert!(REGISTRY.windows(2).all(|pair| pair[0].name < pair[1].name));
        let points = FailPoints::default();
        // Each fail point must accept at least one of these documents as its `data` argument.
        let data = [
            doc! { "failCommands": ["ping"], "closeConnection": true },
            doc! {},
            doc! { "action": "force" },
            doc! { "action": "cut" },
            doc! { "action": "fail", "target": "log" },
            doc! { "action": "fail", "task": "ttl" },
            doc! { "delayMS": 1 },
            doc! { "blockTimeMS": 1 },
            doc! { "cpuTimeMS": 1 },
        ]
        .map(|data| DocBuf::from(&data));
        for registered in REGISTRY {
            let point = points.find(registered.name).unwrap();
            let is_set =
                |data: &DocBuf| point.configure(FailPointMode::AlwaysOn, data.as_raw()).is_ok();
            assert!(data.iter().any(is_set), "{}", registered.name);
            let on = REGISTRY.iter().filter(|other| {
                points.find(other.name).unwrap().report().get_i32("mode").unwrap() == 1
            });
            assert_eq!(on.count(), 1, "{}", registered.name);
            point.configure(FailPointMode::Off, RawDoc::EMPTY).unwrap();
        }
    }

    #[test]
    fn unknown_name_is_rejected() {
        let refused = FailPoints::default().find("nonesuch").err().unwrap();
        assert_eq!((refused.code().number(), refused.message()), (266, "nonesuch not found"));
    }
}
