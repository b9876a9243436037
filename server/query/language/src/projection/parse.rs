//! Parsing and validation of projections, with MongoDB's error codes.
//!
//! Whether a projection is an inclusion or an exclusion is known only after the whole specification
//! has been read.

use super::{ArraySlice, Fields, Node, Projection, ProjectionKind, ProjectionMode};
use crate::Constants;
use crate::document::field_path::{self, REFERENCE_NAMES};
use crate::expression::Expression;
use crate::filter::{Filter, has_expr};
use crate::limits::interruption::checkpoint;
use quire_bson::{DocBuilder, Number, RawDoc, RawElement, RawValue};
use quire_errors::{Code, CommandError, Result};
use std::cmp::Ordering;
use std::sync::Arc;

pub(super) fn projection(
    spec: RawDoc<'_>,
    filter: Option<RawDoc<'_>>,
    constants: &Arc<Constants>,
    mode: ProjectionMode,
) -> Result<Projection> {
    if mode == ProjectionMode::Aggregate && spec.is_empty() {
        return Err(CommandError::location(
            51272,
            "projection specification must have at least one field",
        ));
    }
    let mut parser = Parser { filter, constants, mode, seen: Seen::default() };
    let mut root = Fields::default();
    for element in spec {
        parser.seen.id |= element.key() == "_id" || element.key().starts_with("_id.");
        parser.element(element, 0, &mut root)?;
    }
    let kind = parser.seen.kind.unwrap_or_else(|| parser.seen.ambiguous_kind());
    match kind {
        ProjectionKind::Inclusion if !parser.seen.id => _ = root.entries.add("_id", Node::Include),
        ProjectionKind::Exclusion if parser.seen.id_included => root.entries.remove("_id"),
        ProjectionKind::Inclusion | ProjectionKind::Exclusion => {}
    }
    mark_contents(&mut root);
    Ok(Projection { kind, root, positional: parser.seen.positional })
}

/// Marks each level of the projection that contains a computed or positional field.
fn mark_contents(fields: &mut Fields) {
    for node in fields.entries.values_mut() {
        match node {
            Node::Computed(_) | Node::ElemMatch(_) => fields.computes = true,
            Node::Positional => fields.positional = true,
            Node::Nested(below) => {
                mark_contents(below);
                fields.computes |= below.computes;
                fields.positional |= below.positional;
            }
            Node::Include | Node::Exclude | Node::Slice(_) => {}
        }
    }
}

/// Parser state for validating rules that involve several fields.
#[derive(Default)]
struct Seen {
    kind: Option<ProjectionKind>,
    id: bool,
    id_included: bool,
    positional: bool,
    elem_match: bool,
    slice: bool,
}

impl Seen {
    /// Chooses inclusion or exclusion for a projection that has only `_id` and operators valid in
    /// both.
    fn ambiguous_kind(&self) -> ProjectionKind {
        let inclusion =
            if self.slice { self.id_included } else { self.elem_match || self.id_included };
        if inclusion { ProjectionKind::Inclusion } else { ProjectionKind::Exclusion }
    }
}

struct Parser<'p> {
    filter: Option<RawDoc<'p>>,
    constants: &'p Arc<Constants>,
    mode: ProjectionMode,
    seen: Seen,
}

impl Parser<'_> {
    fn element(
        &mut self,
        element: RawElement<'_>,
        depth: usize,
        fields: &mut Fields,
    ) -> Result<()> {
        checkpoint()?;
        field_path::depth_below(depth, element.key())?;
        let positional = positional_part(element.key());
        if positional.is_some() && self.mode == ProjectionMode::Aggregate {
            return Err(CommandError::location(
                31324,
                "Cannot use positional projection in aggregation projection",
            ));
        }
        let value = element.value();
        match truth(value) {
            Some(true) => match positional {
                Some(part) => self.positional(element.key(), part, fields),
                None => self.inclusion(element.key(), depth, fields),
            },
            Some(false) => self.exclusion(element.key(), depth, fields),
            None if positional.is_some() => Err(positional_conflict_error(value)),
            None => match value {
                RawValue::Document(doc) => self.sub_document(element, doc, depth, fields),
                _ => self.literal(element, fields),
            },
        }
    }

    fn inclusion(&mut self, path: &str, depth: usize, fields: &mut Fields) -> Result<()> {
        add_at(fields, path, Node::Include)?;
        if depth == 0 && path == "_id" {
            self.seen.id_included = true;
            return Ok(());
        }
        self.set_inclusion(path)
    }

    fn set_inclusion(&mut self, path: &str) -> Result<()> {
        if self.seen.kind == Some(ProjectionKind::Exclusion) {
            return Err(CommandError::location(
                31253,
                format!("Cannot do inclusion on field {path} in exclusion projection"),
            ));
        }
        self.seen.kind = Some(ProjectionKind::Inclusion);
        Ok(())
    }

    fn exclusion(&mut self, path: &str, depth: usize, fields: &mut Fields) -> Result<()> {
        add_at(fields, path, Node::Exclude)?;
        if depth == 0 && path == "_id" {
            return Ok(());
        }
        if self.seen.kind == Some(ProjectionKind::Inclusion) {
            return Err(CommandError::location(
                31254,
                format!("Cannot do exclusion on field {path} in inclusion projection"),
            ));
        }
        self.seen.kind = Some(ProjectionKind::Exclusion);
        Ok(())
    }

    fn positional(&mut self, path: &str, part: Positional<'_>, fields: &mut Fields) -> Result<()> {
        let reject = |code, message: String| Err(CommandError::location(code, message));
        if self.seen.positional {
            let message = "Cannot specify more than one positional projection per query.";
            return reject(31276, message.to_owned());
        }
        if self.seen.elem_match {
            return reject(31256, "Cannot specify positional operator and $elemMatch.".to_owned());
        }
        let Some(filter) = self.filter else {
            let message = "Projections with a positional operator require a matcher";
            return reject(51050, message.to_owned());
        };
        if path.ends_with(".$.") {
            return reject(31270, "Path cannot end with '.$.'".to_owned());
        }
        if part.after == "$" || positional_part(part.after).is_some() {
            return reject(31287, format!("Cannot use positional operator twice: {path}"));
        }
        if !part.after.is_empty() {
            return reject(31394, positional_in_the_middle());
        }
        if has_expr(filter) {
            return Err(CommandError::new(
                Code::QueryFeatureNotAllowed,
                "$expr is not allowed in the filter of a query with a positional projection",
            ));
        }
        add_at(fields, part.before, Node::Positional)?;
        self.seen.positional = true;
        self.set_inclusion(path)
    }

    /// Parses a value that is neither a flag nor a document as an expression, which `find` allows
    /// since MongoDB 4.4.
    fn literal(&mut self, element: RawElement<'_>, fields: &mut Fields) -> Result<()> {
        let expression = self.expression(element.value())?;
        add_at(fields, element.key(), Node::Computed(Box::new(expression)))?;
        if self.seen.kind == Some(ProjectionKind::Exclusion) {
            return Err(CommandError::location(
                31310,
                format!(
                    "Cannot use an expression {} in an exclusion projection",
                    crate::document::render::element(element.key(), element.value())
                ),
            ));
        }
        self.seen.kind = Some(ProjectionKind::Inclusion);
        Ok(())
    }

    fn sub_document(
        &mut self,
        element: RawElement<'_>,
        doc: RawDoc<'_>,
        depth: usize,
        fields: &mut Fields,
    ) -> Result<()> {
        let path = element.key();
        let Some(first) = doc.nth(0) else {
            return Err(CommandError::location(
                51270,
                "An empty sub-projection is not a valid value. Found empty object at path",
            ));
        };
        let is_operator = first.key().starts_with('$') && !REFERENCE_NAMES.contains(&first.key());
        if is_operator && doc.count() == 1 {
            return self.operator(path, first, element.value(), depth, fields);
        }
        let depth = field_path::depth_below(depth, path)?;
        let below = level_at(fields, path)?;
        for element in doc {
            self.element(element, depth, below)?;
        }
        Ok(())
    }

    fn operator(
        &mut self,
        path: &str,
        operator: RawElement<'_>,
        operator_doc: RawValue<'_>,
        depth: usize,
        fields: &mut Fields,
    ) -> Result<()> {
        let node = match (operator.key(), self.mode) {
            ("$slice", ProjectionMode::Find) => {
                let window = ArraySlice::parse(operator.value());
                match window.and_then(|window| add_at(fields, path, Node::Slice(window))) {
                    Ok(()) => {
                        self.seen.slice = true;
                        return Ok(());
                    }
                    // The operand is not valid for the `$slice` projection operator, so try to
                    // parse it as the `$slice` aggregation expression.
                    Err(find_error) => self.computed(operator, operator_doc).map_err(|error| {
                        let text = slice_error_message(operator_doc, &find_error, &error);
                        error.with_message(text)
                    })?,
                }
            }
            ("$elemMatch", ProjectionMode::Find) => {
                self.elem_match(path, operator.value(), depth)?
            }
            ("$elemMatch", ProjectionMode::Aggregate) => {
                return Err(CommandError::new(
                    Code::InvalidPipelineOperator,
                    "Cannot use $elemMatch in this context",
                ));
            }
            ("$meta", _) => self.metadata(operator_doc)?,
            _ => self.computed(operator, operator_doc)?,
        };
        add_at(fields, path, node)
    }

    fn expression(&self, value: RawValue<'_>) -> Result<Expression> {
        match self.mode {
            ProjectionMode::Find => Expression::parse(value, self.constants),
            ProjectionMode::Aggregate => Expression::parse_in_pipeline(value, self.constants),
        }
    }

    fn computed(&mut self, operator: RawElement<'_>, operator_doc: RawValue<'_>) -> Result<Node> {
        if self.seen.kind == Some(ProjectionKind::Exclusion) {
            return Err(CommandError::location(
                31252,
                "Cannot use expression other than $meta in exclusion projection",
            ));
        }
        let expression = self.expression(operator_doc).map_err(|error| {
            let name = operator.key();
            if error.message() == format!("Unrecognized expression '{name}'") {
                CommandError::location(31325, format!("Unknown expression {name}"))
            } else {
                error
            }
        })?;
        self.seen.kind = Some(ProjectionKind::Inclusion);
        Ok(Node::Computed(Box::new(expression)))
    }

    /// Parses `$meta`, which is valid in both inclusion and exclusion projections. A projection
    /// with only `$meta` fields keeps all other fields in `find`, but only `_id` in `$project`.
    fn metadata(&mut self, operator_doc: RawValue<'_>) -> Result<Node> {
        if self.mode == ProjectionMode::Aggregate {
            self.seen.kind.get_or_insert(ProjectionKind::Inclusion);
        }
        Ok(Node::Computed(Box::new(self.expression(operator_doc)?)))
    }

    fn elem_match(&mut self, path: &str, value: RawValue<'_>, depth: usize) -> Result<Node> {
        let RawValue::Document(condition) = value else {
            let found = value.type_name();
            return Err(CommandError::location(
                31274,
                format!("elemMatch: Invalid argument, object required, but got {found}"),
            ));
        };
        if self.seen.positional {
            return Err(CommandError::location(
                31255,
                "Cannot specify positional operator and $elemMatch.",
            ));
        }
        if depth != 0 || path.contains('.') {
            return Err(CommandError::location(
                31275,
                "Cannot use $elemMatch projection on a nested field.",
            ));
        }
        let mut filter = DocBuilder::new();
        filter.append_with(path, |spec| {
            spec.append_doc("$elemMatch", condition);
        });
        let filter = Filter::parse_of_element(filter.finish().as_raw(), self.constants)?;
        self.seen.elem_match = true;
        Ok(Node::ElemMatch(Box::new(filter)))
    }
}

fn add_at(fields: &mut Fields, path: &str, node: Node) -> Result<()> {
    field_path::components(path)?;
    let (level, name) = match path.rsplit_once('.') {
        Some((above, name)) => (descend(fields, above, path)?, name),
        None => (fields, path),
    };
    if !level.entries.add(name, node) {
        return Err(CommandError::location(31250, format!("Path collision at {path}")));
    }
    Ok(())
}

/// Returns the nested projection at `path`, creating it if needed, so that `{"a.b": 1, a: {c: 1}}`
/// merges under one `a`.
fn level_at<'f>(fields: &'f mut Fields, path: &str) -> Result<&'f mut Fields> {
    field_path::components(path)?;
    descend(fields, path, path)
}

/// Returns the nested projection at `above`, a prefix of `path`, creating it if needed.
fn descend<'f>(fields: &'f mut Fields, above: &str, path: &str) -> Result<&'f mut Fields> {
    let mut level = fields;
    let mut passed = 0;
    for name in above.split('.') {
        passed += name.len() + 1;
        level.entries.add(name, Node::Nested(Fields::default()));
        match level.entries.get_mut(name.as_bytes()) {
            Some(Node::Nested(below)) => level = below,
            _ => {
                let text = match path.get(passed..) {
                    Some(rest) => format!("Path collision at {path} remaining portion {rest}"),
                    None => format!("Path collision at {path}"),
                };
                let code = if passed < path.len() { 31249 } else { 31250 };
                return Err(CommandError::location(code, text));
            }
        }
    }
    Ok(level)
}

/// Returns the truth value of a number or boolean, or `None` for other types.
fn truth(value: RawValue<'_>) -> Option<bool> {
    if let RawValue::Boolean(flag) = value {
        return Some(flag);
    }
    Number::from_raw(value).map(|n| n.compare(Number::Int32(0)) != Ordering::Equal)
}

/// A path split at its first `$` component.
#[derive(Clone, Copy)]
struct Positional<'p> {
    before: &'p str,
    after: &'p str,
}

fn positional_part(path: &str) -> Option<Positional<'_>> {
    if let Some((before, after)) = path.split_once(".$.") {
        return Some(Positional { before, after });
    }
    path.strip_suffix(".$").map(|before| Positional { before, after: "" })
}

fn positional_conflict_error(value: RawValue<'_>) -> CommandError {
    if let RawValue::Document(_) = value {
        let message = "positional projection cannot be used with an expression or sub object";
        CommandError::location(31271, message)
    } else {
        CommandError::location(31308, "positional projection cannot be used with a literal")
    }
}

fn positional_in_the_middle() -> String {
    "As of 4.4, it's illegal to specify positional operator in the middle of a path.Positional \
     projection may only be used at the end, for example: a.b.$. If the query previously used a \
     form like a.b.$.d, remove the parts following the '$' and the results will be equivalent."
        .to_owned()
}

fn slice_error_message(
    operator_doc: RawValue<'_>,
    find: &CommandError,
    expression: &CommandError,
) -> String {
    format!(
        "Invalid $slice syntax. The given syntax {} did not match the find() syntax because :: \
         {}: {} :: The given syntax did not match the expression $slice syntax. :: caused by :: {}",
        crate::document::render::value(operator_doc),
        find.code().name(),
        find.message(),
        expression.message()
    )
}
