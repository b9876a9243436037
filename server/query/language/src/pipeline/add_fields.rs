//! The `$addFields` and `$set` stages, which merge computed fields into each document, including
//! through arrays.

use super::flow::{Stage, StageStep};
use super::stage::{RenamedField, RowMapping, StageDefinition, StageKind, StageSpec};
use crate::Constants;
use crate::document::field_path;
use crate::document::field_set::FieldSet;
use crate::document::name_map::NameMap;
use crate::document::row::{PipelineRow, check_row_size};
use crate::expression::{Env, Expression, Variables, invalid_stage};
use crate::limits::interruption::checkpoint;
use quire_bson::{ArrayBuilder, DocBuilder, RawDoc, RawElement, RawValue, ScratchBuffer};
use quire_errors::{CommandError, Result};
use smallvec::SmallVec;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct AssignedFields {
    entries: NameMap<Node>,
}

#[derive(Debug)]
enum Node {
    Value(Expression),
    Below(AssignedFields),
}

impl Node {
    fn add_reads(&self, reads: &mut FieldSet) {
        match self {
            Node::Value(expression) => reads.extend(expression.reads()),
            Node::Below(fields) => {
                fields.entries.iter().for_each(|(_, node)| node.add_reads(reads));
            }
        }
    }
}

#[derive(Clone, Debug)]
struct AddFields {
    fields: Arc<AssignedFields>,
    variables: Variables,
    scratch: ScratchBuffer,
}

impl StageDefinition for AddFields {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(AddFields { variables: variables.clone(), ..self.clone() })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToOne
    }

    fn writes(&self) -> FieldSet {
        self.fields.writes()
    }

    fn reads(&self) -> FieldSet {
        self.fields.reads()
    }

    fn renames(&self) -> Vec<RenamedField> {
        let renamed = self.fields.entries.iter().filter_map(|(to, node)| match node {
            Node::Value(expression) => RenamedField::of(expression.as_field_path()?, to),
            Node::Below(_) => None,
        });
        renamed.collect()
    }
}

impl Stage for AddFields {
    fn fork(&self) -> Option<Box<dyn Stage>> {
        Some(Box::new(self.clone()))
    }

    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let (fields, env) = (&self.fields, Env::new(row, &self.variables));
        let scratch = self.scratch.try_make(|scratch| fields.write(&env, row.doc, scratch))?;
        Ok(StageStep::Row(row.with(scratch)))
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

impl AssignedFields {
    pub(super) fn parse(spec: RawDoc<'_>, constants: &Arc<Constants>) -> Result<AssignedFields> {
        read(spec, constants, 0)
    }

    pub(super) fn writes(&self) -> FieldSet {
        FieldSet::of(self.entries.iter().map(|(name, _)| name.as_str()))
    }

    /// Returns the top-level fields that are overwritten or removed regardless of their old value.
    pub(super) fn replaces(&self) -> FieldSet {
        let replaced = self.entries.iter().filter(|(_, node)| matches!(node, Node::Value(_)));
        FieldSet::of(replaced.map(|(name, _)| name.as_str()))
    }

    /// Returns the input fields that the stage needs: those that its expressions read, and those
    /// that it assigns. An assigned field is needed because it keeps its position in the document.
    fn reads(&self) -> FieldSet {
        let mut reads = self.writes();
        self.entries.iter().for_each(|(_, node)| node.add_reads(&mut reads));
        reads
    }

    pub(super) fn write(&self, env: &Env<'_>, doc: RawDoc<'_>, out: &mut DocBuilder) -> Result<()> {
        let mut present: SmallVec<bool, 16> = self.entries.iter().map(|_| false).collect();
        for element in doc {
            let at = self.entries.position(element.key_bytes());
            if let Some(present) = at.and_then(|at| present.get_mut(at)) {
                *present = true;
            }
            match at.and_then(|at| self.entries[..].get(at)) {
                None => {
                    out.append_element(element);
                }
                Some((_, Node::Value(expression))) => {
                    append(element.key(), expression, env, out)?;
                }
                Some((_, Node::Below(fields))) => fields.write_over(env, element, out)?,
            }
        }
        for ((name, node), _) in self.entries.iter().zip(present).filter(|(_, present)| !present) {
            match node {
                Node::Value(expression) => append(name, expression, env, out)?,
                Node::Below(fields) => {
                    let mut outcome = Ok(());
                    out.append_with(name, |out| outcome = fields.write(env, RawDoc::EMPTY, out));
                    outcome?;
                }
            }
        }
        Ok(())
    }

    /// Applies nested assignments to a value: merges into a document, recurses into array elements,
    /// and replaces any other value.
    fn write_over(
        &self,
        env: &Env<'_>,
        element: RawElement<'_>,
        out: &mut DocBuilder,
    ) -> Result<()> {
        let mut outcome = Ok(());
        match element.value() {
            RawValue::Array(items) => {
                out.append_array(element.key(), |out| {
                    outcome = self.write_items(env, items, out);
                });
            }
            value => {
                let doc = value.as_document().unwrap_or(RawDoc::EMPTY);
                out.append_with(element.key(), |out| outcome = self.write(env, doc, out));
            }
        }
        outcome
    }

    fn write_items(&self, env: &Env<'_>, items: RawDoc<'_>, out: &mut ArrayBuilder) -> Result<()> {
        for item in items {
            let mut outcome = Ok(());
            match item.value() {
                RawValue::Array(inner) => {
                    out.push_array(|out| outcome = self.write_items(env, inner, out));
                }
                value => {
                    let doc = value.as_document().unwrap_or(RawDoc::EMPTY);
                    out.push_with(|out| outcome = self.write(env, doc, out));
                }
            }
            outcome?;
        }
        Ok(())
    }

    fn add(&mut self, path: &str, node: Node) -> Result<()> {
        let (name, rest) = match path.split_once('.') {
            Some((name, rest)) => (name, Some(rest)),
            None => (path, None),
        };
        let known = self.entries.get_mut(name.as_bytes());
        match (known, rest) {
            (None, None) => _ = self.entries.add(name, node),
            (None, Some(rest)) => {
                let mut below = AssignedFields::default();
                below.add(rest, node)?;
                self.entries.add(name, Node::Below(below));
            }
            (Some(Node::Below(below)), Some(rest)) => below.add(rest, node)?,
            (Some(Node::Below(below)), None) => match node {
                Node::Below(more) => {
                    for (name, node) in more.entries.into_entries() {
                        below.add(&name, node)?;
                    }
                }
                Node::Value(_) => return Err(collision(path)),
            },
            (Some(Node::Value(_)), _) => return Err(collision(path)),
        }
        Ok(())
    }
}

fn append(name: &str, expression: &Expression, env: &Env<'_>, out: &mut DocBuilder) -> Result<()> {
    // An expression that evaluates to missing removes the field.
    expression.append_to(name, *env, out)?;
    check_row_size(out.buffer_len())
}

fn collision(path: &str) -> CommandError {
    CommandError::location(31250, format!("Path collision at {path}"))
}

fn read(spec: RawDoc<'_>, constants: &Arc<Constants>, depth: usize) -> Result<AssignedFields> {
    let mut fields = AssignedFields::default();
    for element in spec {
        checkpoint()?;
        field_path::components(element.key())?;
        // Each component of a dotted name counts towards the nesting limit, as a nested object
        // does.
        let depth = field_path::depth_below(depth, element.key())?;
        let node = match element.value() {
            RawValue::Document(below) if is_literal_object(below) => {
                Node::Below(read(below, constants, depth)?)
            }
            value => Node::Value(Expression::parse_in_pipeline(value, constants)?),
        };
        fields.add(element.key(), node)?;
    }
    Ok(fields)
}

/// Returns whether `doc` is a non-empty object of field names rather than an operator.
fn is_literal_object(doc: RawDoc<'_>) -> bool {
    doc.iter().next().is_some_and(|first| !first.key().starts_with('$'))
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let RawValue::Document(fields) = spec else {
        return Err(CommandError::location(
            40272,
            format!("{name} specification stage must be an object, got {}", spec.type_name()),
        ));
    };
    let reject = |error: CommandError| invalid_stage(name, error);
    let fields = Arc::new(AssignedFields::parse(fields, constants).map_err(reject)?);
    let stage =
        AddFields { fields, variables: Variables::default(), scratch: ScratchBuffer::default() };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(stage))])
}
