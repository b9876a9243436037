//! Explains which `$jsonSchema` rules a document violates, in MongoDB's `errInfo` format.

use super::{Dependency, Rest, Rule, Rules, Schema, Test, duplicate, encryption, is_additional};
use crate::filter::detail_budget::DetailBudget;
use quire_bson::{Bson, Document, RawDoc, RawElement, RawValue, doc};
use quire_errors::Result;
use std::collections::HashSet;

impl Schema {
    /// Returns the `details` for a document that fails the schema.
    pub(crate) fn details(&self, doc: RawDoc<'_>, budget: &DetailBudget) -> Result<Document> {
        let mut details = doc! { "operatorName": "$jsonSchema" };
        self.rules.annotate(&mut details);
        details.insert(
            "schemaRulesNotSatisfied",
            self.rules.failures(RawValue::Document(doc), budget)?,
        );
        Ok(details)
    }
}

impl Rules {
    fn annotate(&self, details: &mut Document) {
        if let Some(title) = &self.title {
            details.insert("title", title);
        }
        if let Some(description) = &self.description {
            details.insert("description", description);
        }
    }

    fn failures(&self, value: RawValue<'_>, budget: &DetailBudget) -> Result<Vec<Bson>> {
        let mut failures = Vec::new();
        for rule in &self.rules {
            if !rule.test.holds(value)? {
                failures.push(budget.spend(rule.failure(value, budget)?)?);
            }
        }
        Ok(failures)
    }

    /// Describes a failing property or item: `{propertyName: "a", details: [...]}`.
    fn failed_part(
        &self,
        key: &str,
        name: Bson,
        value: RawValue<'_>,
        budget: &DetailBudget,
    ) -> Result<Bson> {
        let mut part = Document::new();
        part.insert(key, name);
        self.annotate(&mut part);
        part.insert("details", self.failures(value, budget)?);
        budget.spend(part)
    }
}

fn index(n: usize) -> Bson {
    i32::try_from(n).map_or(Bson::Int64(i64::MAX), Bson::Int32)
}

impl Rule {
    fn failure(&self, value: RawValue<'_>, budget: &DetailBudget) -> Result<Document> {
        let mut report = doc! { "operatorName": self.keyword };
        match (&self.test, value) {
            (Test::AllOf(schemas) | Test::AnyOf(schemas), _) => {
                report.insert("schemasNotSatisfied", unsatisfied(schemas, value, budget)?);
            }
            (Test::OneOf(schemas), _) => explain_one_of(schemas, value, &mut report, budget)?,
            (Test::Encrypted(types), _) => {
                report.insert("reason", encryption::violation(*types, value));
            }
            (Test::Not(_), _) => {
                report.insert("reason", "child expression matched");
            }
            (_, RawValue::Document(doc)) if self.explain_document(doc, &mut report, budget)? => {}
            (_, RawValue::Array(items)) if self.explain_array(items, &mut report, budget)? => {}
            _ => self.explain_scalar(value, &mut report),
        }
        Ok(report)
    }

    fn specified_as(&self, report: &mut Document) {
        let mut specified = Document::new();
        specified.insert(self.keyword, self.specified.value().to_bson());
        report.insert("specifiedAs", specified);
    }

    fn explain_scalar(&self, value: RawValue<'_>, report: &mut Document) {
        self.specified_as(report);
        let reason = match &self.test {
            Test::Type(_) => "type did not match",
            Test::Enum(_) => "value was not found in enum",
            Test::Length(_) => "specified string length was not satisfied",
            Test::Pattern(_) => "regular expression did not match",
            Test::MultipleOf(_) => "considered value is not a multiple of the specified value",
            _ => "comparison failed",
        };
        report.insert("reason", reason);
        report.insert("consideredValue", value.to_bson());
        if matches!(self.test, Test::Type(_)) {
            report.insert("consideredType", value.type_name());
        }
    }

    /// Explains a failed object keyword. Returns false for other keywords.
    fn explain_document(
        &self,
        doc: RawDoc<'_>,
        report: &mut Document,
        budget: &DetailBudget,
    ) -> Result<bool> {
        match &self.test {
            Test::Required(names) => {
                self.specified_as(report);
                report.insert("missingProperties", missing(names, doc));
            }
            Test::Properties(properties) => {
                let mut parts = Vec::new();
                for (name, rules) in properties {
                    let Some(value) = doc.get(name) else { continue };
                    if !rules.hold(value)? {
                        let name = Bson::String(name.clone());
                        parts.push(rules.failed_part("propertyName", name, value, budget)?);
                    }
                }
                report.insert("propertiesNotSatisfied", parts);
            }
            Test::PatternProperties(patterns) => {
                let mut parts = Vec::new();
                for (pattern, rules) in patterns {
                    for element in doc {
                        if pattern.is_match(element.key())? && !rules.hold(element.value())? {
                            let mut part = doc! {
                                "propertyName": element.key(),
                                "regexMatched": pattern.source(),
                            };
                            rules.annotate(&mut part);
                            part.insert("details", rules.failures(element.value(), budget)?);
                            parts.push(budget.spend(part)?);
                        }
                    }
                }
                report.insert("details", parts);
            }
            Test::AdditionalProperties { named, patterns, rules } => {
                let mut additional = Vec::new();
                for element in doc {
                    if is_additional(element, named, patterns)? && !rules.holds(element.value())? {
                        additional.push(element);
                    }
                }
                self.explain_additional(rules, &additional, report, budget)?;
            }
            Test::PropertyCount(_) => {
                self.specified_as(report);
                report.insert("reason", "specified number of properties was not satisfied");
                report.insert("numberOfProperties", index(doc.count()));
            }
            Test::Dependencies(list) => {
                report.insert("failingDependencies", failing_dependencies(list, doc, budget)?);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn explain_additional(
        &self,
        rules: &Rest,
        failing: &[RawElement<'_>],
        report: &mut Document,
        budget: &DetailBudget,
    ) -> Result<()> {
        match rules {
            Rest::Forbidden => {
                self.specified_as(report);
                let names: Vec<&str> = failing.iter().map(|e| e.key()).collect();
                report.insert("additionalProperties", names);
            }
            Rest::Rules(rules) => {
                report.insert(
                    "reason",
                    "at least one additional property did not match the subschema",
                );
                if let Some(first) = failing.first() {
                    report.insert("failingProperty", first.key());
                    report.insert("details", rules.failures(first.value(), budget)?);
                }
            }
        }
        Ok(())
    }

    /// Explains a failed array keyword. Returns false for other keywords.
    fn explain_array(
        &self,
        items: RawDoc<'_>,
        report: &mut Document,
        budget: &DetailBudget,
    ) -> Result<bool> {
        match &self.test {
            Test::ItemCount(_) => {
                self.specified_as(report);
                report.insert("reason", "array did not match specified length");
                report.insert("consideredValue", RawValue::Array(items).to_bson());
                report.insert("numberOfItems", index(items.count()));
            }
            Test::UniqueItems => {
                self.specified_as(report);
                report.insert("reason", "found a duplicate item");
                report.insert("consideredValue", RawValue::Array(items).to_bson());
                report.insert("duplicatedValue", duplicate(items)?.map(RawValue::to_bson));
            }
            Test::Items(rules) => {
                let rules = std::iter::repeat(rules);
                explain_items(items.iter().zip(rules).enumerate(), report, budget)?;
            }
            Test::ItemsByPosition(list) => {
                explain_items(items.iter().zip(list).enumerate(), report, budget)?
            }
            Test::AdditionalItems { from, rules: Rest::Forbidden } => {
                self.specified_as(report);
                let more = items.iter().skip(*from).map(|item| item.value().to_bson());
                report.insert("additionalItems", more.collect::<Vec<Bson>>());
            }
            Test::AdditionalItems { from, rules: Rest::Rules(rules) } => {
                let rules = std::iter::repeat(rules);
                explain_items(items.iter().zip(rules).enumerate().skip(*from), report, budget)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

fn explain_items<'a, 'r>(
    items: impl Iterator<Item = (usize, (RawElement<'a>, &'r Rules))>,
    report: &mut Document,
    budget: &DetailBudget,
) -> Result<()> {
    report.insert("reason", "At least one item did not match the sub-schema");
    for (position, (item, rules)) in items {
        if !rules.hold(item.value())? {
            report.insert("itemIndex", index(position));
            report.insert("details", rules.failures(item.value(), budget)?);
            break;
        }
    }
    Ok(())
}

fn unsatisfied(schemas: &[Rules], value: RawValue<'_>, budget: &DetailBudget) -> Result<Vec<Bson>> {
    let mut parts = Vec::new();
    for (n, rules) in schemas.iter().enumerate() {
        if !rules.hold(value)? {
            parts.push(rules.failed_part("index", index(n), value, budget)?);
        }
    }
    Ok(parts)
}

fn explain_one_of(
    schemas: &[Rules],
    value: RawValue<'_>,
    report: &mut Document,
    budget: &DetailBudget,
) -> Result<()> {
    let mut matching = Vec::new();
    for (n, rules) in schemas.iter().enumerate() {
        if rules.hold(value)? {
            matching.push(index(n));
        }
    }
    if matching.is_empty() {
        report.insert("schemasNotSatisfied", unsatisfied(schemas, value, budget)?);
    } else {
        report.insert("reason", "more than one subschema matched");
        report.insert("matchingSchemaIndexes", matching);
    }
    Ok(())
}

fn missing(names: &[String], doc: RawDoc<'_>) -> Vec<String> {
    let present: HashSet<&str> = doc.iter().map(RawElement::key).collect();
    names.iter().filter(|name| !present.contains(name.as_str())).cloned().collect()
}

fn failing_dependencies(
    list: &[(String, Dependency)],
    doc: RawDoc<'_>,
    budget: &DetailBudget,
) -> Result<Vec<Bson>> {
    let mut parts = Vec::new();
    for (name, dependency) in list {
        if doc.get(name).is_none() || dependency.holds(doc)? {
            continue;
        }
        let mut part = doc! { "conditionalProperty": name };
        match dependency {
            Dependency::Properties(names) => {
                part.insert("missingProperties", missing(names, doc));
            }
            Dependency::Rules(rules) => {
                rules.annotate(&mut part);
                part.insert("details", rules.failures(RawValue::Document(doc), budget)?);
            }
        }
        parts.push(budget.spend(part)?);
    }
    Ok(parts)
}
