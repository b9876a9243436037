//! The names that definitions and queries accept, for tests that must cover all of them.

use quire_analysis::options::OptionNames;

/// The tables that the parsers use. Apart from operators, a row is selected by the option `type`.
#[derive(Clone, Copy, Debug)]
pub struct OptionTables {
    pub operators: &'static [OptionNames],
    pub field_types: &'static [OptionNames],
    pub tokenizers: &'static [OptionNames],
    pub token_filters: &'static [OptionNames],
    pub char_filters: &'static [OptionNames],
}

/// Lists the search operators, field types, tokenizers and filters, each with its options.
pub fn option_names() -> OptionTables {
    OptionTables {
        operators: crate::query::OPERATORS,
        field_types: crate::definition::FIELD_TYPES,
        tokenizers: quire_analysis::TOKENIZERS,
        token_filters: quire_analysis::TOKEN_FILTERS,
        char_filters: quire_analysis::CHAR_FILTERS,
    }
}
