//! Samples the server's metrics for `quireMetricsHistory`.

use quire_bson::DateTime;
use quire_replset::MemberState;
use quire_server_state::Server;
use quire_telemetry::history::{ActivityMeter, SAMPLE_INTERVAL, SampledActivity, ServerSample};
use std::sync::Arc;
use std::time::Instant;

/// Records samples until cancelled.
pub async fn record_samples(server: Arc<Server>) {
    let mut meter = ActivityMeter::default();
    let mut previous = server.info().started;
    loop {
        let now = Instant::now();
        let activity = meter.measure(server.counters(), now.duration_since(previous));
        previous = now;
        let server = server.clone();
        // Sampling queries the file system, which may block.
        let record = move || server.counters().history.push(sample(&server, activity));
        let _ = tokio::task::spawn_blocking(record).await;
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

fn sample(server: &Server, activity: SampledActivity) -> ServerSample {
    let group = server.groups().replicated();
    let (engine, replica) = (group.documents.engine_stats(), group.replica().stats());
    let set = server.replica_set().map(|set| set.stats());
    let members = set.iter().flat_map(|set| &set.members);
    let primary = members.clone().find(|member| member.state == MemberState::Primary);
    let lag_seconds = members.filter_map(|member| set.as_ref()?.lag_seconds(member)).max();
    ServerSample {
        time_millis: DateTime::now().timestamp_millis(),
        activity,
        resident_bytes: server.host().memory().resident,
        cache_bytes: engine.cache_bytes,
        data_bytes: engine.disk_bytes,
        log_bytes: replica.log.disk_bytes,
        disk: server.host().disk(),
        connections: server.host().connections().current,
        lag_seconds,
        term: replica.term.0,
        primary: primary.map(|member| member.host.to_string()),
    }
}
