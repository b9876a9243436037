//! Tests of peer links with the `quirePeerTraffic` fail point enabled.

use super::harness::{HarnessNode, Setup, TEST_TIMEOUT, eventually, short_pause};
use quire_bson::{DocBuf, Document, RawDoc, doc};
use quire_failpoints::{FailPointMode, FailPoints};
use std::sync::Arc;

async fn pair() -> (HarnessNode, HarnessNode, Arc<FailPoints>) {
    let points = Arc::new(FailPoints::default());
    let a = Setup { points: Some(points.clone()), ..Setup::of(1) }.start().await;
    let b = HarnessNode::start(2).await;
    a.set_peer(&b);
    b.set_peer(&a);
    a.wait_until_reaches(&b).await;
    b.wait_until_reaches(&a).await;
    short_pause().await;
    (a, b, points)
}

fn set(points: &FailPoints, mode: FailPointMode, data: &Document) {
    let data = DocBuf::from(data);
    let point = points.find("quirePeerTraffic").expect("fail point should exist");
    point.configure(mode, data.as_raw()).expect("the fail point is configured");
}

fn off(points: &FailPoints) {
    let point = points.find("quirePeerTraffic").expect("fail point should exist");
    point.configure(FailPointMode::Off, RawDoc::EMPTY).expect("off");
}

#[tokio::test]
async fn drop_affects_one_direction_and_keeps_link() {
    let (a, b, points) = pair().await;
    set(&points, FailPointMode::Times(1), &doc! { "action": "drop", "direction": "out" });
    b.send_gossip(&a, "other way");
    eventually("the other way", || a.gossip_from(b.id).contains(&"other way".to_owned())).await;
    a.send_gossip(&b, "lost");
    short_pause().await;
    a.send_gossip(&b, "kept");
    eventually("the later message arrives", || b.gossip_from(a.id).contains(&"kept".to_owned()))
        .await;
    assert!(!b.gossip_from(a.id).contains(&"lost".to_owned()));
    assert!(a.links.failure(b.id).is_none());
}

#[tokio::test]
async fn delayed_messages_stay_in_order() {
    for direction in ["in", "out"] {
        let (a, b, points) = pair().await;
        let data = doc! { "action": "delay", "delayMS": 30, "direction": direction };
        set(&points, FailPointMode::AlwaysOn, &data);
        let (from, to) = if direction == "in" { (&b, &a) } else { (&a, &b) };
        for word in ["one", "two", "three"] {
            from.send_gossip(to, word);
        }
        eventually("all messages arrive", || {
            to.gossip_from(from.id).ends_with(&["three".to_owned()])
        })
        .await;
        let heard = to.gossip_from(from.id);
        let last: Vec<&str> = heard.iter().rev().take(3).map(String::as_str).collect();
        assert_eq!(last, ["three", "two", "one"], "{direction}");
    }
}

#[tokio::test]
async fn cut_breaks_links_without_reporting_death() {
    let (a, b, points) = pair().await;
    set(&points, FailPointMode::AlwaysOn, &doc! { "action": "cut", "peers": [&b.host] });
    a.send_gossip(&b, "never");
    b.send_gossip(&a, "never");
    eventually("no link out", || a.links.failure(b.id).is_some()).await;
    eventually("no link in", || b.links.failure(a.id).is_some()).await;
    assert!(
        a.links.probe(&b.host, TEST_TIMEOUT).await.is_err()
            && b.links.probe(&a.host, TEST_TIMEOUT).await.is_err()
    );
    off(&points);
    a.wait_until_reaches(&b).await;
    b.wait_until_reaches(&a).await;
    for node in [&a, &b] {
        assert!(node.received.deaths.lock().is_empty());
    }
    assert!(!b.gossip_from(a.id).contains(&"never".to_owned()));
}
