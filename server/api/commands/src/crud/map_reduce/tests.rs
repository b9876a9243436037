use quire_bson::{Bson, Document, doc};
use quire_in_process::Rig;

const MAP: &str = "function() { emit(this.category, this.value); }";
const REDUCE: &str = "function(key, values) { return Array.sum(values); }";

fn rig() -> Rig {
    let rig = Rig::with_scripts();
    let documents = [("a", 10), ("b", 1), ("a", 20), ("b", 2), ("c", 5)];
    let documents = (1..).zip(documents).map(|(id, (category, value))| {
        doc! {"_id": id, "category": category, "value": value}
    });
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    rig
}

fn command(more: Document) -> Document {
    let mut command = doc! {"mapReduce": "c", "map": MAP, "reduce": REDUCE, "out": {"inline": 1}};
    command.extend(more);
    command
}

fn values(results: &[Bson]) -> Vec<(String, f64)> {
    let one = |result: &Bson| {
        let result = result.as_document().unwrap();
        let value = result.get("value").unwrap();
        let value = value.as_f64().or(value.as_i32().map(f64::from)).unwrap();
        (result.get_str("_id").unwrap().to_owned(), value)
    };
    let mut values: Vec<_> = results.iter().map(one).collect();
    values.sort_by(|a, b| a.0.cmp(&b.0));
    values
}

fn inline(rig: &Rig, more: Document) -> Vec<(String, f64)> {
    values(rig.ok("db", command(more)).get_array("results").unwrap())
}

fn stored(rig: &Rig) -> Vec<(String, f64)> {
    values(&rig.stored("db", "r").into_iter().map(Bson::from).collect::<Vec<_>>())
}

fn pairs(pairs: &[(&str, f64)]) -> Vec<(String, f64)> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), *value)).collect()
}

#[test]
fn values_are_reduced_by_key() {
    let rig = rig();
    assert_eq!(inline(&rig, doc! {}), pairs(&[("a", 30.0), ("b", 3.0), ("c", 5.0)]));
    let some = doc! {"query": {"value": {"$lt": 20}}, "sort": {"_id": -1}, "limit": 2};
    assert_eq!(inline(&rig, some), pairs(&[("b", 2.0), ("c", 5.0)]));
    let finalize = "function(key, value) { return value * factor; }";
    let scaled = doc! {"finalize": finalize, "scope": {"factor": 2}};
    assert_eq!(inline(&rig, scaled), pairs(&[("a", 60.0), ("b", 6.0), ("c", 10.0)]));
}

#[test]
fn many_values_are_reduced_incrementally() {
    let rig = Rig::with_scripts();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
    let map = "function() { for (let n = 0; n < 5000; n++) emit('all', 1); }";
    let counted = "function(key, values) { if (values.length > 1000) throw 'too many'; \
                   return Array.sum(values); }";
    assert_eq!(inline(&rig, doc! {"map": map, "reduce": counted}), pairs(&[("all", 5000.0)]));
}

#[test]
fn out_supports_reduce_merge_and_replace() {
    let rig = rig();
    rig.ok(
        "db",
        doc! {"insert": "r", "documents": [{"_id": "a", "value": 1}, {"_id": "z", "value": 9}]},
    );
    let reply = rig.ok("db", command(doc! {"out": {"reduce": "r"}}));
    assert_eq!(reply.get_str("result").unwrap(), "r");
    let (b, c, z) = (("b", 3.0), ("c", 5.0), ("z", 9.0));
    assert_eq!(stored(&rig), pairs(&[("a", 31.0), b, c, z]));
    rig.ok("db", command(doc! {"out": {"merge": "r"}}));
    assert_eq!(stored(&rig), pairs(&[("a", 30.0), b, c, z]));
    let reply = rig.ok("db", command(doc! {"out": {"replace": "r", "db": "db"}}));
    assert_eq!(reply.get_document("result").unwrap(), &doc! {"db": "db", "collection": "r"});
    assert_eq!(stored(&rig), pairs(&[("a", 30.0), b, c]));
}

#[test]
fn explain_shows_pipeline() {
    let rig = rig();
    let explain =
        |more: Document, verbosity: &str| doc! {"explain": command(more), "verbosity": verbosity};
    let some = doc! {"query": {"value": {"$lt": 20}}};
    let reply = rig.ok("db", explain(some, "executionStats"));
    let stages = reply.get_array("stages").unwrap();
    let last = stages.last().unwrap().as_document().unwrap();
    assert!(last.get_document("$group").is_ok(), "{last}");
    assert_eq!(last.get_i32("nReturned").unwrap(), 3);
    assert_eq!(reply.get_document("command").unwrap().get_str("mapReduce").unwrap(), "c");
    let kept = doc! {"out": "r"};
    rig.ok("db", explain(kept.clone(), "queryPlanner"));
    assert_eq!(rig.rejected("db", explain(kept, "executionStats")).0, 51029);
    assert!(rig.stored("db", "r").is_empty());
    assert_eq!(rig.rejected("db", explain(doc! {"mapReduce": 1}, "queryPlanner")).0, 73);
}

#[test]
fn invalid_requests_are_rejected() {
    let rig = rig();
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": []});
    for (more, code) in [
        (doc! {"mapReduce": "v"}, 166),
        (doc! {"map": 1}, 2),
        (doc! {"reduce": null}, 2),
        (doc! {"out": {"merge": "r", "reduce": "r"}}, 2),
        (doc! {"out": {}}, 2),
        (doc! {"out": 1}, 2),
        (doc! {"out": {"inline": 1, "db": "other"}}, 72),
        (doc! {"out": {"merge": "r", "db": "admin"}}, 115),
        (doc! {"out": {"merge": "r", "sharded": false}}, 2),
        (doc! {"jsMode": 1}, 14),
        (doc! {"bypassDocumentValidation": 1}, 14),
        (doc! {"nonesuch": 1}, 40415),
    ] {
        assert_eq!(rig.rejected("db", command(more.clone())).0, code, "{more}");
    }
    let off = Rig::new();
    assert_eq!(off.rejected("db", command(doc! {})).0, 31264);
}
