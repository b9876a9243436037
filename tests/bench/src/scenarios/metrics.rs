//! Scenarios of a monitoring dashboard over a time series collection.

use super::Scenario;
use super::data::ScenarioData::Metrics;
use super::data::{Draw, HOSTS};
use quire_bson::{Document, doc};

/// Returns a condition that selects a random hour.
fn hour(draw: &mut Draw) -> Document {
    draw.period(2 * draw.records / HOSTS, 360)
}

pub(super) fn all() -> Vec<Scenario> {
    vec![
        Scenario::find("series-hour-of-host", Metrics, |draw| {
            doc! { "filter": { "meta.host": draw.host(), "time": hour(draw) } }
        }),
        Scenario::find("series-filter-on-value", Metrics, |_| {
            doc! { "filter": { "errors": { "$gt": 0 } } }
        }),
        Scenario::pipeline("series-last-point", Metrics, |_| {
            vec![
                doc! { "$sort": { "meta.host": 1, "time": -1 } },
                doc! { "$group": { "_id": "$meta.host", "cpu": { "$first": "$cpu" } } },
            ]
        }),
        Scenario::pipeline("series-maximum-per-host", Metrics, |_| {
            vec![doc! { "$group": { "_id": "$meta.host", "cpu": { "$max": "$cpu" } } }]
        }),
        Scenario::pipeline("series-average-per-minute", Metrics, |draw| {
            let minute = doc! { "$dateTrunc": { "date": "$time", "unit": "minute" } };
            vec![
                doc! { "$match": { "time": hour(draw) } },
                doc! { "$group": { "_id": minute, "load": { "$avg": "$load" } } },
            ]
        }),
        Scenario::pipeline("series-count-of-rack", Metrics, |draw| {
            vec![doc! { "$match": { "meta.rack": draw.below(10) } }, doc! { "$count": "points" }]
        }),
    ]
}
