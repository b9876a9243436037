//! Field names that are prepared for comparison with the keys of many elements.

use crate::layout::{is_whole_key, key_word};
use crate::raw::RawElement;

/// A field name with its first eight bytes packed into a word. Comparing words rejects most other
/// keys, and recognises a short name without reading its bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldName<S = Box<str>> {
    word: u64,
    name: S,
}

impl<S: AsRef<str>> FieldName<S> {
    #[inline]
    pub fn new(name: S) -> FieldName<S> {
        FieldName { word: key_word(name.as_ref().as_bytes()), name }
    }

    #[inline]
    pub fn as_str(&self) -> &str {
        self.name.as_ref()
    }

    /// Returns the [`RawElement::key_word`] of an element that has this name.
    #[inline]
    pub fn word(&self) -> u64 {
        self.word
    }

    /// Returns whether the element has exactly this name.
    #[inline]
    pub fn matches(&self, element: RawElement<'_>) -> bool {
        if element.key_word() != self.word {
            return false;
        }

        // The lengths distinguish the word's zero padding from NUL bytes in the name.
        let key = element.key_bytes();
        let name = self.as_str().as_bytes();
        key.len() == name.len() && (is_whole_key(self.word) || key == name)
    }
}

#[cfg(test)]
mod tests {
    use super::FieldName;
    use crate::DocBuilder;

    #[test]
    fn name_matches_only_an_equal_key() {
        let keys =
            ["", "a", "A", "é", "notes", "title", "embeddi", "embeddin", "embedding", "embeddinG"];
        let mut builder = DocBuilder::new();
        for key in keys {
            builder.append_i32(key, 1);
        }
        let document = builder.finish();

        for name in keys.into_iter().chain(["\0", "a\0", "embeddi\0g", "embeddings"]) {
            for element in document.as_raw() {
                let key = element.key();
                assert_eq!(FieldName::new(name).matches(element), name == key, "{name:?}, {key:?}");
            }
            assert_eq!(document.as_raw().find(name).is_some(), keys.contains(&name), "{name:?}");
        }
    }
}
