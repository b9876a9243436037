//! Analysis of whether a pipeline's result depends on its input order.
//!
//! If it does not, the scan may read documents in storage order, which is faster than natural
//! (insertion) order. Unknown stages are assumed to be order-sensitive.

use super::Pipeline;
use super::stage::{RowMapping, StageKind, StageSpec};
use quire_bson::RawDoc;

/// Accumulators whose result is independent of input order.
const ORDER_INSENSITIVE: &[&str] = &[
    "$avg",
    "$count",
    "$max",
    "$maxN",
    "$median",
    "$min",
    "$minN",
    "$percentile",
    "$stdDevPop",
    "$stdDevSamp",
    "$sum",
];

enum Order {
    Preserves,
    Exposes,
    /// The stage's output order is independent of its input order.
    Discards,
}

impl Pipeline {
    /// Returns whether the pipeline's output depends on its input order.
    pub fn is_order_sensitive(&self) -> bool {
        let mut orders = self.stages.iter().map(order);
        !matches!(orders.find(|order| !matches!(order, Order::Preserves)), Some(Order::Discards))
    }
}

fn order(stage: &StageSpec) -> Order {
    match (&stage.kind, stage.name()) {
        (StageKind::Match(_), _) => Order::Preserves,
        (StageKind::Other(stage), _)
            if matches!(stage.rows(), RowMapping::OneToOne | RowMapping::OneToMany) =>
        {
            Order::Preserves
        }
        (StageKind::Sort(..), _) | (_, "$count" | "$sample") => Order::Discards,
        (_, "$group") if stage.operand().as_document().is_some_and(is_order_insensitive) => {
            Order::Discards
        }
        (_, "$bucket") if output(stage).is_none_or(is_order_insensitive) => Order::Discards,
        _ => Order::Exposes,
    }
}

fn output(bucket: &StageSpec) -> Option<RawDoc<'_>> {
    bucket.operand().as_document()?.get("output")?.as_document()
}

/// Returns whether all accumulators of a `$group` are order-insensitive. The order of the groups
/// themselves is unspecified.
fn is_order_insensitive(group: RawDoc<'_>) -> bool {
    group.iter().filter(|field| field.key() != "_id").all(|field| {
        let accumulator = field.value().as_document().and_then(|field| field.nth(0));
        accumulator.is_some_and(|accumulator| ORDER_INSENSITIVE.contains(&accumulator.key()))
    })
}

#[cfg(test)]
mod tests {
    use super::Pipeline;
    use crate::Constants;
    use quire_bson::{Bson, DocBuf, Document, RawValue, doc};
    use std::sync::Arc;

    fn is_order_sensitive(stages: Vec<Document>) -> bool {
        let stages: Vec<Bson> = stages.into_iter().map(Bson::from).collect();
        let stages = DocBuf::from(&doc! { "stages": stages });
        let stages = stages.as_raw().get("stages").and_then(RawValue::as_array).unwrap();
        Pipeline::parse(stages, &Arc::new(Constants::default())).unwrap().is_order_sensitive()
    }

    #[test]
    fn input_order_matters_until_stage_discards_it() {
        let insensitive =
            doc! { "$group": { "_id": "$a", "n": { "$sum": 1 }, "most": { "$max": "$b" } } };
        for first in [
            doc! { "$sort": { "a": 1 } },
            doc! { "$count": "n" },
            doc! { "$sortByCount": "$a" },
            doc! { "$bucket": { "groupBy": "$a", "boundaries": [0, 1] } },
            doc! { "$sample": { "size": 3 } },
            insensitive,
        ] {
            assert!(!is_order_sensitive(vec![first.clone()]), "{first}");
            let stages_after = vec![doc! { "$match": { "a": 1 } }, first, doc! { "$limit": 1 }];
            assert!(!is_order_sensitive(stages_after));
        }
        for first in [
            doc! { "$limit": 1 },
            doc! { "$skip": 1 },
            doc! { "$group": { "_id": null, "n": { "$sum": 1 }, "first": { "$first": "$a" } } },
            doc! { "$group": { "_id": null, "all": { "$push": "$a" } } },
        ] {
            assert!(
                is_order_sensitive(vec![first.clone(), doc! { "$sort": { "a": 1 } }]),
                "{first}"
            );
        }
        assert!(is_order_sensitive(vec![]) && is_order_sensitive(vec![doc! { "$unwind": "$a" }]));
    }
}
