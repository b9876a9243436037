//! Tests of `$lookup` on `_id`.

use quire_bson::{Document, doc};
use quire_in_process::{Rig, first_batch};

#[test]
fn lookup_by_ascending_id_respects_views() {
    let rig = Rig::new();
    let rows: Vec<Document> = (0..300).map(|n| doc! {"_id": n, "of": n}).collect();
    rig.ok("db", doc! {"insert": "c", "documents": rows});
    let others: Vec<Document> = (0..200).rev().map(|n| doc! {"_id": 2 * n, "x": n}).collect();
    rig.ok("db", doc! {"insert": "f", "documents": others});
    let turned = doc! {"$set": {"_id": {"$subtract": [398, "$_id"]}}};
    rig.create("db", "turned", doc! {"viewOn": "f", "pipeline": [turned]});
    let few = doc! {"$match": {"x": {"$lt": 50}}};
    rig.create("db", "few", doc! {"viewOn": "f", "pipeline": [few]});
    let found_in = |from: &str| -> Vec<(i32, i32)> {
        let lookup = doc! {"from": from, "localField": "of", "foreignField": "_id", "as": "f"};
        let pipeline =
            [doc! {"$lookup": lookup}, doc! {"$unwind": "$f"}, doc! {"$project": {"x": "$f.x"}}];
        let pipeline = pipeline.to_vec();
        let cursor = doc! {"batchSize": 1000};
        let reply = rig.ok("db", doc! {"aggregate": "c", "pipeline": pipeline, "cursor": cursor});
        let number = |found: &Document, name: &str| found.get_i32(name).unwrap();
        first_batch(&reply).iter().map(|it| (number(it, "_id"), number(it, "x"))).collect()
    };
    let stored: Vec<(i32, i32)> = (0..150).map(|n| (2 * n, n)).collect();
    assert_eq!(found_in("f"), stored);
    assert_eq!(found_in("few"), stored[..50]);
    let turned: Vec<(i32, i32)> = (0..150).map(|n| (2 * n, 199 - n)).collect();
    assert_eq!(found_in("turned"), turned);
}
