//! Parses the definition of a `search` index.

use super::mapping::{Numbers, Representation};
use super::{
    Autocomplete, FieldMapping, Mapping, SearchDefinition, StoredSource, SynonymSource, TextField,
    conflict, vector_index,
};
use crate::terms::TermKind;
use quire_analysis::Analyzer;
use quire_analysis::options::{INT_MAX, OptionNames, OptionValue, Options, invalid};
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::collections::HashMap;
use std::sync::Arc;

const STANDARD_ANALYZER: &str = "lucene.standard";
const EMBEDDING_MAX: usize = 5;
/// Bounds the analysers, synonym mappings and type sets of an index, and the `multi` of a field.
const NAMED_ITEMS_MAX: usize = 64;

pub(crate) const FIELD_TYPES: &[OptionNames] = &[
    OptionNames::new(
        "autocomplete",
        &["analyzer", "tokenization", "minGrams", "maxGrams", "foldDiacritics", "similarity"],
    ),
    OptionNames::new("boolean", &[]),
    OptionNames::new("date", &[]),
    OptionNames::new("dateFacet", &[]),
    OptionNames::new("document", &["dynamic", "fields"]),
    OptionNames::new("embeddedDocuments", &["dynamic", "fields", "storedSource"]),
    OptionNames::new("geo", &["indexShapes"]),
    OptionNames::new(
        "knnVector",
        &["dimensions", "similarity", "quantization", "indexingMethod", "hnswOptions"],
    ),
    OptionNames::new("number", &["representation", "indexIntegers", "indexDoubles"]),
    OptionNames::new("numberFacet", &["representation", "indexIntegers", "indexDoubles"]),
    OptionNames::new("objectId", &[]),
    OptionNames::new(
        "string",
        &[
            "analyzer",
            "searchAnalyzer",
            "indexOptions",
            "store",
            "norms",
            "ignoreAbove",
            "multi",
            "similarity",
        ],
    ),
    OptionNames::new("stringFacet", &[]),
    OptionNames::new("token", &["normalizer"]),
    OptionNames::new("uuid", &[]),
    OptionNames::new(
        "vector",
        &["numDimensions", "similarity", "quantization", "indexingMethod", "hnswOptions"],
    ),
];

struct Parser<'a> {
    analyzers: HashMap<&'a str, Arc<Analyzer>>,
    type_sets: HashMap<&'a str, Arc<FieldMapping>>,
    /// The index's default analysers, for indexing and for queries.
    defaults: (&'a str, &'a str),
    embedding: usize,
    has_scopes: bool,
}

pub(super) fn parse(options: &mut Options<'_>, definition: &mut SearchDefinition) -> Result<()> {
    let mappings = options.get("mappings").ok_or_else(|| {
        invalid("Attribute mappings missing. A vector index requires type \"vectorSearch\"")
    })?;
    let defaults = analyzer_names(options, (STANDARD_ANALYZER, STANDARD_ANALYZER))?;
    let mut parser = Parser {
        analyzers: HashMap::new(),
        type_sets: HashMap::new(),
        defaults,
        embedding: 0,
        has_scopes: false,
    };
    for (name, value) in named_items(options, "analyzers")? {
        checkpoint()?;
        parser.analyzers.insert(name, Analyzer::custom(value.document()?)?.into());
    }
    parser.text_field(defaults)?;
    for (name, value) in named_items(options, "typeSets")? {
        let mut field = FieldMapping::default();
        value.options(|it| {
            parser.field(it.required("name").and(it.required("types"))?, &mut field, 0)
        })?;
        value.ensure(
            field.document.is_none() && field.embedded.is_none() && field.vector.is_none(),
            "cannot contain document or vector types",
        )?;
        parser.type_sets.insert(name, field.into());
    }
    for (_, value) in named_items(options, "synonyms")? {
        definition.synonyms.push(value.options(|it| parser.synonym_source(it))?);
    }
    mappings.options(|it| parser.mapping(it, &mut definition.mapping, 0))?;
    definition.has_scopes = parser.has_scopes;
    Ok(())
}

fn named_items<'a>(
    options: &mut Options<'a>,
    list: &'static str,
) -> Result<Vec<(&'a str, OptionValue<'a>)>> {
    let mut items = Vec::new();
    for item in options.optional(list, OptionValue::array)?.into_iter().flatten() {
        item.ensure(
            items.len() < NAMED_ITEMS_MAX,
            format_args!("cannot have more than {NAMED_ITEMS_MAX} elements"),
        )?;
        let name = item.lenient()?.required("name")?.nonempty_string()?;
        if items.iter().any(|(known, _)| *known == name) {
            return Err(conflict(format!("\"{list}\" has two elements named \"{name}\"")));
        }
        items.push((name, item));
    }
    Ok(items)
}

fn analyzer_names<'a>(
    options: &mut Options<'a>,
    defaults: (&'a str, &'a str),
) -> Result<(&'a str, &'a str)> {
    let analyzer = options.optional("analyzer", OptionValue::string)?;
    Ok((
        analyzer.unwrap_or(defaults.0),
        options.optional("searchAnalyzer", OptionValue::string)?.or(analyzer).unwrap_or(defaults.1),
    ))
}

fn is_boolean(options: &mut Options<'_>) -> Result<bool> {
    let similarity = options.optional("similarity", |it| {
        it.options(|it| it.required("type")?.choice(&["bm25", "boolean"]))
    })?;
    Ok(similarity == Some("boolean"))
}

impl<'a> Parser<'a> {
    fn analyzer(&mut self, name: &'a str) -> Result<Arc<Analyzer>> {
        if let Some(known) = self.analyzers.get(name) {
            return Ok(known.clone());
        }
        Ok(self.analyzers.entry(name).or_insert(Analyzer::builtin(name)?.into()).clone())
    }

    fn synonym_source(&mut self, options: &mut Options<'a>) -> Result<SynonymSource> {
        Ok(SynonymSource {
            name: options.required("name")?.string()?.to_owned(),
            collection: options
                .required("source")?
                .options(|it| it.required("collection")?.nonempty_string())?
                .to_owned(),
            analyzer: self.analyzer(options.required("analyzer")?.string()?)?,
        })
    }

    fn mapping(
        &mut self,
        options: &mut Options<'a>,
        mapping: &mut Mapping,
        depth: usize,
    ) -> Result<()> {
        mapping.dynamic = options.optional("dynamic", |it| self.dynamic(it))?.flatten();
        for value in options.optional("fields", OptionValue::fields)?.into_iter().flatten() {
            self.field(
                value,
                mapping.declare(value.name, depth)?,
                depth + value.name.split('.').count(),
            )?;
        }
        Ok(())
    }

    fn dynamic(&mut self, value: OptionValue<'a>) -> Result<Option<Arc<FieldMapping>>> {
        if value.raw.as_document().is_some() {
            let name = value.options(|it| it.required("typeSet")?.string())?;
            return self
                .type_sets
                .get(name)
                .cloned()
                .map(Some)
                .ok_or_else(|| conflict(format!("type set \"{name}\" is not defined")));
        }
        let scalars = vec![
            TermKind::Number,
            TermKind::Uuid,
            TermKind::ObjectId,
            TermKind::Boolean,
            TermKind::Date,
        ];
        let field = FieldMapping {
            scalars,
            text: Some(self.text_field(self.defaults)?),
            ..FieldMapping::default()
        };
        Ok(value.boolean()?.then(|| field.into()))
    }

    fn field(
        &mut self,
        value: OptionValue<'a>,
        field: &mut FieldMapping,
        depth: usize,
    ) -> Result<()> {
        let types = value.list(|it| it.options(|it| self.field_type(it, field, depth)))?;
        let duplicate = quire_bson::first_duplicate(types.iter().copied());
        duplicate.map_or(Ok(()), |it| {
            Err(value.error(format_args!("has two definitions of type \"{it}\"")))
        })
    }

    fn field_type(
        &mut self,
        options: &mut Options<'a>,
        field: &mut FieldMapping,
        depth: usize,
    ) -> Result<&'static str> {
        checkpoint()?;
        let name = options.required("type")?.choice(&OptionNames::names(FIELD_TYPES))?;
        options.restrict(FIELD_TYPES, name, "field type")?;
        match name {
            "boolean" => field.scalars.push(TermKind::Boolean),
            "date" | "dateFacet" => field.scalars.push(TermKind::Date),
            "objectId" => field.scalars.push(TermKind::ObjectId),
            "uuid" => field.scalars.push(TermKind::Uuid),
            "stringFacet" => field.scalars.push(TermKind::Token),
            "token" => {
                field.scalars.push(TermKind::Token);
                field.lowercases_tokens =
                    options.choice("normalizer", &["none", "lowercase"])? == "lowercase";
            }
            "number" | "numberFacet" => {
                let numbers = numbers(options)?;
                if name == "number" || !field.has(TermKind::Number) {
                    field.numbers = numbers;
                }
                field.scalars.push(TermKind::Number);
            }
            "string" => {
                field.text = Some(self.string(options)?);
                for value in options.optional("multi", OptionValue::fields)?.into_iter().flatten() {
                    value.ensure(
                        field.multi.len() < NAMED_ITEMS_MAX,
                        format_args!("exceeds the limit of {NAMED_ITEMS_MAX} analyzers"),
                    )?;
                    field.multi.insert(value.name.to_owned(), value.options(|it| self.string(it))?);
                }
            }
            "autocomplete" => {
                let analyzer =
                    options.optional("analyzer", OptionValue::string)?.unwrap_or(STANDARD_ANALYZER);
                let text = TextField {
                    is_boolean: is_boolean(options)?,
                    ..self.text_field((analyzer, analyzer))?
                };
                field.autocomplete = Some(Autocomplete::parse(options, text)?);
            }
            "geo" => {
                (field.has_points, field.has_shapes) = (true, options.flag("indexShapes", false)?)
            }
            "vector" => field.vector = Some(vector_index::column(options, "numDimensions")?),
            "knnVector" => field.vector = Some(vector_index::column(options, "dimensions")?),
            "document" => self.mapping(options, field.document.get_or_insert_default(), depth)?,
            _ => {
                options.value.ensure(
                    self.embedding < EMBEDDING_MAX,
                    format_args!("exceeds {EMBEDDING_MAX} levels of embeddedDocuments"),
                )?;
                let embedded = field.embedded.get_or_insert_default();
                embedded.stored_source =
                    options.optional("storedSource", StoredSource::parse)?.flatten();
                self.has_scopes = true;
                self.embedding += 1;
                self.mapping(options, &mut embedded.mapping, depth)?;
                self.embedding -= 1;
            }
        }
        Ok(name)
    }

    fn text_field(&mut self, names: (&'a str, &'a str)) -> Result<TextField> {
        Ok(TextField {
            analyzer: self.analyzer(names.0)?,
            search_analyzer: self.analyzer(names.1)?,
            has_frequencies: true,
            has_positions: true,
            has_norms: true,
            is_stored: true,
            is_boolean: false,
            ignore_above: None,
        })
    }

    fn string(&mut self, options: &mut Options<'a>) -> Result<TextField> {
        options.required("type")?.choice(&["string"])?;
        let detail = options.choice("indexOptions", &["offsets", "positions", "freqs", "docs"])?;
        Ok(TextField {
            has_frequencies: detail != "docs",
            has_positions: matches!(detail, "offsets" | "positions"),
            has_norms: options.choice("norms", &["include", "omit"])? == "include",
            is_stored: options.flag("store", true)?,
            is_boolean: is_boolean(options)?,
            ignore_above: options.optional("ignoreAbove", |it| it.integer(0..=INT_MAX))?,
            ..self.text_field(analyzer_names(options, self.defaults)?)?
        })
    }
}

fn numbers(options: &mut Options<'_>) -> Result<Numbers> {
    let is_double = options.choice("representation", &["double", "int64"])? == "double";
    let (integers, doubles) =
        (options.flag("indexIntegers", true)?, options.flag("indexDoubles", true)?);
    options.value.ensure(integers || doubles, "requires indexIntegers or indexDoubles")?;
    Ok(Numbers {
        representation: if is_double { Representation::Double } else { Representation::Int64 },
        skips_integers: !integers,
        skips_doubles: !doubles,
    })
}
