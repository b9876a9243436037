//! Limits the time to compile a regular expression, which cannot be interrupted.
//!
//! The regex library limits the size of its automata, but not the work on character classes before that. It
//! case-folds a class one code point at a time, so a few bytes of a case-insensitive pattern can take 10 ms.
//! The cost is estimated from the library's own syntax tree, in units of one folded code point (about 10 ns).
//! The estimate is deterministic, so all members accept the same stored patterns.

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{
    Ast, ClassBracketed, ClassSet, ClassSetItem, ClassUnicode, ClassUnicodeKind, Flag, Flags,
};
use regex_syntax::hir::translate::Translator;
use regex_syntax::hir::{Class, HirKind};

/// About three milliseconds.
const LONG_COST: usize = 250_000;

const BYTE_COST: usize = 16;

/// The cost of copying a Unicode table. A property with a value, such as `Age=16.0`, can merge dozens of them.
const TABLE_COST: usize = 8_000;
const MERGED_TABLES_COST: usize = 32 * TABLE_COST;

const ALL_CODE_POINTS: usize = char::MAX as usize + 1;

/// At least as many as `\w` contains, which is the largest of `\d`, `\s` and `\w`.
const WORD_CODE_POINTS: usize = 160_000;
const ASCII_CODE_POINTS: usize = 128;

/// A pattern would take too long to compile.
#[derive(Debug)]
pub struct TooExpensive;

type Result<T> = std::result::Result<T, TooExpensive>;

/// Fails if compiling `pattern`, which is in the syntax of the `regex` crate, would cost more than `limit`. Announces a
/// long step if the cost is high. An invalid pattern costs only its length, because the library rejects it early.
pub fn check_compile_cost(pattern: &str, limit: usize) -> Result<()> {
    let mut budget = CompileBudget { limit, spent: 0 };
    budget.spend(pattern.len().saturating_mul(BYTE_COST))?;

    let Ok(tree) = Parser::new().parse(pattern) else { return Ok(()) };
    Estimator { budget, pattern, ignore_case: false }.visit(&tree)
}

struct CompileBudget {
    limit: usize,
    spent: usize,
}

impl CompileBudget {
    fn spend(&mut self, cost: usize) -> Result<()> {
        let was_short = self.spent <= LONG_COST;
        self.spent = self.spent.saturating_add(cost);
        if self.spent > self.limit {
            return Err(TooExpensive);
        }

        if was_short && self.spent > LONG_COST {
            quire_bson::call_long_step_hook();
        }
        Ok(())
    }
}

/// What the library knows about a class while it builds it.
#[derive(Clone, Copy)]
struct ClassSize {
    /// An upper bound.
    code_points: usize,
    /// Whether all members are folded already, so that folding the class is free.
    is_folded: bool,
}

impl ClassSize {
    const EMPTY: ClassSize = ClassSize { code_points: 0, is_folded: true };

    fn unfolded(code_points: usize) -> ClassSize {
        ClassSize { code_points, is_folded: false }
    }

    fn union(self, other: ClassSize) -> ClassSize {
        ClassSize {
            code_points: ALL_CODE_POINTS.min(self.code_points + other.code_points),
            is_folded: self.is_folded && other.is_folded,
        }
    }

    fn negated_if(self, is_negated: bool) -> ClassSize {
        if is_negated { ClassSize { code_points: ALL_CODE_POINTS, ..self } } else { self }
    }
}

/// Follows the library's translation of a syntax tree. The parser limits the depth of the recursion.
struct Estimator<'a> {
    budget: CompileBudget,
    pattern: &'a str,
    /// Stays set after the scope of its flag, which can only raise the estimate.
    ignore_case: bool,
}

impl Estimator<'_> {
    fn visit(&mut self, tree: &Ast) -> Result<()> {
        match tree {
            Ast::Empty(_) | Ast::Literal(_) | Ast::Dot(_) | Ast::Assertion(_) => {}
            Ast::Flags(set) => self.note_flags(&set.flags),
            Ast::Group(group) => {
                if let Some(flags) = group.flags() {
                    self.note_flags(flags);
                }
                self.visit(&group.ast)?;
            }
            Ast::Repetition(repetition) => self.visit(&repetition.ast)?,
            Ast::Alternation(list) => list.asts.iter().try_for_each(|part| self.visit(part))?,
            Ast::Concat(list) => list.asts.iter().try_for_each(|part| self.visit(part))?,
            Ast::ClassPerl(_) => self.budget.spend(TABLE_COST)?,
            Ast::ClassUnicode(property) => _ = self.property(property)?,
            Ast::ClassBracketed(class) => _ = self.bracketed(class)?,
        }
        Ok(())
    }

    fn note_flags(&mut self, flags: &Flags) {
        self.ignore_case |= flags.flag_state(Flag::CaseInsensitive) == Some(true);
    }

    fn bracketed(&mut self, class: &ClassBracketed) -> Result<ClassSize> {
        let members = self.set(&class.kind)?;
        Ok(self.fold(members)?.negated_if(class.negated))
    }

    fn set(&mut self, set: &ClassSet) -> Result<ClassSize> {
        match set {
            ClassSet::Item(item) => self.item(item),
            ClassSet::BinaryOp(operation) => {
                let left = self.set(&operation.lhs)?;
                let right = self.set(&operation.rhs)?;
                Ok(self.fold(left)?.union(self.fold(right)?))
            }
        }
    }

    fn item(&mut self, item: &ClassSetItem) -> Result<ClassSize> {
        Ok(match item {
            ClassSetItem::Empty(_) => ClassSize::EMPTY,
            ClassSetItem::Literal(_) => ClassSize::unfolded(1),
            ClassSetItem::Range(range) => {
                ClassSize::unfolded((range.start.c..=range.end.c).count())
            }
            ClassSetItem::Ascii(class) => {
                self.fold(ClassSize::unfolded(ASCII_CODE_POINTS))?.negated_if(class.negated)
            }
            ClassSetItem::Perl(class) => {
                self.budget.spend(TABLE_COST)?;
                ClassSize::unfolded(WORD_CODE_POINTS).negated_if(class.negated)
            }
            ClassSetItem::Unicode(property) => self.property(property)?,
            ClassSetItem::Bracketed(class) => self.bracketed(class)?,
            ClassSetItem::Union(union) => {
                let mut size = ClassSize::EMPTY;
                for member in &union.items {
                    size = size.union(self.item(member)?);
                }
                size
            }
        })
    }

    fn property(&mut self, property: &ClassUnicode) -> Result<ClassSize> {
        let has_value = matches!(property.kind, ClassUnicodeKind::NamedValue { .. });
        self.budget.spend(if has_value { MERGED_TABLES_COST } else { TABLE_COST })?;
        if !self.ignore_case {
            return Ok(ClassSize::EMPTY);
        }

        // The library folds a property before it negates it.
        let matched = self.code_points_of(property);
        let members = if property.is_negated() { ALL_CODE_POINTS - matched } else { matched };
        Ok(self.fold(ClassSize::unfolded(members))?.negated_if(property.is_negated()))
    }

    /// Returns how many code points a property matches without case folding.
    fn code_points_of(&self, property: &ClassUnicode) -> usize {
        let alone = Ast::class_unicode(property.clone());
        let translated = Translator::new().translate(self.pattern, &alone);
        match translated.as_ref().map(|translated| translated.kind()) {
            Ok(HirKind::Class(Class::Unicode(class))) => {
                class.iter().map(|range| range.len()).sum()
            }
            // The property is unknown or empty, or has one member.
            _ => 1,
        }
    }

    fn fold(&mut self, class: ClassSize) -> Result<ClassSize> {
        if self.ignore_case && !class.is_folded {
            self.budget.spend(class.code_points)?;
        }
        Ok(ClassSize { is_folded: true, ..class })
    }
}

#[cfg(test)]
mod tests {
    use super::{ALL_CODE_POINTS, check_compile_cost};

    fn folds_most_code_points(pattern: &str) -> bool {
        check_compile_cost(pattern, ALL_CODE_POINTS / 2).is_err()
    }

    #[test]
    fn wide_classes_are_expensive_only_if_they_are_folded() {
        for class in [
            r"[\x{100}-\x{10FFFF}]",
            r"\p{Any}",
            r"\P{Any}",
            r"[\S]",
            r"[^\S]",
            r"[a[^b]]",
            r"[a[:^alpha:]]",
            r"[a\P{Cc}]",
            r"[\p{C}\p{L}a]",
            r"[\D&&a]",
            r"[[[a--\W]]]",
        ] {
            assert!(!folds_most_code_points(class), "{class}");
            assert!(folds_most_code_points(&format!("(?i){class}")), "{class}");
            assert!(folds_most_code_points(&format!("a|(b(?si:{class}+))")), "{class}");
        }
    }

    #[test]
    fn classes_that_are_negated_after_folding_are_cheap() {
        for class in [r"[^a-z]", r"\P{Greek}", r"\S", r"[[a][^a]]", r"[[:^alpha:]]", r"[\p{L} ]"] {
            assert!(!folds_most_code_points(&format!("(?i){class}")), "{class}");
        }
    }
}
