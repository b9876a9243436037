//! The geospatial query operators `$geoWithin` and `$geoIntersects`.

use super::context::FieldOperator;
use super::operand::Operand;
use crate::limits::interruption::checkpoint;
use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_geometry::{GeoPredicate, GeoRelation, GeometryError};
use std::sync::Arc;

/// A parsed geospatial predicate, with its original operand.
#[derive(Clone, Debug)]
pub(crate) struct GeoCondition {
    query: Arc<GeoPredicate>,
    relation: GeoRelation,
    operand: Operand,
}

impl GeoCondition {
    pub(crate) fn query(&self) -> &GeoPredicate {
        &self.query
    }

    pub(crate) fn matches(&self, value: Option<RawValue<'_>>) -> Result<bool> {
        let Some(value) = value else { return Ok(false) };
        matches_geometry(&self.query, value)
    }

    pub(crate) fn name(&self) -> &'static str {
        match self.relation {
            GeoRelation::Within => "$geoWithin",
            GeoRelation::Intersects => "$geoIntersects",
        }
    }

    pub(crate) fn operand(&self) -> RawValue<'_> {
        self.operand.value()
    }

    /// Returns the reason reported when a document fails validation.
    pub(crate) fn reason(&self) -> &'static str {
        match self.relation {
            GeoRelation::Within => {
                "none of the considered geometries was contained within the expression's geometry"
            }
            GeoRelation::Intersects => {
                "none of the considered geometries intersected the expression's geometry"
            }
        }
    }
}

pub(super) fn within(operator: &FieldOperator<'_>) -> Result<GeoCondition> {
    condition(operator, GeoRelation::Within)
}

pub(super) fn intersects(operator: &FieldOperator<'_>) -> Result<GeoCondition> {
    condition(operator, GeoRelation::Intersects)
}

fn condition(operator: &FieldOperator<'_>, relation: GeoRelation) -> Result<GeoCondition> {
    let name = operator.element.key();
    if operator.siblings.count() > 1 {
        return Err(CommandError::bad_value(format!(
            "{name} must be the only operator on its field; use $and to add other conditions"
        )));
    }
    let spec: RawDoc<'_> = match operator.element.value() {
        RawValue::Document(spec) => spec,
        other => {
            return Err(CommandError::bad_value(format!(
                "{name} requires an object with a geometry, found: {}",
                other.type_name()
            )));
        }
    };
    // The legacy name `$within` accepts several shapes and uses the last.
    let takes_one = name == "$geoWithin" && !operator.context.is_stored;
    if takes_one && spec.iter().skip_while(|it| it.key() == "$uniqueDocs").count() > 1 {
        return Err(CommandError::bad_value("$geoWithin doesn't accept multiple shapes"));
    }
    let query = GeoPredicate::parse(relation, spec).map_err(|error| geometry_error(&error))?;
    let operand = Operand::from(operator.element);
    Ok(GeoCondition { query: Arc::new(query), relation, operand })
}

/// Evaluates a predicate on a stored value, with checkpoints.
pub fn matches_geometry(predicate: &GeoPredicate, value: RawValue<'_>) -> Result<bool> {
    predicate.matches(value, || checkpoint().is_ok()).or_else(|error| {
        // An interruption persists, so this returns its reason.
        checkpoint()?;
        Err(stored_geometry_error(&error))
    })
}

/// Returns the error of a query that cannot evaluate a document's geometry.
pub fn stored_geometry_error(error: &GeometryError) -> CommandError {
    CommandError::bad_value(format!(
        "cannot evaluate a geospatial condition on a stored document: {error}; simplify that shape"
    ))
}

pub(crate) fn geometry_error(error: &GeometryError) -> CommandError {
    CommandError::bad_value(error.to_string())
}
