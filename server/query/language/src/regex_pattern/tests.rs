//! Tests of PCRE compatibility and regex resource limits.

use super::{Engine, RegexPattern};

fn found(source: &str, options: &str, text: &str) -> bool {
    let pattern = RegexPattern::new(source, options).unwrap_or_else(|e| panic!("{source}: {e:?}"));
    pattern.is_match(text).unwrap()
}

#[test]
fn patterns_follow_pcre_semantics() {
    for (source, options, text, expected) in [
        ("abc", "", "xabcx", true),
        ("ABC", "i", "xabcx", true),
        ("straße", "i", "STRAßE", true),
        ("^b", "", "a\nb", false),
        ("^b", "m", "a\nb", true),
        ("a$", "", "a\n", true),
        ("a$", "", "a\nb", false),
        ("a$", "m", "a\nb", true),
        (r"a\z", "", "a\n", false),
        (r"a\Z", "", "a\n", true),
        ("a.b", "", "a\nb", false),
        ("a.b", "s", "a\nb", true),
        ("a b # c\n c", "x", "abc", true),
        ("[a b]{3}", "x", "a b", true),
        (r"^\w+$", "", "äb", false),
        (r"(*UCP)^\w+$", "", "äb", true),
        (r"\bfoo\b", "", "a foo b", true),
        (r"\Bo", "", "foo", true),
        (r"\d{2,}", "", "x12", true),
        (r"^\d$", "", "٣", false),
        (r"^[\w.-]+@[\w-]+\.\w+$", "", "a.b@c-d.org", true),
        (r"a{,2}", "", "a{,2}", true),
        (r"{x}", "", "{x}", true),
        (r"^a{1,2,3}b{1", "", "a{1,2,3}b{1", true),
        (r"[[]", "", "[", true),
        (r"[]a]+$", "", "]a]", true),
        (r"[a&&b]", "", "&", true),
        (r"[a-]", "", "-", true),
        (r"[\]-]", "", "]", true),
        (r"[[:digit:]x]", "", "7", true),
        (r"^[x[:digit:]a-c\s]+$", "i", "7X B", true),
        (r"^a[\W_]+b$", "i", "A_-B", true),
        (r"^[^\W_]$", "i", "_", false),
        (r"^[^\W_]$", "i", "Q", true),
        (r"^[a-\d]+$", "", "a-1", true),
        (r"\Qa.b\E+", "", "a.bb", true),
        (r"\Qa.b\E", "", "axb", false),
        (r"\x41\x{42}\103", "", "ABC", true),
        (r"a\/b\-c\_d", "", "a/b-c_d", true),
        (r"\p{Lu}\P{Lu}", "", "Ab", true),
        ("(?i)abc", "", "ABC", true),
        ("(?i:a)b", "", "Ab", true),
        ("(?i:a)b", "", "AB", false),
        ("(?m)^b", "", "a\nb", true),
        ("(?#note)a", "", "a", true),
        ("(?<year>\\d+)", "", "1999", true),
        (r"\R", "", "\r\n", true),
        (r"^a\R\nb", "", "a\r\nb", false),
        (r"^\p{Katakana}+$", "", "コーヒー", true),
        (r"^[\P{Katakana}x]$", "", "ー", false),
        (r"^\p{^Common}$", "", "ー", false),
        (r"^\p{Alphabetic}$", "", "a", true),
        (r"\p{Han}", "", "Home · About", false),
        (r"[[:<:]]foo[[:>:]]", "", "a foo", true),
        (r"\N{U+41}", "", "A", true),
        (r"(*UCP)[[:alpha:]]", "", "é", true),
        ("^a\u{A0}b$", "x", "a\u{A0}b", true),
        ("(?xx)[a b]", "", " ", false),
        (r"^\N+$", "", "a\nb", false),
    ] {
        assert_eq!(found(source, options, text), expected, "/{source}/{options} on {text:?}");
    }
}

#[test]
fn backtracking_constructs_are_supported() {
    for (source, text, expected) in [
        (r"^(?=.*\d)(?=.*[a-z]).{4,}$", "abc1", true),
        (r"^(?=.*\d)(?=.*[a-z]).{4,}$", "abcd", false),
        (r"(\w)\1", "hello", true),
        (r"(\w)\1", "helo", false),
        (r"(?<!a)b", "ab", false),
        (r"(?<!a)b", "cb", true),
        (r"(?<=aa|d)b+", "xdbb", true),
        ("^(?=.*[ĀāČčĒēĢģĪīĶķĻļŅņŠšŪūŽž])", "hello", false),
        (r"^(?!\s)[A-Za-zÀ-ſ가-힣０-９Ａ-Ｚａ-ｚ！？😀-🙏]+$", "Łukasz", true),
        (r"^(?!x).*\bfoo\b", "a foo", true),
        (r"a++a", "aaa", false),
        (r"(?>a+)b", "aab", true),
        (r"(?<c>.)\k<c>", "xx", true),
        (r"(?P<c>.)(?P=c)", "xy", false),
        (r"(?'größe_1'.)\k{größe_1}", "xx", true),
        (r"^(a)?(?(1)b|c)$", "ab", true),
        (r"^(a)?(?(1)b|c)$", "b", false),
        (r"^(?<n>a)(?(n)b|c)$", "ab", true),
        (r"^(?!0)\d+\.?\d+$", "5", false),
        (r"^(?!x)((?i)a)b$", "aB", false),
        (r"(?<!x)\bcaf\b", "café", true),
        (r"^(a|b\1)+$", "aba", true),
        (r"^(\((?1)*\))$", "(()(()))", true),
        (r"^(\((?1)*\))$", "(()(())", false),
        (r"a(*SKIP)(*FAIL)|b", "a", false),
        (r"^\X$", "🇨🇭", true),
    ] {
        assert_eq!(found(source, "", text), expected, "/{source}/ on {text:?}");
    }
}

#[test]
fn catastrophic_backtracking_hits_limit() {
    let pattern = RegexPattern::new(r"^(a|a|aa)+(?!x)\1$", "").unwrap();
    let error = pattern.is_match(&("a".repeat(60) + "b")).unwrap_err();
    assert_eq!(error.code().number(), 51156);
}

#[test]
fn large_pattern_with_lookahead_matches() {
    let words = Vec::from_iter((0..500).map(|number| format!(r"w{number}(?!s)")));
    let source = format!(r"(?:{})\b{}", words.join("|"), r"(?:\s*,\d+)".repeat(50));
    let text = format!("{} w499{}", "w".repeat(800), ",1".repeat(50));
    assert!(found(&source, "", &text));
}

#[test]
fn invalid_patterns_are_rejected() {
    for source in [
        "(",
        ")",
        "[",
        "a**b(",
        "*a",
        r"\",
        "[z-a]",
        "(?<n",
        r"\y",
        "(?<=a+)b",
        "(?<!a(bc*))b",
        "(?<=a{2,})b",
        &r"(?i)[\x{100}-\x{10FFFF}]".repeat(1000),
        r"(?'a>x\g<a>?)(?P<b')(?=)",
        r"(?<a>x)\k{a>y\k<a}",
        r"(?<a>x)\g{a>y\k<a}",
        r"(?<a>x)(?P=a>y\k<a)",
        r"(?<1a>x)",
        "(?(1))",
        "(a)(?(2)b|c)",
        "(?:(?:(?>){65535}){65535}){65535}",
        "(?=a)(?:aa){9999999999999999999}",
        "(?=a)(?:(?:aa){9999999999999999999,1}){0}",
        r"(x(?(?#)1)?)",
        r"(x)(x(?(?#)+1)?)(y)",
    ] {
        let error = RegexPattern::new(source, "")
            .err()
            .unwrap_or_else(|| panic!("{source} should not compile"));
        assert_eq!(error.code().number(), 51091, "{source}");
    }
}

#[test]
fn hostile_patterns_are_rejected_or_cheap() {
    let nested = |open: &str| open.repeat(8000) + "a" + &")".repeat(8000);
    for source in [
        nested("("),
        nested("(?:"),
        nested("(?="),
        nested("(?i:"),
        "[".repeat(30_000),
        "(?=a)a{1000}{1000}{1000}".to_owned(),
        "(?=(a{1000}){1000})b".to_owned(),
        r"\w{1000}{1000}{1000}".to_owned(),
        "(a|b?)*+".repeat(2000),
        r"\Q".repeat(10_000),
    ] {
        if let Ok(pattern) = RegexPattern::new(&source, "") {
            let _ = pattern.is_match(&"a".repeat(1000));
        }
    }
}

#[test]
fn anchored_pattern_has_literal_prefix() {
    for (source, options, expected) in [
        ("^abc", "", Some("abc")),
        (r"\Aabc", "", Some("abc")),
        ("^abc.*", "", Some("abc")),
        ("^abc*", "", Some("ab")),
        ("^abc?d", "", Some("ab")),
        ("^abc{2}", "", Some("ab")),
        ("^abc+", "", Some("abc")),
        (r"^a\.b", "", Some("a.b")),
        (r"^a\db", "", Some("a")),
        ("^a|b", "", None),
        ("abc", "", None),
        ("^abc", "i", None),
        ("^abc", "m", None),
        ("^.", "", None),
    ] {
        let prefix = RegexPattern::new(source, options).unwrap().literal_prefix();
        assert_eq!(prefix.as_deref(), expected, "/{source}/{options}");
    }
}

#[test]
fn long_texts_match_like_short_texts() {
    let long = "x".repeat(3 << 20);
    let end = long.len();
    for (source, tail, expected) in [
        ("a(b+)c", "abbbc", Some(vec![Some(end..end + 5), Some(end + 1..end + 4)])),
        ("ab+?", "abbb", Some(vec![Some(end..end + 2)])),
        ("a|ab", "ab", Some(vec![Some(end..end + 1)])),
        (r"\bfoo\b", " foo", Some(vec![Some(end + 1..end + 4)])),
        (r"(*UCP)\bfoo\b", " foo", Some(vec![Some(end + 1..end + 4)])),
        ("(?m)^b$", "\nb\n", Some(vec![Some(end + 1..end + 2)])),
        ("x+$", "", Some(vec![Some(0..end)])),
        ("ä", "ä", Some(vec![Some(end..end + 2)])),
        ("q*", "", Some(vec![Some(0..0)])),
        ("(a)|(b)", "b", Some(vec![Some(end..end + 1), None, Some(end..end + 1)])),
        ("[a-w]", "", None),
        (r"(?<=x)b", "b", Some(vec![Some(end..end + 1)])),
    ] {
        let skipped = if source.starts_with("(?<") { end - 2000 } else { 0 };
        let text = format!("{}{tail}", &long[skipped..]);
        let pattern = RegexPattern::new(source, "").unwrap();
        assert_eq!(pattern.is_match(&text).unwrap(), expected.is_some(), "/{source}/");
        let moved = |range: std::ops::Range<usize>| range.start - skipped..range.end - skipped;
        let expected = expected.map(|groups| {
            groups.into_iter().map(|group: Option<_>| group.map(moved)).collect::<Vec<_>>()
        });
        assert_eq!(pattern.captures_at(&text, 0).unwrap(), expected, "/{source}/");
    }
}

#[test]
fn search_resumes_from_offset() {
    let text = "ab".repeat(1 << 20);
    let pattern = RegexPattern::new("b(a)", "").unwrap();
    let from = (1 << 20) + 1;
    let found = pattern.captures_at(&text, from).unwrap();
    assert_eq!(found, Some(vec![Some(from..from + 2), Some(from + 1..from + 2)]));
}

#[test]
fn items_that_would_take_long_are_limited_by_the_text_length() {
    let properties = format!("(?=.)[{}]*", r"\p{Greek}".repeat(2000));
    for (source, piece) in [(properties.as_str(), "ä"), (r"\X*", "🇨🇭")] {
        let pattern = RegexPattern::new(source, "").unwrap();
        assert!(pattern.is_match(&piece.repeat(1000)).unwrap());
        assert_eq!(pattern.is_match(&piece.repeat(500_000)).unwrap_err().code().number(), 51156);
    }
}

#[test]
fn only_the_members_of_the_largest_class_limit_the_text_length() {
    let text = "ä".repeat(500_000);
    for members in [r"\h".repeat(200), "k".repeat(2000), "j-l".repeat(2000)] {
        let pattern = RegexPattern::new(&format!("(?=.)[{members}ä]*"), "i").unwrap();
        assert_eq!(pattern.is_match(&text).unwrap_err().code().number(), 51156);
    }

    assert!(found(&format!("(?=.)(?:{}ä)", "[öü]é|".repeat(500)), "i", &text));
}

#[test]
fn classes_count_with_the_members_to_which_they_expand() {
    let text = "a".repeat(800_000);
    for source in [
        format!(r"(?i)(?=[{}\p{{L}}]*+)", "ɐ-ʞ".repeat(50)),
        format!(r"(?ixx)(?=[{}\p{{L}}]*+)", "ɐ - ʞ".repeat(50)),
        format!(r"(?=(?^si)(?C1)(?#)[{}\p{{L}}]*+)", "ɐ-ʞ".repeat(50)),
        format!(r"(?=(?#)\Q\E(?s)\E[{}]*+)", r"\p{Han}".repeat(1000)),
        format!(r"(*UCP)(?=[{}]*+)", r"\s".repeat(1000)),
        format!("(*CR)(?x)(?=[{}]*+ #\n(\r)", r"\p{Han}".repeat(1000)),
    ] {
        let error = RegexPattern::new(&source, "").unwrap().is_match(&text).expect_err(&source);
        assert_eq!(error.code().number(), 51156);
    }

    let commented = format!(r"(?x)(?=a) [\p{{L}}à-ÿ] # {}", "[k-s] ".repeat(100));
    assert!(found(&commented, "i", &text.repeat(20)));
}

#[test]
fn literals_do_not_count_as_class_members() {
    let words = "(?!)word|".repeat(500);
    let text = format!("end {}", "text ".repeat(100_000));
    for (verb, alternative) in
        [("", "xxx[^ ]"), ("(*UCP)", "x"), ("", r"\Q[spam]\E"), ("", "(z)(?#see [1])")]
    {
        assert!(found(&format!(r"{verb}(?<![\w.])(?:{words}{alternative}|end)"), "i", &text));
    }
}

/// MongoDB rejects them too, and this version of PCRE2 miscompiles some.
#[test]
fn lookbehinds_of_variable_length_are_rejected() {
    assert!(found(r"(?<=\$|USD)\s\d", "", "USD 5"));
    for source in [r"(?<=\$|USD\s?)\s\d", r"(?<!-|\d{1,3})\d$"] {
        assert_eq!(RegexPattern::new(source, "").unwrap_err().code().number(), 51091, "{source}");
    }
}

#[test]
fn hyphens_outside_classes_are_not_ranges() {
    let source = format!(r"(?!x){}\x{{1F600}}", "aa-bb|".repeat(200));
    assert!(found(&source, "i", "AA-BB"));

    let words = format!("(?<![a-zà-ÿ])(?:{}fin)(?![a-zà-ÿ])", "mot-clé|".repeat(100));
    assert!(found(&words, "i", &format!("MOT-CLÉ {}", "texte ".repeat(100_000))));
}

#[test]
fn patterns_that_compile_slowly_leave_the_linear_engine() {
    let is_linear = |source: &str, options: &str| {
        matches!(RegexPattern::new(source, options).unwrap().engine, Engine::Linear(_))
    };

    for wide in [r"[\x{100}-\x{10FFFF}]", r"\p{Any}", r"[.\P{Any}]", r"[\d\0-\x{10FFFF}]"] {
        assert!(is_linear(&wide.repeat(2), "i"), "{wide}");
        assert!(is_linear(&wide.repeat(50), ""), "{wide}");
        assert!(!is_linear(&wide.repeat(50), "i"), "{wide}");
    }
    assert!(!is_linear(&format!("(*UCP){}", r"[\S]".repeat(50)), "i"));

    for common in [r"[\s\S]", r"[\w.-]", r"[\W_]", r"[^\S.]", r"[^a-z]", r"[a-z\x{A0}-\x{D7FF}]"] {
        assert!(is_linear(&common.repeat(50), "i"), "{common}");
    }
}
