//! Formats collections and indexes as `listCollections` and `listIndexes` report them.

use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_compat::emulated_version::{Behaviour, EmulatedVersion};
use quire_documents::{Collection, Index, Layout, TimeSeries};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;

pub fn collection(
    emulated_version: EmulatedVersion,
    collection: &Collection,
    name_only: bool,
) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("name", collection.namespace.collection());
    let is_series = collection.time_series().is_some();
    let kind = match collection.is_view() {
        true => "view",
        false if is_series => "timeseries",
        false => "collection",
    };
    b.append_str("type", kind);
    if name_only {
        return b.finish();
    }
    b.append_doc("options", collection.options.as_raw());
    b.append_with("info", |info| {
        info.append_bool("readOnly", collection.is_view());
        // The UUID of a time series is reported on its buckets collection.
        if !collection.is_view() && !is_series {
            info.append("uuid", uuid(collection));
        }
    });
    if collection.option("clusteredIndex").is_none()
        && let Some(on_id) = collection.id_index()
    {
        b.append_doc("idIndex", specification(emulated_version, collection, on_id).as_raw());
    }
    b.finish()
}

/// Returns the `listCollections` entry of a time series' `system.buckets` collection.
pub fn buckets(collection: &Collection, name_only: bool) -> Option<DocBuf> {
    let series = collection.time_series()?;
    let mut b = DocBuilder::new();
    b.append_str("name", &format!("{SYSTEM_BUCKETS}{}", collection.namespace.collection()));
    b.append_str("type", "collection");
    if name_only {
        return Some(b.finish());
    }
    b.append_with("options", |options| {
        options.append_with("validator", |validator| {
            validator.append_with("$jsonSchema", |schema| bucket_schema(series, schema));
        });
        options.append_bool("clusteredIndex", true);
        for option in collection.options.as_raw() {
            options.append_element(option);
        }
    });
    b.append_with("info", |info| {
        info.append_bool("readOnly", false).append("uuid", uuid(collection));
    });
    Some(b.finish())
}

fn bucket_schema(series: TimeSeries<'_>, schema: &mut DocBuilder) {
    schema.append_str("bsonType", "object");
    schema.append_array("required", |required| {
        for field in ["_id", "control", "data"] {
            required.push(RawValue::String(field));
        }
    });
    schema.append_with("properties", |properties| {
        properties.append_with("data", |data| {
            data.append_str("bsonType", "object");
        });
        properties.append_with("control", |control| {
            control.append_str("bsonType", "object");
            control.append_with("properties", |properties| {
                for end in ["min", "max"] {
                    properties.append_with(end, |end| {
                        end.append_str("bsonType", "object");
                        end.append_array("required", |required| {
                            required.push(RawValue::String(series.time_field));
                        });
                    });
                }
            });
        });
    });
}

pub fn uuid(collection: &Collection) -> RawValue<'_> {
    RawValue::Binary { subtype: 4, bytes: &collection.uuid }
}

/// Returns the collection's options preceded by its UUID, for use in error messages.
pub fn options_with_uuid(collection: &Collection) -> DocBuf {
    let mut b = DocBuilder::new();
    if collection.layout != Layout::View {
        b.append("uuid", uuid(collection));
    }
    for element in collection.options.as_raw() {
        b.append_element(element);
    }
    b.finish()
}

/// Returns the `listIndexes` entry of an index. A clustered index is described by the collection's
/// `clusteredIndex` option.
pub fn index(emulated_version: EmulatedVersion, collection: &Collection, index: &Index) -> DocBuf {
    let clustered = collection.option("clusteredIndex").and_then(RawValue::as_document);
    match clustered.filter(|_| index.is_on_id()) {
        Some(clustered) => clustered_index(collection, clustered),
        None => specification(emulated_version, collection, index),
    }
}

/// Returns the index count that commands report, which excludes a clustered index.
pub fn index_count(collection: &Collection) -> usize {
    let clustered = collection.option("clusteredIndex").is_some();
    collection.visible_indexes().len().saturating_sub(usize::from(clustered))
}

/// Returns the index specification, adding `ns` when emulating old MongoDB versions.
fn specification(
    emulated_version: EmulatedVersion,
    collection: &Collection,
    index: &Index,
) -> DocBuf {
    let document = &index.spec.document;
    if !emulated_version.has(Behaviour::IndexNamespaces) {
        return document.clone();
    }
    let mut b = DocBuilder::new();
    for element in document.as_raw() {
        b.append_element(element);
    }
    b.append_str("ns", &collection.namespace.to_string());
    b.finish()
}

fn clustered_index(collection: &Collection, option: RawDoc<'_>) -> DocBuf {
    let mut b = DocBuilder::new();
    for element in option {
        b.append_element(element);
    }
    if let Some(seconds) = collection.option("expireAfterSeconds") {
        b.append("expireAfterSeconds", seconds);
    }
    b.append_bool("clustered", true);
    b.finish()
}
