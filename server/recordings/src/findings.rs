//! The differences found by a replay, grouped by query shape so that each is reported once.

use crate::comparison::ReplyDifference;
use crate::exchange::Exchange;
use crate::request_shape;
use std::collections::HashMap;
use std::fmt::Write;

/// A group of replayed requests with the same query shape whose replies differed between the two
/// servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub request_text: String,
    /// Number of requests in this group.
    pub times: u64,
    /// How the two servers' replies differed for the first request in this group.
    pub difference: ReplyDifference,
}

#[derive(Debug, Default)]
pub struct Findings {
    pub request_count: u64,
    found: Vec<Finding>,
    positions: HashMap<String, usize>,
}

impl Findings {
    pub(crate) fn record(&mut self, exchange: &Exchange, compared: Result<(), ReplyDifference>) {
        self.request_count = self.request_count.saturating_add(1);
        let Err(difference) = compared else { return };
        let place =
            *self.positions.entry(request_shape::shape(exchange)).or_insert(self.found.len());
        match self.found.get_mut(place) {
            Some(known) => known.times = known.times.saturating_add(1),
            None => {
                let request_text = request_shape::text(exchange);
                self.found.push(Finding { request_text, times: 1, difference });
            }
        }
    }

    pub fn found(&self) -> &[Finding] {
        &self.found
    }

    /// Formats a report. `expected` and `found` are the names of the two servers.
    pub fn report(&self, expected: &str, found: &str) -> String {
        let request_count = self.request_count;
        let differ: u64 = self.found.iter().map(|finding| finding.times).sum();
        if differ == 0 {
            return format!("{found} matches {expected} on all {request_count} requests.\n");
        }
        let mut text =
            format!("{found} differs from {expected} on {differ} of {request_count} requests:\n");
        for Finding { request_text, times, difference } in &self.found {
            let often = if *times == 1 { String::new() } else { format!("  ({times} times)") };
            let place = match difference.location.as_str() {
                "" => "reply",
                place => place,
            };
            let (was, is) = (&difference.expected, &difference.found);
            let _ = writeln!(text, "  {request_text}{often}");
            let _ = writeln!(text, "    {place}: {was} from {expected}, {is} from {found}");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::Findings;
    use crate::comparison::ReplyDifference;
    use crate::exchange::{Exchange, ExchangeOutcome};
    use quire_bson::doc;

    #[test]
    fn differences_are_grouped_and_counted() {
        let mut findings = Findings::default();
        let exchange = |sheets: i32| Exchange {
            at_millis: 0,
            application: None,
            database: "shop".to_owned(),
            command: doc! { "find": "orders", "filter": { "sheets": sheets } },
            outcome: ExchangeOutcome::NoReply,
        };
        findings.record(&exchange(1), Ok(()));
        assert_eq!(findings.report("8.0", "9.0"), "9.0 matches 8.0 on all 1 requests.\n");
        for sheets in [2, 3] {
            let difference = ReplyDifference {
                location: "cursor.firstBatch".to_owned(),
                expected: format!("{sheets} items"),
                found: "0 items".to_owned(),
            };
            findings.record(&exchange(sheets), Err(difference));
        }
        assert_eq!(
            findings.report("8.0", "9.0"),
            "9.0 differs from 8.0 on 2 of 3 requests:\n  shop.orders find { filter: { sheets: 2 } }  (2 times)\n    cursor.firstBatch: 2 items from 8.0, 0 items from 9.0\n"
        );
    }
}
