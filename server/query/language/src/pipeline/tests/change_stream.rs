//! Tests of the stages that follow `$changeStream`.

use super::*;

struct Event(Option<Document>);

impl Input for Event {
    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped> {
        let Some(event) = self.0.take() else { return Ok(Stopped::End) };
        let event = DocBuf::from(&event);
        let meta = event.as_raw().get("_id").unwrap().as_document().unwrap();
        output.push(PipelineRow { doc: event.as_raw(), meta })?;
        Ok(Stopped::End)
    }
}

fn through(stages: Vec<Document>) -> Result<Vec<Document>> {
    let pipeline = parse(stages)?;
    pipeline.validate_for_change_stream()?;
    let event = doc! { "_id": { "_data": "82" }, "operationType": "insert", "n": 1 };
    let (mut source, mut chain) = (Event(Some(event)), pipeline.start_for_change_stream(None));
    let mut found = Vec::new();
    let mut keep = |row: PipelineRow<'_>| {
        found.push(row.doc.to_document());
        Ok(Flow::More)
    };
    while chain.run(&mut source, &mut keep, &mut NoCollections)? != Stopped::End {}
    Ok(found)
}

#[test]
fn events_can_be_filtered_and_reshaped() {
    let token = doc! { "_data": "82" };
    for (stage, expected) in [
        (doc! { "$match": { "n": 2 } }, vec![]),
        (doc! { "$project": { "n": 1 } }, vec![doc! { "_id": &token, "n": 1 }]),
        (
            doc! { "$replaceWith": { "_id": "$_id", "x": "$n" } },
            vec![doc! { "_id": &token, "x": 1 }],
        ),
        (doc! { "$unset": ["operationType", "n"] }, vec![doc! { "_id": &token }]),
    ] {
        assert_eq!(through(vec![stage.clone()]).unwrap(), expected, "{stage}");
    }
}

#[test]
fn modified_resume_token_fails_stream() {
    for stage in [
        doc! { "$project": { "_id": 0 } },
        doc! { "$set": { "_id": 1 } },
        doc! { "$set": { "_id._data": "83" } },
        doc! { "$replaceWith": { "n": 1 } },
    ] {
        let error = through(vec![stage.clone()]).unwrap_err();
        assert_eq!(error.code().number(), 280, "{stage}");
    }
}

#[test]
fn unsupported_stages_are_rejected() {
    for stage in [
        doc! { "$group": { "_id": null } },
        doc! { "$sort": { "n": 1 } },
        doc! { "$limit": 1 },
        doc! { "$skip": 1 },
        doc! { "$unwind": "$n" },
        doc! { "$count": "n" },
        doc! { "$out": "c" },
    ] {
        assert_eq!(through(vec![stage.clone()]).unwrap_err().code().number(), 20, "{stage}");
    }
}

#[test]
fn split_large_event_must_be_last() {
    const SPLIT: &str = "$changeStreamSplitLargeEvent";
    let (changes, split) = (|| doc! { "$changeStream": {} }, || doc! { SPLIT: {} });
    let pipeline = parse([changes(), doc! { "$match": {} }, split()]).unwrap();
    assert!(pipeline.splits_events() && pipeline.stages().len() == 1);
    assert!(!parse([changes()]).unwrap().splits_events());
    for (stages, code) in [
        (vec![split()], 20),
        (vec![doc! { "$match": {} }, split()], 20),
        (vec![changes(), split(), doc! { "$match": {} }], 7_182_802),
        (vec![changes(), split(), split()], 7_182_802),
        (vec![changes(), doc! { SPLIT: { "n": 1 } }], 7_182_800),
        (vec![changes(), doc! { SPLIT: 1 }], 7_182_800),
    ] {
        assert_eq!(parse(stages.clone()).unwrap_err().code().number(), code, "{stages:?}");
    }
}
