//! Comments and documents use standard technical English (see the style guide in CONTRIBUTING.md).

use crate::sources::files;

/// Words that leave the subject unnamed, personify code, or replace a standard term.
const BANNED: &[&str] = &[
    "anew",
    "anybody",
    "everybody",
    "he",
    "him",
    "his",
    "lone",
    "nobody",
    "somebody",
    "whoever",
    "yardstick",
];

fn banned_word(text: &str) -> Option<&str> {
    let prose = text.split('`').step_by(2);
    let mut words = prose.flat_map(|part| part.split(|c: char| !c.is_alphanumeric() && c != '_'));
    words.find(|word| BANNED.iter().any(|banned| word.eq_ignore_ascii_case(banned)))
}

#[test]
fn prose_avoids_banned_words() {
    let mut found = Vec::new();
    // Skip `CONTRIBUTING.md`, whose style guide quotes the banned words.
    let documents = files("md").into_iter().filter(|(path, _)| path != "CONTRIBUTING.md");
    for (path, text) in documents.chain(files("rs")) {
        for (number, line) in text.lines().enumerate() {
            let prose = match path.ends_with(".rs") {
                true => line.split_once("//").map_or("", |(_, comment)| comment),
                false => line,
            };
            found.extend(banned_word(prose).map(|word| format!("{path}:{}: {word}", number + 1)));
        }
    }
    assert!(found.is_empty(), "see the style guide in CONTRIBUTING.md: {found:#?}");
}

#[test]
fn only_whole_words_in_prose_match() {
    assert_eq!(banned_word("Nobody reads it."), Some("Nobody"));
    assert_eq!(banned_word("The history of the `he` locale, standalone."), None);
}
