//! Comparisons of whole values: `equals`, `in`, `range`, `near` and the filter of `$vectorSearch`.

use super::Planner;
use crate::query::geo;
use crate::query::plan::Plan;
use crate::terms::{self, TermKind};
use quire_analysis::options::{OptionValue, Options};
use quire_bson::RawValue;
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

fn scalar(value: OptionValue<'_>) -> Result<(TermKind, String)> {
    terms::scalar(value.raw)
        .ok_or_else(|| value.expected("a boolean, objectId, number, string, date, uuid or null"))
}

fn is_inclusive(bound: OptionValue<'_>) -> bool {
    matches!(bound.name, "gte" | "lte" | "$gte" | "$lte")
}

impl<'a> Planner<'a> {
    fn encode(&mut self, path: &str, value: OptionValue<'_>) -> Result<(TermKind, String)> {
        let (kind, text) = self
            .field(path)
            .and_then(|it| it.encode(value.raw))
            .map_or_else(|| scalar(value), Ok)?;
        if kind == TermKind::Token {
            // MongoDB accepts a string for a numeric field, and matches nothing.
            self.require_indexed(path, "token", |it| {
                it.has(TermKind::Token) || (it.has(TermKind::Number) && it.text.is_none())
            })?;
        }
        checkpoint().map(|()| (kind, text))
    }

    pub(super) fn equals(&mut self, path: &str, value: OptionValue<'_>) -> Result<Plan> {
        self.count_clause()?;
        self.encode(path, value).map(|(kind, text)| Plan::Terms(vec![kind.term(path, &text)]))
    }

    pub(super) fn one_of(&mut self, path: &str, values: OptionValue<'_>) -> Result<Plan> {
        if values.raw.as_array().is_none() {
            return self.equals(path, values);
        }
        self.count_clause()?;
        let (mut terms, mut first) = (Vec::new(), None);
        for value in values.array()? {
            let (kind, text) = self.encode(path, value)?;
            values.ensure(kind != TermKind::Null, "cannot contain null")?;
            values.ensure(
                *first.get_or_insert(kind) == kind,
                "must have elements of the same type",
            )?;
            terms.push(kind.term(path, &text));
        }
        values.ensure(!terms.is_empty(), "cannot be empty").map(|()| Plan::Terms(terms))
    }

    pub(super) fn range(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        let (lower, upper) =
            (options.at_most_one(&["gt", "gte"])?, options.at_most_one(&["lt", "lte"])?);
        let bound = lower
            .or(upper)
            .ok_or_else(|| options.value.error("must contain one of [gt, gte, lt, lte]"))?;
        let kind = scalar(bound)?.0;
        bound.ensure(kind != TermKind::Boolean, "cannot be a boolean")?;
        if let Some((lower, upper)) = lower.zip(upper) {
            let (low, high) = (scalar(lower)?, scalar(upper)?);
            upper.ensure(low.0 == high.0, "must have the same type as the lower bound")?;
            upper.ensure(
                low.1 < high.1 || (low.1 == high.1 && is_inclusive(lower) && is_inclusive(upper)),
                "must be greater than the lower bound",
            )?;
        }
        self.any_path(options.required("path")?, |planner, path| {
            planner.between(path, kind, lower, upper)
        })
    }

    fn between(
        &mut self,
        path: &str,
        kind: TermKind,
        lower: Option<OptionValue<'_>>,
        upper: Option<OptionValue<'_>>,
    ) -> Result<Plan> {
        self.count_clause()?;
        let mut encode = |bound: OptionValue<'_>| -> Result<Bound<String>> {
            bound.ensure(kind != TermKind::Null, "cannot be null")?;
            let text = self.encode(path, bound)?.1;
            Ok(if is_inclusive(bound) { Included(text) } else { Excluded(text) })
        };
        let end =
            if kind == TermKind::Number { Excluded(terms::double(f64::NAN)) } else { Unbounded };
        Ok(Plan::Range {
            prefix: kind.prefix(path),
            lower: lower.map_or(Ok(Unbounded), &mut encode)?,
            upper: upper.map_or(Ok(end), encode)?,
        })
    }

    pub(super) fn near(&mut self, options: &mut Options<'a>) -> Result<Plan> {
        let (origin, pivot) = (options.required("origin")?, options.required("pivot")?.positive()?);
        self.any_path(options.required("path")?, |planner, path| {
            planner.count_clause()?;
            Ok(match origin.raw {
                RawValue::Document(_) => {
                    planner.require_indexed(path, "geo", |it| it.has_points)?;
                    Plan::NearPoint { path: path.to_owned(), origin: geo::point(origin)?, pivot }
                }
                RawValue::DateTime(millis) => {
                    Plan::Near { prefix: TermKind::Date.prefix(path), origin: millis as f64, pivot }
                }
                _ => Plan::Near {
                    prefix: TermKind::Number.prefix(path),
                    origin: origin.number()?,
                    pivot,
                },
            })
        })
    }

    pub fn match_expression(&mut self, filter: OptionValue<'a>) -> Result<Plan> {
        let plans = self.nested(|planner| {
            filter.fields()?.map(|it| planner.match_clause(it)).collect::<Result<Vec<_>>>()
        })?;
        if plans.is_empty() {
            self.count_clause().map(|()| Plan::All)
        } else {
            Ok(Plan::all(plans))
        }
    }

    fn match_clause(&mut self, clause: OptionValue<'a>) -> Result<Plan> {
        let combine: fn(Vec<Plan>) -> Plan = match clause.name {
            "$and" => Plan::all,
            "$or" => Plan::any,
            "$nor" => |plans| Plan::any(plans).negated(),
            name if name.starts_with('$') => {
                return Err(clause.error("is not supported in a vector search filter"));
            }
            path => {
                self.require_indexed(path, "filter", |it| !it.scalars.is_empty())?;
                return if clause.raw.as_document().is_some() {
                    self.predicates(path, clause)
                } else {
                    self.equals(path, clause)
                };
            }
        };
        clause.ensure(clause.raw.as_array().is_some(), "must be an array")?;
        clause.list(|it| self.match_expression(it)).map(combine)
    }

    fn predicates(&mut self, path: &str, operators: OptionValue<'a>) -> Result<Plan> {
        operators.ensure(!operators.document()?.is_empty(), "cannot be empty")?;
        self.nested(|planner| operators.fields()?.map(|it| planner.predicate(path, it)).collect())
            .map(Plan::all)
    }

    fn predicate(&mut self, path: &str, operand: OptionValue<'a>) -> Result<Plan> {
        match operand.name {
            "$eq" => self.equals(path, operand),
            "$ne" => self.equals(path, operand).map(Plan::negated),
            "$gt" | "$gte" => self.between(path, scalar(operand)?.0, Some(operand), None),
            "$lt" | "$lte" => self.between(path, scalar(operand)?.0, None, Some(operand)),
            "$in" | "$nin" if operand.raw.as_array().is_none() => Err(operand.expected("an array")),
            "$in" => self.one_of(path, operand),
            "$nin" => self.one_of(path, operand).map(Plan::negated),
            "$exists" if operand.boolean()? => self.exists(path),
            "$exists" => self.exists(path).map(Plan::negated),
            "$not" => self.predicates(path, operand).map(Plan::negated),
            _ => Err(operand.error("is not supported in a vector search filter")),
        }
    }
}
