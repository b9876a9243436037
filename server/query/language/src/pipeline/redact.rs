//! The `$redact` stage, which keeps, prunes or descends into each level of a document.

use super::flow::{Stage, StageStep};
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::Constants;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Expression, Variables, show};
use crate::limits::interruption::checkpoint;
use quire_bson::{Bson, DocBuf, Document, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Clone, Debug)]
struct Redact {
    decision: Arc<Expression>,
    variables: Variables,
    output: Option<DocBuf>,
}

impl StageDefinition for Redact {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Redact { variables: variables.clone(), ..self.clone() })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToMany
    }
}

impl Stage for Redact {
    fn fork(&self) -> Option<Box<dyn Stage>> {
        Some(Box::new(self.clone()))
    }

    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let kept = self.level(Env::new(row, &self.variables), row.doc.to_document())?;
        // Encode now, so that the much larger decoded document is freed before later stages run.
        match kept.map(|kept| DocBuf::from(&kept)) {
            Some(kept) => Ok(StageStep::Row(row.with(self.output.insert(kept).as_raw()))),
            None => Ok(StageStep::NoRow(Flow::More)),
        }
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

impl Redact {
    /// Redacts one level, which the expression sees as `$$CURRENT`. The document's nesting limit
    /// bounds the recursion.
    fn level(&self, env: Env<'_>, level: Document) -> Result<Option<Document>> {
        let current = [Some(Bson::Document(level))];
        let decision = self.decision.evaluate_with(env, &current)?;
        let [Some(Bson::Document(level))] = current else { return Ok(None) };
        match decision.as_ref().and_then(Bson::as_str) {
            Some("keep") => Ok(Some(level)),
            Some("prune") => Ok(None),
            Some("descend") => {
                let mut kept = Document::new();
                for (key, value) in level {
                    if let Some(value) = self.value(env, value)? {
                        kept.insert(key, value);
                    }
                }
                Ok(Some(kept))
            }
            _ => Err(CommandError::location(
                17053,
                format!(
                    "$redact's expression should not return anything aside from the variables \
                     $$KEEP, $$DESCEND, and $$PRUNE, but returned {}",
                    show(decision.as_ref())
                ),
            )),
        }
    }

    fn value(&self, env: Env<'_>, value: Bson) -> Result<Option<Bson>> {
        checkpoint()?;
        match value {
            Bson::Document(doc) => Ok(self.level(env, doc)?.map(Bson::Document)),
            Bson::Array(items) => {
                let mut kept = Vec::with_capacity(items.len());
                for item in items {
                    kept.extend(self.value(env, item)?);
                }
                Ok(Some(Bson::Array(kept)))
            }
            scalar => Ok(Some(scalar)),
        }
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let variables = ["CURRENT".to_owned()];
    let decision = Arc::new(Expression::parse_with(spec, constants, &variables)?);
    Ok(vec![StageSpec::new(
        name,
        spec,
        StageKind::other(Redact { decision, variables: Variables::default(), output: None }),
    )])
}
