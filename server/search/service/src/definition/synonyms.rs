//! Synonym mappings. They apply to queries only, so a change to the source needs no reindexing.

use crate::terms::query_budget;
use parking_lot::Mutex;
use quire_analysis::Analyzer;
use quire_analysis::options::{LIST_LENGTH_MAX, OptionValue};
use quire_bson::{DocBuf, RawDoc};
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};

const PHRASE_WORDS_MAX: usize = 32;

/// Analysed words with their positions.
type Words = Vec<(String, u32)>;

pub(crate) struct SynonymSource {
    pub name: String,
    pub collection: String,
    pub(super) analyzer: Arc<Analyzer>,
    pub(super) cache: Mutex<(Weak<Vec<DocBuf>>, Arc<Synonyms>)>,
}

#[derive(Default)]
pub(crate) struct Synonyms {
    replacements: HashMap<Vec<String>, Vec<Arc<[Words]>>>,
    longest: usize,
}

impl SynonymSource {
    pub fn compile(&self, documents: &Arc<Vec<DocBuf>>) -> Result<Arc<Synonyms>> {
        let (source, cached) = self.cache.lock().clone();
        if source.as_ptr() == Arc::as_ptr(documents) {
            return Ok(cached);
        }
        let mut synonyms = Synonyms::default();
        for document in documents.iter() {
            self.add(document.as_raw(), &mut synonyms)
                .map_err(|it| it.context("Invalid synonym document"))?;
            checkpoint()?;
        }
        let synonyms = Arc::new(synonyms);
        *self.cache.lock() = (Arc::downgrade(documents), synonyms.clone());
        Ok(synonyms)
    }

    fn add(&self, document: RawDoc<'_>, synonyms: &mut Synonyms) -> Result<()> {
        let analyze = |value: OptionValue<'_>| -> Result<Words> {
            let tokens = self.analyzer.tokens(value.nonempty_string()?, &mut query_budget());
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
            _ => outputs.to_vec(),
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
    pub fn longest_match(&self, words: &[String]) -> Option<(usize, Vec<&Words>)> {
        let (length, groups) = (1..=self.longest.min(words.len()))
            .rev()
            .find_map(|it| Some((it, self.replacements.get(&words[..it])?)))?;
        let mut replacements = BTreeSet::new();
        for words in groups.iter().flat_map(|it| it.iter()) {
            // The caller rejects a longer list.
            if replacements.insert(words) && replacements.len() > LIST_LENGTH_MAX {
                break;
            }
        }
        Some((length, replacements.into_iter().collect()))
    }
}
