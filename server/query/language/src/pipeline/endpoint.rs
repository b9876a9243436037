//! Pipeline sources (`$collStats`, `$documents`, `$changeStream`, ...) and sinks (`$out`,
//! `$merge`), which the command layer implements.

use quire_bson::{DocBuf, DocBuilder, RawValue};

/// The name and options of a pipeline's source or sink stage.
#[derive(Clone, Debug)]
pub struct Endpoint {
    name: &'static str,
    spec: DocBuf,
}

impl Endpoint {
    pub(super) fn new(name: &'static str, spec: RawValue<'_>) -> Endpoint {
        let mut builder = DocBuilder::new();
        builder.append(name, spec);
        Endpoint { name, spec: builder.finish() }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the stage as `explain` reports it: `{$collStats: {…}}`.
    pub fn to_bson(&self) -> &DocBuf {
        &self.spec
    }

    /// Returns the stage's operand as the client sent it.
    pub fn options(&self) -> RawValue<'_> {
        self.spec.as_raw().nth(0).map_or(RawValue::Null, |element| element.value())
    }
}
