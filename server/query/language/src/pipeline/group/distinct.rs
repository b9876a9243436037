//! Recognises a `$group` whose result depends on only one document per group, so that a distinct
//! scan can supply its input.

use super::accumulators::Accumulation;
use super::{Group, GroupKey, GroupSpec};
use crate::pipeline::stage::DistinctInput;
use crate::plan::DistinctScanRequest;
use quire_bson::RawDoc;
use std::sync::Arc;

/// The document of a group that determines an accumulator's result.
#[derive(PartialEq)]
struct Selection {
    sort: Vec<(String, i32)>,
    from_end: bool,
    /// A field in which the accumulator ignores null and missing values.
    non_null: Option<String>,
}

impl Selection {
    fn of(name: &str, field: &Accumulation, input_sort: &[(String, i32)]) -> Option<Selection> {
        let (sort, non_null) = match name {
            "$first" | "$last" => (input_sort.to_vec(), None),
            "$top" | "$bottom" => {
                // A different input order would decide the ties.
                let sort = field.ranking()?.fields();
                (input_sort.is_empty() || input_sort == sort).then(|| (sort.to_vec(), None))?
            }
            "$min" | "$max" => {
                let path = field.argument.as_field_path()?;
                (vec![(path.clone(), 1)], Some(path))
            }
            _ => return None,
        };
        Some(Selection { sort, from_end: matches!(name, "$last" | "$bottom" | "$max"), non_null })
    }
}

impl GroupSpec {
    /// Implements `StageDefinition::for_distinct_input`.
    pub(super) fn for_distinct_input(
        &self,
        written: RawDoc<'_>,
        input_sort: &[(String, i32)],
    ) -> Option<DistinctInput> {
        let (id, paths) = match &self.id {
            GroupKey::Value(key) => (GroupKey::Value(key.clone()), key),
            GroupKey::Field(name, key) => (GroupKey::Field(name.clone(), key.clone()), key),
            GroupKey::Range(_) => return None,
        };
        let (paths, mut non_null) = match paths.as_field_path() {
            Some(path) => (vec![path], Vec::new()),
            None if id.is_constant() => (Vec::new(), Vec::new()),
            None => {
                // Null and missing share an index key, but not a group with a compound key.
                let paths: Vec<String> = paths.field_paths().map(|(_, path)| path).collect();
                let count = written.get("_id")?.as_document()?.count();
                let is_compound = matches!(id, GroupKey::Value(_)) && count > 1;
                (is_compound && paths.len() == count).then(|| (paths.clone(), paths))?
            }
        };
        let mut selection: Option<Selection> = None;
        let mut fields = Vec::new();
        let accumulators = written.iter().filter(|field| field.key() != "_id");
        for (written, (name, field)) in accumulators.zip(&self.fields) {
            let operator = written.value().as_document()?.nth(0)?.key();
            let own = Selection::of(operator, field, input_sort)?;
            // Without a sort, the index would change which document comes first. MongoDB accepts
            // that only for a single group key.
            let is_arbitrary = own.sort.is_empty() && paths.len() != 1;
            if is_arbitrary || selection.is_some_and(|other| other != own) {
                return None;
            }
            selection = Some(own);
            // The scan runs from the end, so the last document arrives first.
            let field = if operator == "$last" { field.as_first() } else { field.clone() };
            fields.push((name.clone(), field));
        }
        let first = || Selection { sort: input_sort.to_vec(), from_end: false, non_null: None };
        let Selection { sort, from_end, non_null: value } = selection.unwrap_or_else(first);
        non_null.extend(value);
        let (order, workspace) = (self.order.clone(), self.workspace.clone());
        let request = DistinctScanRequest {
            paths,
            sort,
            from_end,
            non_null,
            collects_values: false,
            order: order.clone(),
        };
        let spec = Arc::new(GroupSpec { id, order, fields, workspace });
        Some((request, Arc::new(Group { spec })))
    }
}
