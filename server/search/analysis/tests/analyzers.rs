//! Compares the analysers with Lucene's recorded output, and tests offsets, errors and limits.
#![cfg(test)]

use quire_analysis::AnalysisBudget;
use quire_analysis::{Analyzer, fold_diacritics};
use quire_bson::{Bson, DocBuf};
use quire_errors::{Code, Result};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

fn to_bson(value: &Value) -> Bson {
    match value {
        Value::Null => Bson::Null,
        Value::Bool(flag) => Bson::Boolean(*flag),
        Value::Number(number) => Bson::Double(number.as_f64().unwrap()),
        Value::String(text) => Bson::String(text.clone()),
        Value::Array(items) => Bson::Array(items.iter().map(to_bson).collect()),
        Value::Object(fields) => Bson::Document(
            fields.iter().map(|(key, value)| (key.clone(), to_bson(value))).collect(),
        ),
    }
}

fn parse(definition: &Value) -> Result<Analyzer> {
    match definition.as_str() {
        Some(name) => Analyzer::builtin(name),
        None => Analyzer::custom(DocBuf::from(to_bson(definition).as_document().unwrap()).as_raw()),
    }
}

fn chain(chars: Value, tokenizer: &str, filters: Value) -> Result<Analyzer> {
    parse(&json!({
        "name": "a", "charFilters": chars, "tokenizer": {"type": tokenizer}, "tokenFilters": filters
    }))
}

fn recorded_cases() -> Vec<Value> {
    serde_json::from_str(include_str!("../../../../tests/lucene/tokens.json")).unwrap()
}

#[test]
fn tokens_match_lucene() {
    let mut differences = Vec::new();
    for case in recorded_cases() {
        let tokens = parse(&case["analyzer"])
            .unwrap()
            .tokens(case["text"].as_str().unwrap(), &AnalysisBudget::new(|| true));
        let actual: Value =
            tokens.iter().map(|token| json!([token.text, token.position])).collect();
        if actual != case["tokens"] {
            differences.push(format!("{case}\n  got {actual}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn random_texts_have_valid_offsets_and_positions() {
    let cases = recorded_cases();
    let corpus: Vec<char> =
        cases.iter().flat_map(|case| case["text"].as_str().unwrap().chars()).collect();
    let mut state = 1_u32;
    for case in &cases {
        let analyzer = parse(&case["analyzer"]).unwrap();
        for _ in 0..500 {
            let pieces = (0..8).flat_map(|length| {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                corpus.iter().skip((state >> 8) as usize % corpus.len()).take(length)
            });
            let text: String = pieces.collect();
            let tokens = analyzer.tokens(&text, &AnalysisBudget::new(|| true));
            assert!(tokens.is_sorted_by_key(|token| token.position), "{text}");
            assert!(tokens.into_iter().all(|token| text.get(token.offsets).is_some()), "{text}");
        }
    }
}

#[test]
fn offsets_refer_to_the_original_text() {
    let mapping = json!({"type": "mapping", "mappings": {"+": "plus", "++": "pp"}});
    let filters = json!([{"type": "htmlStrip"}, {"type": "icuNormalize"}, mapping]);
    let text = "<p>Caf&eacute; <b>ﬁx</b> C++ +</p>";
    let tokens = chain(filters, "standard", Value::Null)
        .unwrap()
        .tokens(text, &AnalysisBudget::new(|| true));
    let pairs: Vec<_> =
        tokens.iter().map(|token| (&*token.text, &text[token.offsets.clone()])).collect();
    assert_eq!(pairs, [("café", "Caf&eacute;"), ("fix", "ﬁx"), ("cpp", "C++"), ("plus", "+")]);
}

#[test]
fn normalization_folds_without_stemming() {
    assert_eq!(
        Analyzer::builtin("lucene.french")
            .unwrap()
            .normalize("L'Écoles", &AnalysisBudget::new(|| true)),
        "écoles"
    );
    assert_eq!(
        fold_diacritics("Ré\u{ad}sumé Straße Łódź ﬁ οδός 한"),
        "resume strasse lodz fi οδοσ 한"
    );
}

#[test]
fn errors_name_the_offending_option() {
    for (filter, name) in [
        (json!({"type": "stempel"}), "stempel"),
        (json!({"type": "trim", "extra": 1}), "extra"),
        (json!({"type": "nGram", "minGram": 3, "maxGram": 2}), "maxGram"),
        (json!({"type": "regex", "pattern": "(a{999}){999}"}), "pattern"),
        (json!({"type": "regex", "pattern": "\\p{L}+", "replacement": "$1"}), "replacement"),
    ] {
        let error = chain(Value::Null, "standard", json!([filter])).unwrap_err();
        assert_eq!(error.code(), Code::UnknownError);
        assert!(error.message().contains(name), "{}", error.message());
    }
    assert!(Analyzer::builtin("lucene.nori").unwrap_err().message().contains("lucene.nori"));
}

#[test]
fn expansion_is_bounded() {
    let mapping = json!({"type": "mapping", "mappings": {"a": "aaaaaaaaaaaaaaa ".repeat(50)}});
    let grams = json!({"type": "nGram", "minGram": 1, "maxGram": 1000});
    let shingles = json!({"type": "shingle", "minShingleSize": 2, "maxShingleSize": 32});
    let analyzer = chain(json!([mapping, mapping]), "standard", json!([grams, shingles, grams]));
    let tokens = analyzer.unwrap().tokens(&"a".repeat(16 << 20), &AnalysisBudget::new(|| true));
    assert!((1..=1_000_000).contains(&tokens.len()));
    assert!(tokens.iter().map(|token| token.text.len()).sum::<usize>() <= 16 << 20);
}

#[test]
fn pattern_that_compiles_slowly_is_rejected() {
    let parse_pattern = |pattern: &str| {
        parse(&json!({"name": "a", "tokenizer": {"type": "regexSplit", "pattern": pattern}}))
    };
    for pattern in [r"(?i)[\S.]+@[\S.]+", r"(?i)\p{L}+[^\p{L}\d]", &r"\p{Any}".repeat(5)] {
        assert!(parse_pattern(pattern).is_ok(), "{pattern}");
    }
    assert!(parse_pattern(&r"(?i)\p{Any}".repeat(5)).is_err());
}

#[test]
fn quadratic_pattern_stops_early() {
    let tokenizer = json!({"type": "regexCaptureGroup", "pattern": ".*b|a", "group": 0});
    let analyzer = parse(&json!({"name": "a", "tokenizer": tokenizer})).unwrap();
    assert!(
        (1..=16)
            .contains(&analyzer.tokens(&"a".repeat(1 << 20), &AnalysisBudget::new(|| true)).len())
    );
}

#[test]
fn work_without_output_exhausts_the_budget() {
    let regex = json!({"type": "regex", "pattern": ".*b|a", "replacement": "", "matches": "all"});
    let text = "a".repeat(1000);
    for (filters, is_expensive) in [(json!([regex]), true), (json!([{"type": "trim"}]), false)] {
        // Leave a hundred units of work for each byte of the text.
        let budget = AnalysisBudget::new(|| true);
        budget.spend((512 << 20) - 100 * text.len()).unwrap();

        chain(Value::Null, "keyword", filters).unwrap().tokens(&text, &budget);
        assert_eq!(budget.is_exhausted(), is_expensive);
    }
}

#[test]
fn tokenizers_check_for_interruption_without_producing_tokens() {
    static CHECKS: AtomicUsize = AtomicUsize::new(0);
    let pattern = json!({"type": "regexCaptureGroup", "pattern": "a", "group": 0});
    for (definition, filler) in [
        (json!("lucene.standard"), " "),
        (json!("lucene.standard"), "! "),
        (json!("lucene.standard"), "¡"),
        (json!("lucene.simple"), "1"),
        (json!({"name": "a", "tokenizer": pattern}), "b"),
    ] {
        CHECKS.store(0, Relaxed);
        let budget = AnalysisBudget::new(|| CHECKS.fetch_add(1, Relaxed) < 10);
        parse(&definition).unwrap().tokens(&filler.repeat(100_000), &budget);
        assert!(budget.is_exhausted(), "{definition} on {filler:?}");
    }
}
