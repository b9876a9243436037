//! An insertion-ordered map from field names to values.
//!
//! Most specifications have a few fields, for which a linear search is fastest. Larger maps add a hash
//! index, because a client can send a million fields.

use hashbrown::HashMap;

const LINEAR_MAX: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct NameMap<T> {
    entries: Vec<(String, T)>,
    /// Maps names to positions in `entries`. Empty until the map outgrows [`LINEAR_MAX`].
    index: HashMap<Box<[u8]>, usize>,
}

impl<T> Default for NameMap<T> {
    fn default() -> NameMap<T> {
        NameMap { entries: Vec::new(), index: HashMap::new() }
    }
}

impl<T> NameMap<T> {
    #[inline]
    pub(crate) fn position(&self, name: &[u8]) -> Option<usize> {
        match self.entries.len() <= LINEAR_MAX {
            true => self.entries.iter().position(|(known, _)| known.as_bytes() == name),
            false => self.index.get(name).copied(),
        }
    }

    #[inline]
    pub(crate) fn get(&self, name: &[u8]) -> Option<&T> {
        self.entries.get(self.position(name)?).map(|(_, value)| value)
    }

    pub(crate) fn get_mut(&mut self, name: &[u8]) -> Option<&mut T> {
        let at = self.position(name)?;
        self.entries.get_mut(at).map(|(_, value)| value)
    }

    /// Appends an entry. Returns false, and changes nothing, if the name is already present.
    pub(crate) fn add(&mut self, name: &str, value: T) -> bool {
        if self.position(name.as_bytes()).is_some() {
            return false;
        }
        self.entries.push((name.to_owned(), value));
        self.update_index();
        true
    }

    /// Removes an entry, in linear time.
    pub(crate) fn remove(&mut self, name: &str) {
        self.entries.retain(|(known, _)| known != name);
        self.index.clear();
        self.update_index();
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.entries.iter_mut().map(|(_, value)| value)
    }

    pub(crate) fn into_entries(self) -> Vec<(String, T)> {
        self.entries
    }

    fn update_index(&mut self) {
        if self.entries.len() > LINEAR_MAX {
            let new = self.entries.iter().enumerate().skip(self.index.len());
            self.index.extend(new.map(|(at, (name, _))| (name.as_bytes().into(), at)));
        }
    }
}

impl<T> std::ops::Deref for NameMap<T> {
    type Target = [(String, T)];

    fn deref(&self) -> &[(String, T)] {
        &self.entries
    }
}

#[cfg(test)]
mod tests {
    use super::NameMap;

    #[test]
    fn lookups_agree_with_and_without_index() {
        for count in [2, 8, 9, 10, 100] {
            let mut map = NameMap::default();
            assert!((0..count).all(|n| map.add(&n.to_string(), n)));
            assert!(!map.add("1", 7));
            map.remove("0");
            assert_eq!(map.get(b"0"), None);
            assert!((1..count).all(|n| map.get(n.to_string().as_bytes()) == Some(&n)));
            assert!(map.iter().map(|(_, n)| *n).eq(1..count));
        }
    }
}
