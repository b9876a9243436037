//! Encodes benchmark actions as OP_MSG requests like those of the official drivers, and checks the
//! replies.
//!
//! Requests carry `lsid`, document sequences and a write concern. Every reply is checked, so that a
//! fast but wrong server gets no result.

use crate::action::{Analysis, BenchAction, GROUP_DOCUMENTS, GeoSurface, Ids, TransactionStep};
use crate::dataset::Dataset;
use crate::documents::{BenchDocuments, split, text};
use crate::geo_points::QueryCircle;
use crate::stream::Stream;
use crate::{articles, business};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_harness::Random;
use quire_protocol::{MessageFlags, MsgRequest};

pub(crate) const DATABASE: &str = "bench";

/// A batch size larger than any search result, so that no `getMore` is needed.
const FOUND_MAX: i32 = 4 * GROUP_DOCUMENTS as i32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Concern {
    Journalled,
    Majority,
}

/// Encodes the requests of one connection.
pub(crate) struct RequestWriter {
    stream: Stream,
    concern: Concern,
    random: Random,
    numbered: BenchDocuments,
    with_object_ids: BenchDocuments,
    batch: Vec<u8>,
    next_object: u32,
    /// The `txnNumber` of the latest transaction.
    transaction: i64,
}

impl RequestWriter {
    pub(crate) fn new(stream: Stream, concern: Concern) -> RequestWriter {
        RequestWriter {
            random: stream.random(),
            // Start above the transaction numbers that this session used in earlier measurements.
            transaction: i64::from(stream.window) << 32,
            stream,
            concern,
            numbered: BenchDocuments::numbered(),
            with_object_ids: BenchDocuments::with_object_ids(),
            batch: Vec::new(),
            next_object: 0,
        }
    }

    pub(crate) fn write(&mut self, action: BenchAction, request_id: i32, out: &mut Vec<u8>) {
        let request = |body: &DocBuf, sequences: &[(&str, &[RawDoc<'_>])], out: &mut Vec<u8>| {
            MsgRequest { request_id, flags: MessageFlags::NONE, body: body.as_raw(), sequences }
                .write(out);
        };
        match action {
            BenchAction::Find(id) => request(&self.find(id), &[], out),
            BenchAction::Range { from, count } => request(&self.range(from, count), &[], out),
            BenchAction::Group(group) => request(&self.group(group), &[], out),
            BenchAction::TextSearch(seed) => request(&self.text_search(seed), &[], out),
            BenchAction::SearchCircle(circle, surface) => {
                request(&self.search_circle(circle, surface), &[], out);
            }
            BenchAction::InsertOrder => {
                let store = &self.stream.store;
                let order = business::document(store.next_order(), store.records);
                let body = self.write_command("insert", Dataset::Orders);
                request(&body, &[("documents", &[order.as_raw()])], out);
            }
            BenchAction::Insert { ids, count } => {
                self.fill_batch(ids, count);
                let body = self.write_command("insert", Dataset::Numbered);
                request(&body, &[("documents", &split(&self.batch))], out);
            }
            BenchAction::Increment(id) => {
                let body = self.write_command("update", Dataset::Numbered);
                request(&body, &[("updates", &[increment(id).as_raw()])], out);
            }
            BenchAction::SetText { id, field } => {
                let statement = statement(id, "$set", |set| {
                    set.append_str(&format!("field{field}"), &text(&mut self.random, 80));
                });
                let body = self.write_command("update", Dataset::Numbered);
                request(&body, &[("updates", &[statement.as_raw()])], out);
            }
            BenchAction::Transaction(TransactionStep::First(id)) => {
                self.transaction += 1;
                let body = self.statement_of_transaction(Dataset::Numbered, true);
                request(&body, &[("updates", &[increment(id).as_raw()])], out);
            }
            BenchAction::Transaction(TransactionStep::Second(id)) => {
                let body = self.statement_of_transaction(Dataset::Second, false);
                request(&body, &[("updates", &[increment(id).as_raw()])], out);
            }
            BenchAction::Transaction(TransactionStep::Commit) => request(&self.commit(), &[], out),
            BenchAction::Analysis(analysis) => request(&self.analysis(analysis), &[], out),
        }
    }

    fn statement_of_transaction(&self, dataset: Dataset, starts: bool) -> DocBuf {
        self.command("update", dataset, |builder| {
            self.append_transaction(builder);
            if starts {
                builder.append_bool("startTransaction", true);
            }
        })
    }

    fn commit(&self) -> DocBuf {
        let mut builder = DocBuilder::new();
        builder.append_i32("commitTransaction", 1);
        self.append_transaction(&mut builder);
        self.append_concern(&mut builder);
        self.append_session(&mut builder);
        builder.append_str("$db", "admin");
        builder.finish()
    }

    fn append_transaction(&self, builder: &mut DocBuilder) {
        builder.append_i64("txnNumber", self.transaction).append_bool("autocommit", false);
    }

    fn find(&self, id: i64) -> DocBuf {
        self.command("find", Dataset::Numbered, |builder| {
            builder.append_with("filter", |filter| {
                filter.append_i64("_id", id);
            });
            builder.append_i32("limit", 1).append_bool("singleBatch", true);
        })
    }

    fn range(&self, from: i64, count: u16) -> DocBuf {
        self.command("find", Dataset::Numbered, |builder| {
            builder.append_with("filter", |filter| {
                filter.append_with("_id", |id| {
                    id.append_i64("$gte", from);
                });
            });
            builder.append_with("sort", |sort| {
                sort.append_i32("_id", 1);
            });
            builder.append_i32("limit", count.into()).append_bool("singleBatch", true);
        })
    }

    fn group(&self, group: i64) -> DocBuf {
        self.command("find", Dataset::Indexed, |builder| {
            builder.append_with("filter", |filter| {
                filter.append_i64("n", group);
            });
            builder.append_i32("batchSize", 2 * GROUP_DOCUMENTS as i32);
            builder.append_bool("singleBatch", true);
        })
    }

    fn text_search(&self, seed: u64) -> DocBuf {
        let terms = articles::two_terms(seed, self.stream.store.records);
        self.command("find", Dataset::Articles, |builder| {
            builder.append_with("filter", |filter| {
                filter.append_with("$text", |text| {
                    text.append_str("$search", &terms.join(" "));
                });
            });
            builder.append_i32("batchSize", FOUND_MAX).append_bool("singleBatch", true);
        })
    }

    fn search_circle(&self, circle: QueryCircle, surface: GeoSurface) -> DocBuf {
        let QueryCircle { x, y, radius } = circle;
        let (dataset, shape, radius) = match surface {
            GeoSurface::Plane => (Dataset::Points2d, "$center", radius),
            GeoSurface::Sphere => (Dataset::Points2dSphere, "$centerSphere", radius.to_radians()),
        };
        self.command("find", dataset, |builder| {
            builder.append_with("filter", |filter| {
                filter.append_with("at", |at| {
                    at.append_with("$geoWithin", |within| {
                        within.append_array(shape, |shape| {
                            shape.push_array(|center| {
                                center.push(RawValue::Double(x)).push(RawValue::Double(y));
                            });
                            shape.push(RawValue::Double(radius));
                        });
                    });
                });
            });
            builder.append_i32("batchSize", FOUND_MAX).append_bool("singleBatch", true);
        })
    }

    fn analysis(&self, analysis: &Analysis) -> DocBuf {
        self.command(analysis.command, analysis.dataset, |builder| {
            for element in analysis.fields.as_raw() {
                builder.append_element(element);
            }
        })
    }

    fn command(&self, name: &str, dataset: Dataset, fill: impl FnOnce(&mut DocBuilder)) -> DocBuf {
        let mut builder = DocBuilder::new();
        builder.append_str(name, dataset.name());
        fill(&mut builder);
        self.append_session(&mut builder);
        builder.append_str("$db", DATABASE);
        builder.finish()
    }

    fn append_session(&self, builder: &mut DocBuilder) {
        let mut session = [0; 16];
        session[6] = 0x40;
        session[8] = 0x80;
        session[14..].copy_from_slice(&self.stream.connection.to_be_bytes());
        builder.append_with("lsid", |lsid| {
            lsid.append("id", RawValue::Binary { subtype: 4, bytes: &session });
        });
    }

    fn write_command(&self, name: &str, dataset: Dataset) -> DocBuf {
        self.command(name, dataset, |builder| {
            builder.append_bool("ordered", true);
            self.append_concern(builder);
        })
    }

    fn append_concern(&self, builder: &mut DocBuilder) {
        builder.append_with("writeConcern", |concern| {
            match self.concern {
                Concern::Journalled => concern.append_i32("w", 1),
                Concern::Majority => concern.append_str("w", "majority"),
            };
            concern.append_bool("j", true);
        });
    }

    fn fill_batch(&mut self, ids: Ids, count: u16) {
        self.batch.clear();
        for _ in 0..count {
            match ids {
                Ids::Objects => {
                    let id = self.object_id();
                    self.with_object_ids.append(&mut self.batch, &mut self.random, &id);
                }
                Ids::Numbers => {
                    let id = self.stream.store.next_number().to_le_bytes();
                    self.numbered.append(&mut self.batch, &mut self.random, &id);
                }
            }
        }
    }

    /// Generates an ObjectId with a fixed prefix and a trailing counter, as drivers do, so ids
    /// ascend within each connection.
    fn object_id(&mut self) -> [u8; 12] {
        let mut id = [0; 12];
        id[..4].copy_from_slice(&self.stream.window.to_be_bytes());
        id[4..6].copy_from_slice(&self.stream.connection.to_be_bytes());
        id[8..].copy_from_slice(&self.next_object.to_be_bytes());
        self.next_object = self.next_object.wrapping_add(1);
        id
    }
}

fn increment(id: i64) -> DocBuf {
    statement(id, "$inc", |inc| {
        inc.append_i32("n", 1);
    })
}

fn statement(id: i64, operator: &str, fill: impl FnOnce(&mut DocBuilder)) -> DocBuf {
    let mut builder = DocBuilder::new();
    builder.append_with("q", |query| {
        query.append_i64("_id", id);
    });
    builder.append_with("u", |update| {
        update.append_with(operator, fill);
    });
    builder.finish()
}

/// Checks the reply to an action, and returns a description of the problem, if any.
pub(crate) fn fault(action: BenchAction, reply: RawDoc<'_>) -> Option<&'static str> {
    match action {
        BenchAction::Find(_) => batch_fault(reply, 1),
        BenchAction::Group(_) => batch_fault(reply, GROUP_DOCUMENTS as usize),
        BenchAction::Analysis(analysis) => batch_fault(reply, analysis.documents_min),
        // Range queries and searches return a varying number of documents.
        BenchAction::Range { .. } | BenchAction::TextSearch(_) | BenchAction::SearchCircle(..) => {
            batch_fault(reply, 1)
        }
        BenchAction::InsertOrder => write_fault(reply, 1),
        BenchAction::Insert { count, .. } => write_fault(reply, count.into()),
        BenchAction::Transaction(TransactionStep::Commit) => {
            let is_done = is_ok(reply) && reply.get("writeConcernError").is_none();
            (!is_done).then_some("the commit failed")
        }
        BenchAction::Increment(_) | BenchAction::SetText { .. } | BenchAction::Transaction(_) => {
            write_fault(reply, 1).or_else(|| {
                (number(reply, "nModified") != Some(1)).then_some("the document was not modified")
            })
        }
    }
}

fn number(reply: RawDoc<'_>, field: &str) -> Option<i64> {
    reply.get(field).and_then(quire_bson::as_exact_i64)
}

fn is_ok(reply: RawDoc<'_>) -> bool {
    number(reply, "ok") == Some(1)
}

fn batch_fault(reply: RawDoc<'_>, least: usize) -> Option<&'static str> {
    if !is_ok(reply) {
        return Some("the command failed");
    }
    let cursor = reply.get("cursor").and_then(RawValue::as_document);
    let batch = cursor.and_then(|cursor| cursor.get("firstBatch")).and_then(RawValue::as_array);
    // Probing for the last expected document is cheaper than counting the batch.
    let is_full = least == 0 || batch.is_some_and(|batch| batch.nth(least - 1).is_some());
    (!is_full).then_some("the reply has too few documents")
}

/// Checks the reply to a write that must have affected `n` documents.
fn write_fault(reply: RawDoc<'_>, n: i64) -> Option<&'static str> {
    if !is_ok(reply) {
        Some("the command failed")
    } else if reply.get("writeErrors").is_some() || reply.get("writeConcernError").is_some() {
        Some("the write failed")
    } else if number(reply, "n") != Some(n) {
        Some("an unexpected number of documents was written")
    } else {
        None
    }
}

#[cfg(test)]
mod tests;
