//! The index options of `collMod`.

use super::super::index_spec::{expire_after, same_pattern};
use super::invalid;
use quire_bson::fields::is_absent;
use quire_bson::{
    DocBuf, DocBuilder, FieldReader, RawDoc, RawValue, call_checkpoint_hook, shell_text,
};
use quire_documents::{Collection, Effect, Index};
use quire_errors::{Code, CommandError, Result};
use quire_execution::index_build::{Duplicate, find_duplicates};
use quire_execution::local_failure;
use quire_server_state::Context;
use std::sync::Arc;

/// Maximum number of duplicate keys reported when a conversion to a unique index fails.
const VIOLATIONS_MAX: usize = 1000;

#[derive(Clone, Debug)]
enum IndexSelector {
    Name(String),
    Key(DocBuf),
}

#[derive(Clone, Debug)]
pub struct IndexChange {
    selector: IndexSelector,
    expire_after: Option<i32>,
    hidden: Option<bool>,
    prepare_unique: Option<bool>,
    unique: bool,
    /// `forceNonUnique`: remove the unique constraint.
    not_unique: bool,
}

impl IndexChange {
    pub fn read(options: RawDoc<'_>) -> Result<IndexChange> {
        let mut arguments = FieldReader::arguments("collMod.index", options)?;
        let name = arguments.optional_str("name")?;
        let key = arguments.optional_doc("keyPattern")?;
        let expire = arguments.take("expireAfterSeconds").filter(|value| !is_absent(*value));
        let hidden = arguments.optional_flag("hidden")?;
        let prepare_unique = arguments.optional_flag("prepareUnique")?;
        let unique = arguments.optional_flag("unique")?;
        let not_unique = arguments.optional_flag("forceNonUnique")?;
        if let Some(value) = expire.filter(|value| !value.is_number()) {
            return Err(arguments.wrong_type("expireAfterSeconds", value, "long"));
        }
        arguments.finish()?;
        let selector = match (name, key) {
            (Some(_), Some(_)) => return Err(invalid("Cannot specify both key pattern and name.")),
            (None, None) => return Err(invalid("Must specify either index name or key pattern.")),
            (Some(name), None) => IndexSelector::Name(name.to_owned()),
            (None, Some(key)) => IndexSelector::Key(key.into()),
        };
        let flags = [hidden, prepare_unique, unique, not_unique];
        if expire.is_none() && flags.iter().all(Option::is_none) {
            return Err(invalid("no expireAfterSeconds, hidden, unique, or prepareUnique field"));
        }
        for (name, flag) in [("unique", unique), ("forceNonUnique", not_unique)] {
            if flag == Some(false) {
                return Err(CommandError::bad_value(format!("'{name}: false' is not supported")));
            }
        }
        if unique.is_some() && not_unique.is_some() {
            return Err(invalid("'unique' and 'forceNonUnique' cannot be set together"));
        }
        Ok(IndexChange {
            selector,
            expire_after: expire.map(expire_after).transpose()?,
            hidden,
            prepare_unique,
            unique: unique.is_some(),
            not_unique: not_unique.is_some(),
        })
    }

    pub fn converts(&self) -> bool {
        self.unique
    }

    /// Returns whether the request only converts the index to unique and changes no other index
    /// option.
    pub fn only_converts(&self) -> bool {
        let others = [self.hidden, self.prepare_unique];
        self.unique && self.expire_after.is_none() && others.iter().all(Option::is_none)
    }

    pub fn find(&self, collection: &Collection) -> Result<Arc<Index>> {
        if collection.is_view() {
            return Err(invalid(format!("the view {} has no indexes", collection.namespace)));
        }
        let not_found = |what: String| {
            let namespace = &collection.namespace;
            CommandError::new(
                Code::IndexNotFound,
                format!("cannot find index {what} for ns {namespace}"),
            )
        };
        match &self.selector {
            IndexSelector::Name(name) => {
                collection.index_by_name(name).cloned().ok_or_else(|| not_found(name.clone()))
            }
            IndexSelector::Key(key) => {
                let key = key.as_raw();
                let mut like =
                    collection.visible_indexes().iter().filter(|i| same_pattern(i.spec.key(), key));
                match (like.next(), like.next()) {
                    (Some(index), None) => Ok(index.clone()),
                    (None, _) => Err(not_found(shell_text(key))),
                    (Some(_), Some(_)) => Err(CommandError::new(
                        Code::AmbiguousIndexKeyPattern,
                        format!(
                            "index keyPattern {} matches more than one index, must use index name",
                            shell_text(key)
                        ),
                    )),
                }
            }
        }
    }

    /// Returns the catalog change that modifies the index, if any, and appends the old and new
    /// option values to the reply.
    pub fn plan(&self, collection: &Collection, reply: &mut DocBuilder) -> Result<Option<Effect>> {
        let index = self.find(collection)?;
        self.check(collection, &index)?;
        let spec = &index.spec;
        let mut edited = spec.document.clone();
        if let Some(seconds) = self.expire_after {
            if let Some(old) = spec.expire_after_seconds {
                reply.append_i64("expireAfterSeconds_old", old);
            }
            reply.append_i64("expireAfterSeconds_new", i64::from(seconds));
            edited = with(&edited, "expireAfterSeconds", Some(RawValue::Int32(seconds)));
        }
        let flags = [
            ("hidden", self.hidden, spec.hidden),
            ("prepareUnique", self.prepare_unique.filter(|_| !spec.unique), spec.prepare_unique),
        ];
        for (name, new, old) in flags {
            let Some(new) = new.filter(|new| *new != old) else { continue };
            reply.append_bool(&format!("{name}_old"), old);
            reply.append_bool(&format!("{name}_new"), new);
            edited = with(&edited, name, new.then_some(RawValue::Boolean(true)));
        }
        if self.unique && !spec.unique {
            reply.append_bool("unique_new", true);
            edited = with(&edited, "prepareUnique", None);
            edited = with(&edited, "unique", Some(RawValue::Boolean(true)));
        }
        if self.not_unique && spec.unique {
            reply.append_bool("forceNonUnique_new", true);
            edited = with(&edited, "unique", None);
        }
        if edited == spec.document {
            return Ok(None);
        }
        let (collection, index) = (collection.id, index.id);
        Ok(Some(Effect::ModifyIndex { collection, index, spec: edited }))
    }

    /// Returns the new and old values of the changed index options, for the oplog, or `None` if
    /// nothing changes.
    pub fn describe(&self, collection: &Collection) -> Result<Option<(DocBuf, DocBuf)>> {
        let index = self.find(collection)?;
        let spec = &index.spec;
        let (mut changed, mut before) = (DocBuilder::new(), DocBuilder::new());
        changed.append_str("name", &spec.name);
        if let Some(seconds) = self.expire_after {
            // `mongorestore` requires `expireAfterSeconds` in a `collMod` oplog entry to be an
            // int64.
            changed.append_i64("expireAfterSeconds", i64::from(seconds));
            if let Some(old) = spec.expire_after_seconds {
                before.append_i64("expireAfterSeconds", old);
            }
        }
        for (name, new, old) in [
            ("hidden", self.hidden, spec.hidden),
            ("prepareUnique", self.prepare_unique.filter(|_| !spec.unique), spec.prepare_unique),
        ] {
            if new.is_some_and(|new| new != old) {
                changed.append_bool(name, !old);
                before.append_bool(name, old);
            }
        }
        if self.unique && !spec.unique {
            changed.append_bool("unique", true);
        }
        if self.not_unique && spec.unique {
            changed.append_bool("forceNonUnique", true);
        }
        let changed = changed.finish();
        Ok((changed.as_raw().count() > 1).then(|| (changed, before.finish())))
    }

    fn check(&self, collection: &Collection, index: &Index) -> Result<()> {
        if index.is_on_id() {
            if self.hidden.is_some() && collection.option("clusteredIndex").is_some() {
                return Err(CommandError::location(
                    6_011_800,
                    "the 'hidden' option is not supported on a clustered index",
                ));
            }
            if self.hidden == Some(true) {
                return Err(CommandError::bad_value("can't hide _id index"));
            }
            if self.expire_after.is_some() {
                return Err(invalid("the _id field does not support TTL indexes"));
            }
        }
        if collection.time_series().is_some() {
            if self.expire_after.is_some() {
                return Err(invalid(
                    "TTL indexes are not supported for time-series collections. Please refer to \
                     the documentation and use the top-level 'expireAfterSeconds' option instead",
                ));
            }
            if self.prepare_unique.is_some() || self.unique {
                return Err(invalid("Unique indexes are not supported on time-series collections"));
            }
        }
        if self.expire_after.is_some() && index.spec.fields.len() > 1 {
            return Err(invalid(
                "TTL indexes are single-field indexes, compound indexes do not support TTL",
            ));
        }
        if self.unique && !index.spec.unique && !index.spec.prepare_unique {
            return Err(invalid(
                "Cannot make index unique with 'prepareUnique=false'. Run collMod to set it first.",
            ));
        }
        Ok(())
    }
}

fn with(spec: &DocBuf, name: &str, value: Option<RawValue<'_>>) -> DocBuf {
    let mut b = DocBuilder::new();
    let mut value = value;
    for element in spec.as_raw() {
        if element.key() != name {
            b.append_element(element);
        } else if let Some(value) = value.take() {
            b.append(name, value);
        }
    }
    if let Some(value) = value {
        b.append(name, value);
    }
    b.finish()
}

/// Fails if an index that is being converted to unique contains duplicate keys. `prepareUnique`
/// prevents writers from adding new duplicates during the check.
pub async fn check_unique(
    context: &Context<'_>,
    collection: &Arc<Collection>,
    change: &IndexChange,
) -> Result<()> {
    let index = change.find(collection)?;
    change.check(collection, &index)?;
    if index.spec.unique {
        return Ok(());
    }
    context.group().sequencer.caught_up().await;
    let watch = context.operation.as_ref();
    let found = find_duplicates(&context.group().sequencer, &index, watch, VIOLATIONS_MAX).await;
    let redacted = |error| context.redact_error(&collection.namespace, error);
    let found = found.map_err(redacted)?;
    if found.is_empty() {
        return Ok(());
    }
    let mut extra = DocBuilder::new();
    let ids: Vec<Vec<DocBuf>> =
        found.iter().map(|d| ids(context, collection, d)).collect::<Result<_>>()?;
    extra.append_array("violations", |violations| {
        for ids in &ids {
            violations.push_with(|violation| {
                violation.append_array("ids", |list| {
                    for id in ids.iter().filter_map(|id| id.as_raw().nth(0)) {
                        list.push(id.value());
                    }
                });
            });
        }
    });
    let error = CommandError::new(
        Code::CannotConvertIndexToUnique,
        "Cannot convert the index to unique. Please resolve conflicting documents before running \
         collMod again.",
    );
    Err(redacted(error.with_extra(extra.finish().into_bytes())))
}

/// Returns the `{_id}` of each document that shares a duplicate key.
fn ids(
    context: &Context<'_>,
    collection: &Collection,
    duplicate: &Duplicate,
) -> Result<Vec<DocBuf>> {
    let view = context.group().documents.live();
    let row_keys: Vec<&[u8]> = duplicate.row_keys.iter().map(Vec::as_slice).collect();
    let mut ids = Vec::new();
    view.get_rows(collection.id, &row_keys, &mut |_, row| {
        call_checkpoint_hook();
        let Some(id) = row.and_then(|row| row.doc.get("_id")) else { return };
        let mut b = DocBuilder::new();
        b.append("_id", id);
        ids.push(b.finish());
    })
    .map_err(local_failure)?;
    Ok(ids)
}
