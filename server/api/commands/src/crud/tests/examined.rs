//! Tests of queries whose work must not grow with the collection. Each result is compared with
//! that of a collection scan.

use quire_bson::{Bson, Document, doc};
use quire_in_process::{Rig, first_batch};
use std::collections::BTreeSet;

const DOCUMENTS: i32 = 2000;

/// Ten groups by `k`, in which `t` is unique.
fn rig() -> Rig {
    let rig = Rig::new();
    let documents = (0..DOCUMENTS).map(|n| {
        let tags = vec![n % 7, 7 + n % 3];
        doc! {"_id": n, "k": n % 10, "t": n * 7919 % DOCUMENTS, "v": n % 13, "tags": tags}
    });
    insert(&rig, documents.collect());
    for key in [doc! {"k": 1, "t": 1}, doc! {"tags": 1}] {
        index(&rig, key);
    }
    rig
}

fn insert(rig: &Rig, documents: Vec<Document>) {
    rig.ok("db", doc! {"insert": "c", "documents": documents});
}

fn index(rig: &Rig, key: Document) {
    let name = key.keys().cloned().collect::<Vec<_>>().join("_");
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": key, "name": name}]});
}

fn aggregate(stages: Vec<Document>) -> Document {
    doc! {"aggregate": "c", "pipeline": stages, "cursor": {"batchSize": 10_000}}
}

fn grouped(mut stages: Vec<Document>, group: Document) -> Document {
    stages.extend([doc! {"$group": group}, doc! {"$sort": {"_id": 1}}]);
    aggregate(stages)
}

/// Returns the keys and documents that a command examines.
fn examined(rig: &Rig, command: &Document) -> (i32, i32) {
    let reply = rig.ok("db", doc! {"explain": command, "verbosity": "executionStats"});
    let shown = match reply.get_array("stages") {
        Ok(stages) => stages[0].as_document().unwrap().get_document("$cursor").unwrap(),
        Err(_) => &reply,
    };
    let number = |name| shown.get_document("executionStats").unwrap().get_i32(name).unwrap();
    (number("totalKeysExamined"), number("totalDocsExamined"))
}

#[track_caller]
fn check(rig: &Rig, command: &Document, keys_max: i32, documents_max: i32) {
    let mut unindexed = command.clone();
    unindexed.insert("hint", doc! {"$natural": 1});
    assert_eq!(rig.ok("db", command.clone()), rig.ok("db", unindexed), "{command}");
    let (keys, documents) = examined(rig, command);
    assert!(keys <= keys_max && documents <= documents_max, "{keys}, {documents}: {command}");
}

#[test]
fn group_reads_one_document_per_key() {
    let rig = rig();
    let sort = |k: i32, t: i32| doc! {"$sort": {"k": k, "t": t}};
    let some = doc! {"$match": {"k": {"$in": [2, 5]}}};
    let ranked = doc! {"sortBy": {"t": -1}, "output": "$v"};
    for (stages, group, documents) in [
        (vec![], doc! {"_id": "$k"}, 0),
        (vec![], doc! {"_id": {"key": "$k"}, "t": {"$max": "$t"}}, 0),
        (vec![sort(1, 1)], doc! {"_id": "$k", "v": {"$first": "$$ROOT"}}, 10),
        (vec![sort(-1, -1)], doc! {"_id": "$k", "v": {"$first": "$v"}}, 10),
        (vec![sort(1, -1)], doc! {"_id": "$k", "v": {"$last": "$v"}, "t": {"$last": "$t"}}, 10),
        (vec![doc! {"$sort": {"t": 1}}], doc! {"_id": "$k", "t": {"$last": "$t"}}, 0),
        (vec![], doc! {"_id": "$k", "v": {"$top": &ranked}}, 10),
        (vec![some.clone()], doc! {"_id": "$k", "v": {"$bottom": &ranked}}, 2),
        (vec![doc! {"$match": {"k": 3}}], doc! {"_id": null, "t": {"$min": "$t"}}, 0),
    ] {
        check(&rig, &grouped(stages, group), 250, documents);
    }
    let last = || doc! {"_id": "$k", "t": {"$last": "$t"}};
    check(&rig, &grouped(vec![doc! {"$match": {"v": 3}}, sort(1, 1)], last()), 600, 400);
    check(&rig, &grouped(vec![doc! {"$match": {"t": {"$lt": 900}}}, sort(1, 1)], last()), 600, 0);
    // These need more than one document per group.
    for (stages, group) in [
        (vec![sort(1, 1)], doc! {"_id": "$k", "a": {"$first": "$t"}, "b": {"$last": "$t"}}),
        (vec![some], doc! {"_id": "$k", "a": {"$max": "$t"}, "n": {"$sum": 1}}),
        (vec![sort(1, 1), doc! {"$limit": 300}], last()),
        (vec![doc! {"$sort": {"v": 1, "t": 1}}], last()),
        (vec![], doc! {"_id": "$tags"}),
    ] {
        check(&rig, &grouped(stages, group), DOCUMENTS, DOCUMENTS);
    }
}

#[test]
fn distinct_scan_separates_null_from_missing() {
    let rig = Rig::new();
    let values = [None, Some(Bson::Null), Some(1.into()), Some(Bson::MinKey)];
    let documents = (0..160).map(|n| {
        let fields = [("a", &values[n % 4]), ("b", &values[n / 4 % 3])];
        fields.into_iter().filter_map(|(name, it)| Some((name.to_owned(), it.clone()?))).collect()
    });
    insert(&rig, documents.collect());
    index(&rig, doc! {"a": 1, "b": 1});
    for command in [
        grouped(vec![], doc! {"_id": "$a", "b": {"$min": "$b"}}),
        grouped(vec![], doc! {"_id": {"a": "$a", "b": "$b"}}),
        doc! {"distinct": "c", "key": "a"},
    ] {
        check(&rig, &command, 160, 0);
    }
}

#[test]
fn distinct_uses_multikey_index() {
    let rig = rig();
    let distinct = |query| doc! {"distinct": "c", "key": "tags", "query": query};
    insert(&rig, vec![doc! {"tags": []}, doc! {}, doc! {"tags": [[1], 20]}]);
    check(&rig, &distinct(doc! {}), 250, 15);
    insert(&rig, vec![doc! {"tags": [null]}]);
    check(&rig, &distinct(doc! {}), 250, 15);
    // The other elements of the matching arrays are values too.
    check(&rig, &distinct(doc! {"tags": 1}), DOCUMENTS, DOCUMENTS);
    index(&rig, doc! {"v": 1, "tags": 1});
    check(&rig, &distinct(doc! {"v": 4}), 250, 10);
}

#[test]
fn skipped_and_counted_documents_are_not_fetched() {
    let rig = rig();
    let page = |filter: Document, skip: i32| {
        doc! {"find": "c", "filter": filter, "sort": {"k": -1, "t": -1}, "skip": skip, "limit": 5}
    };
    check(&rig, &page(doc! {}, 1500), 1505, 5);
    check(&rig, &page(doc! {"k": {"$in": [1, 2, 3]}}, 200), 205, 5);
    check(&rig, &page(doc! {"t": {"$mod": [3, 0]}}, 300), DOCUMENTS, 5);
    check(&rig, &page(doc! {"v": 1}, 100), DOCUMENTS, DOCUMENTS);
    check(&rig, &page(doc! {}, 5000), DOCUMENTS, 0);
    let stages = vec![doc! {"$sort": {"k": 1, "t": 1}}, doc! {"$skip": 700}, doc! {"$limit": 3}];
    check(&rig, &aggregate(stages), 703, 3);
    check(&rig, &doc! {"count": "c", "query": {"tags": {"$gte": 5}}}, 2 * DOCUMENTS, 0);
    let tagged = doc! {"find": "c", "filter": {"tags": {"$gte": 5}}, "skip": DOCUMENTS - 2};
    assert_eq!(first_batch(&rig.ok("db", tagged.clone())).len(), 2);
    assert_eq!(examined(&rig, &tagged).1, 2);
}

#[test]
fn scan_seeks_to_range_on_later_key() {
    let filter = doc! {"k": {"$gte": 0}, "t": {"$gte": 1000, "$lt": 1020}};
    check(&rig(), &doc! {"find": "c", "filter": filter, "sort": {"t": 1}}, 400, 20);
}

#[test]
fn top_k_on_index_keys_fetches_few_documents() {
    let rig = rig();
    for (sort, skip) in [(doc! {"t": 1}, 0), (doc! {"t": -1}, 4), (doc! {"t": -1, "k": 1}, 0)] {
        let filter = doc! {"k": {"$gte": 2}};
        let find = doc! {"find": "c", "filter": filter, "sort": sort, "skip": skip, "limit": 3};
        check(&rig, &find, 2 * DOCUMENTS, 100);
    }
    index(&rig, doc! {"tags": 1, "t": 1});
    let (filter, sort) = (doc! {"tags": {"$gte": 5}}, doc! {"t": 1});
    let find = doc! {"find": "c", "filter": filter, "sort": sort, "limit": 9, "hint": "tags_t"};
    check(&rig, &find, 3 * DOCUMENTS, 100);
}

#[test]
fn text_top_k_fetches_only_winners() {
    let rig = Rig::new();
    let documents = (0..600_usize).map(|n| {
        let words = [("tea ", n % 4), ("cakes ", n % 5), ("other ", n % 23)];
        let text: String = words.iter().map(|(word, count)| word.repeat(*count)).collect();
        doc! {"_id": n as i32, "text": text, "even": n % 2 == 0}
    });
    insert(&rig, documents.collect());
    index(&rig, doc! {"text": "text"});
    let score = doc! {"score": {"$meta": "textScore"}};
    let scores = |found: &[Document]| -> Vec<f64> {
        found.iter().map(|it| it.get_f64("score").unwrap()).collect()
    };
    for (search, keys_max) in [("tea", 300), ("cake tea", 930), ("tea -cake", 450)] {
        for mut filter in [doc! {}, doc! {"even": true}] {
            filter.insert("$text", doc! {"$search": search});
            let find = |options: Document| {
                let mut find = doc! {"find": "c", "filter": &filter, "projection": &score};
                find.extend(options.into_iter().chain([("batchSize".to_owned(), 1000.into())]));
                find
            };
            // With a limit and no sort, scores are computed from the documents.
            let mut all = first_batch(&rig.ok("db", find(doc! {"limit": 1000})));
            assert_eq!(first_batch(&rig.ok("db", find(doc! {}))), all, "{filter}");
            all.sort_by_key(|it| it.get_i32("_id").unwrap());
            all.sort_by(|a, b| b.get_f64("score").unwrap().total_cmp(&a.get_f64("score").unwrap()));
            let best = find(doc! {"sort": &score, "skip": 2, "limit": 5});
            assert_eq!(scores(&first_batch(&rig.ok("db", best.clone()))), scores(&all[2..7]));
            let (keys, documents) = examined(&rig, &best);
            let documents_max = if filter.len() == 1 && !search.contains('-') { 7 } else { 150 };
            assert!(keys <= keys_max && documents <= documents_max, "{keys}, {documents}: {best}");
            let with_ties = doc! {"sort": {"score": {"$meta": "textScore"}, "_id": 1}, "limit": 9};
            assert_eq!(first_batch(&rig.ok("db", find(with_ties))), all[..9], "{filter}");
        }
    }
}

/// Takes 1500 documents in samples of 25 and checks that each tenth of the collection, by the field
/// `n` in `0..DOCUMENTS`, gets its share.
fn check_samples(rig: &Rig) {
    let sample = |size: i32| aggregate(vec![doc! {"$sample": {"size": size}}]);
    let mut tenths = [0; 10];
    for _ in 0..60 {
        let found = first_batch(&rig.ok("db", sample(25)));
        let found: BTreeSet<i32> = found.iter().map(|it| it.get_i32("n").unwrap()).collect();
        assert_eq!(found.len(), 25);
        found.iter().for_each(|n| tenths[(n * 10 / DOCUMENTS) as usize] += 1);
    }
    assert!(tenths.iter().all(|count| (60..300).contains(count)), "{tenths:?}");
}

fn check_sample_work(rig: &Rig) {
    let sample = aggregate(vec![doc! {"$sample": {"size": 1}}]);
    // A single search can be unlucky and fall back to a collection scan.
    let (keys, documents) = (0..8).map(|_| examined(rig, &sample)).min().unwrap();
    assert!(keys < DOCUMENTS && documents < 30, "{keys}, {documents}");
}

#[test]
fn sample_is_uniform_across_gaps_in_record_ids() {
    // A slow trickle of inserts, with one burst at the start or in the middle.
    for burst in [0..1600, 200..1800] {
        let rig = Rig::new().with_test_commands();
        let mut next = 0;
        while next < DOCUMENTS {
            let end = if next == burst.start { burst.end } else { next + 4 };
            insert(&rig, (next..end).map(|n| doc! {"n": n}).collect());
            rig.ok("admin", doc! {"quireClock": 1, "advanceMS": 1000 + next % 7 * 9000});
            next = end;
        }
        check_samples(&rig);
        check_sample_work(&rig);
    }
}

#[test]
fn sample_is_uniform_in_clustered_collection() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c", "clusteredIndex": {"key": {"_id": 1}, "unique": true}});
    let id = |n: i32| if n < 300 { Bson::from(format!("key {n}")) } else { Bson::from(n * n) };
    insert(&rig, (0..DOCUMENTS).map(|n| doc! {"_id": id(n), "n": n}).collect());
    check_samples(&rig);
    check_sample_work(&rig);
}

#[test]
fn negation_uses_an_index_only_if_it_is_selective() {
    let rig = Rig::new();
    let state = |n| if n % 200 == 0 { "open" } else { "done" };
    insert(&rig, (0..DOCUMENTS).map(|n| doc! {"_id": n, "state": state(n)}).collect());
    index(&rig, doc! {"state": 1});
    let find =
        |state: Document| doc! {"find": "c", "filter": {"state": state}, "batchSize": 10_000};
    check(&rig, &find(doc! {"$ne": "done"}), 20, 10);
    check(&rig, &find(doc! {"$nin": ["done", "failed"]}), 20, 10);
    check(&rig, &find(doc! {"$ne": "open"}), 0, DOCUMENTS);
}
