//! Synonym mappings. They apply to queries only, so a change to the source needs no reindexing.

use quire_analysis::options::{LIST_LENGTH_MAX, OptionValue};
use quire_analysis::{AnalysisBudget, Analyzer};
use quire_bson::RawDoc;
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

const PHRASE_WORDS_MAX: usize = 32;

/// Analysed words with their positions.
type Words = Vec<(String, u32)>;

/// The compiled mappings of an index by name. An invalid source fails only the queries that use it.
pub(crate) type SynonymTables = HashMap<String, Result<Arc<Synonyms>>>;

pub(crate) struct SynonymSource {
    pub name: String,
    pub collection: String,
    pub(super) analyzer: Arc<Analyzer>,
}

#[derive(Default)]
pub(crate) struct Synonyms {
    replacements: HashMap<Vec<String>, Vec<Arc<[Words]>>>,
    longest: usize,
}

impl SynonymSource {
    /// Adds a document of the source collection to `synonyms`.
    pub fn add(
        &self,
        document: RawDoc<'_>,
        synonyms: &mut Synonyms,
        budget: &AnalysisBudget,
    ) -> Result<()> {
        let analyze = |value: OptionValue<'_>| -> Result<Words> {
            let tokens = self.analyzer.tokens(value.nonempty_string()?, budget);
            value.ensure(
                tokens.len() <= PHRASE_WORDS_MAX,
                format_args!("cannot have more than {PHRASE_WORDS_MAX} words"),
            )?;
            Ok(tokens.into_iter().map(|it| (it.text, it.position)).collect())
        };
        let mut options = OptionValue::root(&self.collection, document).lenient()?;
        let outputs: Arc<[Words]> = options
            .required("synonyms")?
            .list(analyze)?
            .into_iter()
            .filter(|it| !it.is_empty())
            .collect();
        let inputs = match options.required("mappingType")?.choice(&["equivalent", "explicit"])? {
            "explicit" => options.required("input")?.list(analyze)?,
            _ => outputs
                .iter()
                .map(|words| checkpoint().map(|()| words.clone()))
                .collect::<Result<_>>()?,
        };
        for input in BTreeSet::from_iter(
            inputs.into_iter().map(|words| Vec::from_iter(words.into_iter().map(|it| it.0))),
        ) {
            synonyms.longest = synonyms.longest.max(input.len());
            synonyms.replacements.entry(input).or_default().push(outputs.clone());
        }
        Ok(())
    }
}

impl Synonyms {
    /// Returns the length of the longest mapped prefix of `words`, and its replacements.
    pub fn longest_match(&self, words: &[String]) -> Result<Option<(usize, Vec<&Words>)>> {
        let found = (1..=self.longest.min(words.len()))
            .rev()
            .find_map(|it| Some((it, self.replacements.get(&words[..it])?)));
        let Some((length, groups)) = found else { return Ok(None) };

        let mut replacements = BTreeSet::new();
        for words in groups.iter().flat_map(|it| it.iter()) {
            checkpoint()?;
            // The caller rejects a longer list.
            if replacements.insert(words) && replacements.len() > LIST_LENGTH_MAX {
                break;
            }
        }
        Ok(Some((length, replacements.into_iter().collect())))
    }
}
