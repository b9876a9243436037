//! `$createObjectId`: generates a new ObjectId.

use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::syntax::{Family, Syntax};
use super::value::Value;
use crate::RandomStream;
use quire_bson::{Bson, ObjectId, RawDoc};
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[(
    "$createObjectId",
    Syntax::Custom(|parser, name, operands| {
        if !operands.as_document().is_some_and(RawDoc::is_empty) {
            return Err(CommandError::failed_to_parse(format!("{name} takes an empty object")));
        }
        parser.mark_volatile();
        let seconds = parser.constants.now_millis.div_euclid(1000);
        Ok(ExpressionNode::operator(CreateObjectId {
            // An ObjectId stores only the low 32 bits of the seconds.
            seconds: (seconds & i64::from(u32::MAX)) as u32,
            random: parser.constants.random_stream(),
        }))
    }),
)];

#[derive(Debug)]
struct CreateObjectId {
    seconds: u32,
    random: RandomStream,
}

impl LazyOperator for CreateObjectId {
    fn evaluate<'a>(&'a self, _: &mut EvaluationScope<'a>) -> Result<Value> {
        let [a, b, c, d] = self.seconds.to_be_bytes();
        let [e, f, g, h, i, j, k, l] = self.random.next_u64().to_be_bytes();
        Ok(Some(Bson::ObjectId(ObjectId::from_bytes([a, b, c, d, e, f, g, h, i, j, k, l]))))
    }
}
