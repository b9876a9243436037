use super::{FieldReader, bounded};
use crate::{DocBuf, doc};

fn errmsg(body: crate::Document, read: fn(&mut FieldReader<'_>)) -> (i32, String) {
    let buf = DocBuf::from(&body);
    let error = FieldReader::arguments("find", buf.as_raw().iter().skip(1))
        .and_then(|mut args| {
            read(&mut args);
            args.finish()
        })
        .unwrap_err();
    (error.code().number(), error.message().to_owned())
}

#[test]
fn unknown_field_is_rejected() {
    let refused = errmsg(doc! {"find": "c", "foo": 1}, |_| ());
    assert_eq!(refused, (40415, "BSON field 'find.foo' is an unknown field.".to_owned()));
}

#[test]
fn duplicate_field_is_rejected() {
    let mut builder = crate::DocBuilder::new();
    builder.append_str("find", "c").append_i32("skip", 1).append_i32("skip", 2);
    let buf = builder.finish();
    let error = FieldReader::arguments("find", buf.as_raw().iter().skip(1)).err().unwrap();
    assert_eq!(error.code().number(), 40413);
}

#[test]
fn type_error_names_field_and_both_types() {
    let buf = DocBuf::from(&doc! {"find": "c", "filter": 3});
    let mut args = FieldReader::arguments("find", buf.as_raw().iter().skip(1)).unwrap();
    let error = args.optional_doc("filter").unwrap_err();
    assert_eq!(
        error.message(),
        "BSON field 'find.filter' is the wrong type 'int', expected type 'object'"
    );
}

#[test]
fn null_counts_as_absent() {
    let buf = DocBuf::from(&doc! {"find": "c", "filter": null});
    let mut args = FieldReader::arguments("find", buf.as_raw().iter().skip(1)).unwrap();
    assert!(args.optional_doc("filter").unwrap().is_none());
}

fn rejection(
    body: crate::Document,
    read: impl FnOnce(&mut FieldReader<'_>) -> quire_errors::Result<()>,
) -> (i32, String) {
    let buf = DocBuf::from(&body);
    let mut fields = FieldReader::new("C", buf.as_raw()).unwrap();
    let error = read(&mut fields).and_then(|()| fields.finish()).unwrap_err();
    (error.code().number(), error.message().to_owned())
}

#[test]
fn errors_name_document_and_field() {
    assert_eq!(
        rejection(doc! {"a": 1}, |_| Ok(())),
        (40415, "BSON field 'C.a' is an unknown field.".to_owned())
    );
    assert_eq!(
        rejection(doc! {}, |f| f.str("a").map(drop)),
        (40414, "BSON field 'C.a' is missing but a required field".to_owned())
    );
    assert_eq!(
        rejection(doc! {"a": 1}, |f| f.optional_str("a").map(drop)),
        (14, "BSON field 'C.a' is the wrong type 'int', expected type 'string'".to_owned())
    );
    assert_eq!(
        rejection(doc! {"a": 2}, |f| f.optional_i64_in("a", 0..=1).map(drop)),
        (2, "BSON field 'a' value must be <= 1, actual value '2'".to_owned())
    );
    assert_eq!(
        rejection(doc! {"a": -1}, |f| f.optional_i64_in("a", 0..=1).map(drop)),
        (2, "BSON field 'a' value must be >= 0, actual value '-1'".to_owned())
    );
}

#[test]
fn flags_accept_numbers_and_ignore_null() {
    let buf = DocBuf::from(&doc! {"a": 1.0, "b": 0, "c": null, "d": "x"});
    let mut fields = FieldReader::new("C", buf.as_raw()).unwrap();
    assert_eq!(fields.optional_flag("a").unwrap(), Some(true));
    assert_eq!(fields.optional_flag("b").unwrap(), Some(false));
    assert_eq!(fields.optional_flag("c").unwrap(), None);
    assert!(fields.optional_flag("d").is_err());
}

#[test]
fn nan_is_out_of_range() {
    assert!(bounded("a", f64::NAN, 0.0, 1.0).is_err());
    assert!(bounded("a", 0.5, 0.0, 1.0).is_ok());
}
