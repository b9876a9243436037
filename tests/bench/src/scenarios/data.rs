//! The collections of the scenarios: a shop's orders, customers and reviews, and host metrics.

use crate::client::{BenchClient, LOAD_BATCH_DOCUMENTS};
use crate::op_msg::DATABASE;
use quire_bson::{Bson, DateTime, DocBuf, Document, RawValue, doc};
use quire_harness::{Random, TestResult};

const STATUSES: [&str; 4] = ["open", "paid", "shipped", "returned"];
pub(super) const HOSTS: u64 = 100;
const REGIONS: u64 = 50;
const ORDERS_PER_CUSTOMER: u64 = 20;
const START_MILLIS: i64 = 1_700_000_000_000;

/// Each host reports at this interval, and an order arrives at the same interval.
const STEP_MILLIS: i64 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ScenarioData {
    /// Orders with ascending `_id`s, and their customers.
    Orders,
    /// The same orders with random UUIDs as `_id`s.
    UuidOrders,
    Reviews,
    /// A time series collection in which the hosts' measurements are interleaved.
    Metrics,
}

/// Random parameters that match the loaded data.
pub(super) struct Draw {
    random: Random,
    pub(super) records: u64,
}

impl Draw {
    pub(super) fn new(seed: u64, records: u64) -> Draw {
        Draw { random: Random::new(seed), records }
    }

    pub(super) fn branch(&mut self) -> Draw {
        Draw { random: self.random.branch(), records: self.records }
    }

    pub(super) fn below(&mut self, bound: u64) -> i32 {
        self.random.below_u64(bound) as i32
    }

    pub(super) fn order_number(&mut self) -> i32 {
        self.below(self.records)
    }

    pub(super) fn customer(&mut self) -> i32 {
        self.below(self.records / ORDERS_PER_CUSTOMER)
    }

    pub(super) fn region(&mut self) -> String {
        format!("region {}", self.below(REGIONS))
    }

    pub(super) fn host(&mut self) -> String {
        format!("host {}", self.below(HOSTS))
    }

    /// Returns a condition on a date field that selects `length` of the first `steps` time steps.
    pub(super) fn period(&mut self, steps: u64, length: i32) -> Document {
        let from = self.below(steps.saturating_sub(length as u64).max(1));
        doc! { "$gte": time(from), "$lt": time(from + length) }
    }

    /// Returns one of 2,000 words. Those with low numbers are more common.
    pub(super) fn word(&mut self) -> String {
        let bound = self.below(2000) as u64 + 1;
        word(self.below(bound))
    }

    pub(super) fn bytes(&mut self, subtype: u8, length: usize) -> Bson {
        RawValue::Binary { subtype, bytes: &self.random.bytes(length) }.to_bson()
    }

    pub(super) fn order(&mut self, number: i32) -> Document {
        let items: Vec<Document> = (0..=self.below(4))
            .map(|_| {
                let price = f64::from(self.below(10_000)) / 100.0;
                doc! { "sku": self.below(5000), "quantity": 1 + self.below(5), "price": price }
            })
            .collect();
        doc! {
            "_id": number,
            "number": number,
            "customer": self.customer(),
            "status": STATUSES[self.below(4) as usize],
            "region": self.region(),
            "created": time(number),
            "total": f64::from(self.below(100_000)) / 100.0,
            "discount": f64::from(self.below(10)) / 100.0,
            "tags": [word(self.below(30)), word(30 + self.below(30))],
            "items": items,
            "address": { "street": self.word(), "zip": self.below(100_000) },
            "note": self.sentence(8),
            "views": 0,
        }
    }

    pub(super) fn measurement(&mut self, number: i32) -> Document {
        let host = number % HOSTS as i32;
        doc! {
            "time": time(number / HOSTS as i32),
            "meta": { "host": format!("host {host}"), "rack": host / 10 },
            "cpu": f64::from(self.below(1000)) / 10.0,
            "memory": 1000 + self.below(100),
            "disk": self.below(100_000),
            "load": f64::from(self.below(400)) / 100.0,
            "errors": if self.below(5000) == 0 { 1 + self.below(9) } else { 0 },
        }
    }

    fn sentence(&mut self, words: usize) -> String {
        (0..words).map(|_| self.word()).collect::<Vec<_>>().join(" ")
    }
}

pub(super) fn word(number: i32) -> String {
    const SYLLABLES: [&str; 13] =
        ["ba", "ko", "mi", "tu", "ra", "no", "vi", "lo", "du", "pa", "go", "zu", "fa"];
    [number % 13, number / 13 % 13, number / 169 % 13].map(|at| SYLLABLES[at as usize]).concat()
}

fn time(step: i32) -> DateTime {
    DateTime::from_millis(START_MILLIS + i64::from(step) * STEP_MILLIS)
}

impl ScenarioData {
    pub(super) fn collection(self) -> &'static str {
        match self {
            ScenarioData::Orders => "orders",
            ScenarioData::UuidOrders => "uuid_orders",
            ScenarioData::Reviews => "reviews",
            ScenarioData::Metrics => "metrics",
        }
    }

    pub(super) fn load(self, client: &mut BenchClient, records: u64) -> TestResult<()> {
        let (name, mut draw) = (self.collection(), Draw::new(1, records));
        match self {
            ScenarioData::Orders => {
                insert(client, "customers", records / ORDERS_PER_CUSTOMER, |id| {
                    doc! { "_id": id, "name": draw.sentence(2), "referrer": id / 10 }
                })?;
                create_index(client, "customers", doc! { "referrer": 1 })?;
                insert(client, name, records, |number| draw.order(number))?;
                create_index(client, name, doc! { "customer": 1, "created": -1 })?;
                create_index(client, name, doc! { "region": 1, "total": 1 })?;
                create_index(client, name, doc! { "created": 1 })?;
                create_index(client, name, doc! { "tags": 1 })?;
                create_index(client, name, doc! { "number": 1 })
            }
            ScenarioData::UuidOrders => {
                insert(client, name, records, |number| uuid_order(&mut draw, number))?;
                create_index(client, name, doc! { "created": 1 })
            }
            ScenarioData::Reviews => {
                insert(client, name, records / 4, |id| {
                    doc! { "_id": id, "stars": 1 + draw.below(5), "body": draw.sentence(30) }
                })?;
                create_index(client, name, doc! { "body": "text" })
            }
            ScenarioData::Metrics => {
                create_time_series(client, name)?;
                insert(client, name, 2 * records, |number| draw.measurement(number))
            }
        }
    }
}

pub(super) fn uuid_order(draw: &mut Draw, number: i32) -> Document {
    let mut order = draw.order(number);
    order.insert("_id", draw.bytes(4, 16));
    order
}

pub(super) fn create_time_series(client: &mut BenchClient, name: &str) -> TestResult<()> {
    let options = doc! { "timeField": "time", "metaField": "meta" };
    client.command(DATABASE, doc! { "create": name, "timeseries": options }).map(drop)
}

pub(super) fn insert(
    client: &mut BenchClient,
    collection: &str,
    count: u64,
    mut make: impl FnMut(i32) -> Document,
) -> TestResult<()> {
    for first in (0..count as i32).step_by(LOAD_BATCH_DOCUMENTS) {
        let numbers = (first..count as i32).take(LOAD_BATCH_DOCUMENTS);
        let batch: Vec<_> = numbers.map(|number| DocBuf::from(&make(number))).collect();
        client.insert(DATABASE, collection, &batch)?;
    }
    Ok(())
}

fn create_index(client: &mut BenchClient, collection: &str, key: Document) -> TestResult<()> {
    let name = key.keys().cloned().collect::<Vec<_>>().join("_");
    let command = doc! { "createIndexes": collection, "indexes": [{ "key": key, "name": name }] };
    client.command(DATABASE, command).map(drop)
}
