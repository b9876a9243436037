//! A safe interface to [PCRE2](https://pcre2project.github.io/pcre2/), the regular expression library that MongoDB uses.
//!
//! Unlike the `pcre2` crate, it lets the server limit a search. PCRE2 calls back before each item of the pattern,
//! so a search can be interrupted, and it allocates through Rust's global allocator, so its memory is measured.

mod allocation;

use allocation::{Owned, general_context};
use pcre2_sys as sys;
use std::any::Any;
use std::ffi::{c_int, c_void};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::slice;

/// The most memory for the backtracking positions of one search.
const HEAP_KIB_MAX: u32 = 256 << 10;

type Callout = unsafe extern "C" fn(block: *mut c_void, data: *mut c_void) -> c_int;

type ItemCallback = unsafe extern "C" fn(item: *const ItemBlock, data: *mut c_void) -> c_int;

/// The first fields of `pcre2_callout_enumerate_block`.
#[repr(C)]
struct ItemBlock {
    version: u32,
    position: usize,
    length: usize,
}

// `pcre2-sys` links these functions, but does not declare them.
unsafe extern "C" {
    fn pcre2_set_callout_8(
        context: *mut sys::pcre2_match_context_8,
        callout: Callout,
        data: *mut c_void,
    ) -> c_int;

    fn pcre2_callout_enumerate_8(
        code: *const sys::pcre2_code_8,
        callback: ItemCallback,
        data: *mut c_void,
    ) -> c_int;
}

/// The options `i`, `m`, `s` and `x`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PatternFlags {
    pub ignore_case: bool,
    pub multi_line: bool,
    pub dot_all: bool,
    pub extended: bool,
}

/// An error of PCRE2, such as invalid syntax, an exceeded limit or an interruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", message(*.0))]
pub struct PcreError(c_int);

/// The byte ranges of a match and its capture groups. A group that did not participate has none.
pub type Captures = Vec<Option<Range<usize>>>;

/// A compiled pattern.
pub struct Pcre(Owned<sys::pcre2_code_8>);

// SAFETY: PCRE2 never modifies a compiled pattern, except to add machine code, which is not used here.
unsafe impl Send for Pcre {}
// SAFETY: as above.
unsafe impl Sync for Pcre {}

impl Pcre {
    pub fn new(pattern: &str, flags: PatternFlags) -> Result<Pcre, PcreError> {
        // `\C` could leave a search inside a character, which is undefined behaviour.
        let mut options = sys::PCRE2_UTF | sys::PCRE2_NEVER_BACKSLASH_C | sys::PCRE2_AUTO_CALLOUT;
        for (is_set, option) in [
            (flags.ignore_case, sys::PCRE2_CASELESS),
            (flags.multi_line, sys::PCRE2_MULTILINE),
            (flags.dot_all, sys::PCRE2_DOTALL),
            (flags.extended, sys::PCRE2_EXTENDED),
        ] {
            options |= if is_set { option } else { 0 };
        }

        let general = general_context()?;
        let mut error_code = 0;
        let mut error_offset = 0;
        // SAFETY: all pointers are valid during the calls, and each object is paired with its destructor. The
        // compiled pattern keeps no reference to the text or the contexts.
        unsafe {
            let context = sys::pcre2_compile_context_create_8(general.as_ptr());
            let context = Owned::new(context, sys::pcre2_compile_context_free_8)?;
            // Version 10.43 miscompiles some lookbehinds of variable length. MongoDB's version rejects all of them.
            sys::pcre2_set_max_varlookbehind_8(context.as_ptr(), 0);
            let code = sys::pcre2_compile_8(
                start_of(pattern),
                pattern.len(),
                options,
                &raw mut error_code,
                &raw mut error_offset,
                context.as_ptr(),
            );
            Owned::new(code, sys::pcre2_code_free_8).map(Pcre).map_err(|_| PcreError(error_code))
        }
    }

    /// Returns the size of the compiled pattern in bytes.
    pub fn size(&self) -> Result<usize, PcreError> {
        let mut bytes = 0_usize;
        // SAFETY: the compiled pattern is valid, and the result of this query is a `size_t`.
        let status = unsafe {
            sys::pcre2_pattern_info_8(
                self.0.as_ptr(),
                sys::PCRE2_INFO_SIZE,
                (&raw mut bytes).cast(),
            )
        };
        if status == 0 { Ok(bytes) } else { Err(PcreError(status)) }
    }

    /// Returns the text of each item, such as a class with its quantifier, given the `pattern` that was compiled. A
    /// search cannot be interrupted within an item.
    pub fn items<'p>(&self, pattern: &'p str) -> Result<Vec<&'p str>, PcreError> {
        let mut lengths = vec![0_usize; pattern.len()];
        // SAFETY: the compiled pattern is valid, and `lengths` has the type that the callback expects.
        let status = unsafe {
            pcre2_callout_enumerate_8(self.0.as_ptr(), on_item, (&raw mut lengths).cast())
        };
        if status != 0 {
            return Err(PcreError(status));
        }

        let items = lengths.into_iter().enumerate().filter(|(_, length)| *length > 0);
        let text = |(position, length)| pattern.get(position..position + length);
        items.map(|item| text(item).ok_or(PcreError(sys::PCRE2_ERROR_INTERNAL))).collect()
    }

    /// Returns the first match at or after byte `from`. Calls `may_continue` before each item of the pattern, and
    /// fails if it returns false.
    pub fn captures_at(
        &self,
        text: &str,
        from: usize,
        may_continue: &mut dyn FnMut() -> bool,
    ) -> Result<Option<Captures>, PcreError> {
        if !text.is_char_boundary(from) {
            return Err(PcreError(sys::PCRE2_ERROR_BADOFFSET));
        }

        let general = general_context()?;
        let mut search = Search { may_continue, unwinding: None };
        // SAFETY: each object is paired with its destructor. `search` outlives the match, which alone uses the
        // context. The text is valid UTF-8 and `from` is the start of a character, as `NO_UTF_CHECK` requires.
        let (status, found) = unsafe {
            let context = sys::pcre2_match_context_create_8(general.as_ptr());
            let context = Owned::new(context, sys::pcre2_match_context_free_8)?;
            sys::pcre2_set_heap_limit_8(context.as_ptr(), HEAP_KIB_MAX);
            pcre2_set_callout_8(context.as_ptr(), on_callout, (&raw mut search).cast());

            let found =
                sys::pcre2_match_data_create_from_pattern_8(self.0.as_ptr(), general.as_ptr());
            let found = Owned::new(found, sys::pcre2_match_data_free_8)?;
            let status = sys::pcre2_match_8(
                self.0.as_ptr(),
                start_of(text),
                text.len(),
                from,
                sys::PCRE2_NO_UTF_CHECK,
                found.as_ptr(),
                context.as_ptr(),
            );
            (status, found)
        };

        if let Some(payload) = search.unwinding {
            resume_unwind(payload);
        }
        if status == sys::PCRE2_ERROR_NOMATCH {
            return Ok(None);
        }
        let groups_set = usize::try_from(status).map_err(|_| PcreError(status))?;

        // SAFETY: after a match, the status is the number of pairs that PCRE2 has initialised.
        let (offsets, groups) = unsafe {
            let start = sys::pcre2_get_ovector_pointer_8(found.as_ptr());
            let groups = sys::pcre2_get_ovector_count_8(found.as_ptr());
            (slice::from_raw_parts(start.cast::<[usize; 2]>(), groups_set), groups as usize)
        };
        let range = |&[start, end]: &[usize; 2]| (start != sys::PCRE2_UNSET).then_some(start..end);
        let mut captures = Vec::from_iter(offsets.iter().map(range));
        captures.resize(groups, None);
        Ok(Some(captures))
    }
}

/// Returns a real address, also for an empty string. Rust gives that the address 1, from which PCRE2 would
/// subtract the length of a character.
fn start_of(text: &str) -> *const u8 {
    static EMPTY: u8 = 0;
    if text.is_empty() { &raw const EMPTY } else { text.as_ptr() }
}

struct Search<'a> {
    may_continue: &'a mut dyn FnMut() -> bool,
    /// A panic or an abort in `may_continue`, which resumes after PCRE2 has returned.
    unwinding: Option<Box<dyn Any + Send>>,
}

/// # Safety
/// `data` must point to a [`Search`] that nothing else is using.
unsafe extern "C" fn on_callout(_block: *mut c_void, data: *mut c_void) -> c_int {
    // SAFETY: guaranteed by the caller.
    let search = unsafe { &mut *data.cast::<Search<'_>>() };
    match catch_unwind(AssertUnwindSafe(&mut *search.may_continue)) {
        Ok(true) => 0,
        Ok(false) => sys::PCRE2_ERROR_CALLOUT,
        Err(payload) => {
            search.unwinding = Some(payload);
            sys::PCRE2_ERROR_CALLOUT
        }
    }
}

/// Records the length of an item at its position in the pattern. It neither allocates nor panics.
///
/// # Safety
/// `item` must be valid, and `data` must point to a `Vec<usize>` that nothing else is using.
unsafe extern "C" fn on_item(item: *const ItemBlock, data: *mut c_void) -> c_int {
    // SAFETY: guaranteed by the caller.
    let (item, lengths) = unsafe { (&*item, &mut *data.cast::<Vec<usize>>()) };
    if let Some(length) = lengths.get_mut(item.position) {
        *length = item.length;
    }
    0
}

fn message(code: c_int) -> String {
    let mut buffer = [0_u8; 256];
    // SAFETY: PCRE2 writes at most the given length.
    let length = unsafe { sys::pcre2_get_error_message_8(code, buffer.as_mut_ptr(), buffer.len()) };
    match usize::try_from(length) {
        Ok(length) => String::from_utf8_lossy(&buffer[..length]).into_owned(),
        Err(_) => format!("PCRE2 error {code}"),
    }
}

#[cfg(test)]
mod tests {
    use super::{PatternFlags, Pcre};
    use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

    fn compile(pattern: &str) -> Pcre {
        Pcre::new(pattern, PatternFlags::default()).unwrap()
    }

    #[test]
    fn captures_include_groups_that_did_not_participate() {
        let pattern = compile("(?<=ä)(x)?(b)(y)?");
        let find = |from| pattern.captures_at("äbäb", from, &mut || true);

        assert_eq!(find(3), Ok(Some(vec![Some(5..6), None, Some(5..6), None])));
        assert_eq!(find(6), Ok(None));
        assert!(find(1).is_err() && find(7).is_err());
    }

    #[test]
    fn empty_pattern_matches_empty_text() {
        assert_eq!(compile("").captures_at("", 0, &mut || true), Ok(Some(vec![Some(0..0)])));
    }

    #[test]
    fn empty_string_without_a_buffer_is_not_read() {
        let empty = String::new();
        for pattern in ["é*", "(?i)😀?", "é*?$", "(*CRLF)(?m)^$", r"(?<!é)\B\X*"] {
            let found = compile(pattern).captures_at(&empty, 0, &mut || true);
            assert_eq!(found, Ok(Some(vec![Some(0..0)])), "{pattern}");
        }
    }

    #[test]
    fn items_are_listed_once_with_their_quantifiers() {
        let pattern = r"é(?:[]ä\]]*+\d){3}\Q[ü\E(?C1)[x]";
        let items = compile(pattern).items(pattern).unwrap();
        assert_eq!(items[..4], ["é", "(?:", r"[]ä\]]*+", r"\d"]);
        assert_eq!(items.last(), Some(&"[x]"));
    }

    #[test]
    fn errors_have_messages() {
        let error =
            |pattern| Pcre::new(pattern, PatternFlags::default()).err().unwrap().to_string();
        assert_eq!(error("("), "missing closing parenthesis");
        assert!(error(r"\C").contains("disabled"));
    }

    #[test]
    fn search_can_be_stopped_or_aborted() {
        let pattern = compile("(?:(?>)|(?>)){20}(?!)");
        let mut calls = 0;
        let mut may_continue = || {
            calls += 1;
            calls < 100
        };
        assert!(pattern.captures_at("", 0, &mut may_continue).is_err());
        assert_eq!(calls, 100);

        let abort = || pattern.captures_at("", 0, &mut || resume_unwind(Box::new(7)));
        assert_eq!(catch_unwind(AssertUnwindSafe(abort)).unwrap_err().downcast_ref(), Some(&7));
    }
}
