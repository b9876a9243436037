//! Lexical scopes of variables, as a chain of shared hash maps, one per nesting level.
//!
//! Cloning takes constant time, so statements and sub-pipelines can extend their command's
//! variables without copying them.

use hashbrown::HashMap;
use std::sync::Arc;

/// Variable bindings by name. A later binding shadows an earlier one of the same name.
#[derive(Debug)]
pub struct VariableScope<T>(Option<Arc<Bindings<T>>>);

#[derive(Debug)]
struct Bindings<T> {
    values: HashMap<Box<str>, T>,
    /// The number of bindings made so far, including outer and shadowed ones.
    count: usize,
    outer: VariableScope<T>,
}

impl<T> VariableScope<T> {
    pub fn bind(&mut self, name: &str, value: T) {
        if let Some(own) = self.0.as_mut().and_then(Arc::get_mut) {
            own.values.insert(name.into(), value);
            own.count += 1;
            return;
        }
        let (values, count) = (HashMap::from([(name.into(), value)]), self.count() + 1);
        self.0 = Some(Arc::new(Bindings { values, count, outer: std::mem::take(self) }));
    }

    pub(crate) fn get(&self, name: &str) -> Option<&T> {
        let mut scopes = std::iter::successors(self.0.as_ref(), |scope| scope.outer.0.as_ref());
        scopes.find_map(|scope| scope.values.get(name))
    }

    pub(crate) fn count(&self) -> usize {
        self.0.as_ref().map_or(0, |scope| scope.count)
    }
}

impl VariableScope<usize> {
    /// Returns a scope that hides all current variables but reserves their indexes, so that new
    /// variables get distinct ones.
    pub(crate) fn without_names(&self) -> Self {
        let (values, outer) = (HashMap::new(), VariableScope::default());
        VariableScope(Some(Arc::new(Bindings { values, count: self.count(), outer })))
    }

    /// Returns this scope with each name bound to the next free variable index.
    #[must_use]
    pub fn with_slots(&self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut scope = self.clone();
        names.into_iter().for_each(|name| scope.bind(name.as_ref(), scope.count()));
        scope
    }
}

impl<T> Clone for VariableScope<T> {
    fn clone(&self) -> VariableScope<T> {
        VariableScope(self.0.clone())
    }
}

impl<T> Default for VariableScope<T> {
    fn default() -> VariableScope<T> {
        VariableScope(None)
    }
}

impl<T, const N: usize> From<[(&str, T); N]> for VariableScope<T> {
    fn from(bindings: [(&str, T); N]) -> VariableScope<T> {
        let mut scope = VariableScope::default();
        bindings.into_iter().for_each(|(name, value)| scope.bind(name, value));
        scope
    }
}
