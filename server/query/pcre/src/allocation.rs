//! The ownership of PCRE2's objects, and their allocation from Rust's global allocator.

use crate::PcreError;
use pcre2_sys as sys;
use std::alloc::{self, Layout};
use std::ffi::c_void;
use std::ptr::{self, NonNull};

/// Each block starts with its layout, because `free` does not receive the size. This is also `malloc`'s alignment.
const HEADER_BYTES: usize = 16;
const _: () = assert!(size_of::<Layout>() <= HEADER_BYTES);

type Destructor<T> = unsafe extern "C" fn(*mut T);

/// An object of PCRE2, which is freed on drop.
pub(crate) struct Owned<T> {
    object: NonNull<T>,
    destructor: Destructor<T>,
}

impl<T> Owned<T> {
    /// Fails if `object` is null.
    ///
    /// # Safety
    /// Any other `object` must have no other owner, and `destructor` must be the function that frees it.
    pub(crate) unsafe fn new(
        object: *mut T,
        destructor: Destructor<T>,
    ) -> Result<Owned<T>, PcreError> {
        let object = NonNull::new(object).ok_or(PcreError(sys::PCRE2_ERROR_NOMEMORY))?;
        Ok(Owned { object, destructor })
    }

    pub(crate) fn as_ptr(&self) -> *mut T {
        self.object.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: guaranteed by the caller of `new`.
        unsafe { (self.destructor)(self.as_ptr()) }
    }
}

/// Returns the context from which other objects copy their allocation functions.
pub(crate) fn general_context() -> Result<Owned<sys::pcre2_general_context_8>, PcreError> {
    // SAFETY: the two functions behave like `malloc` and `free`, and ignore their last argument.
    unsafe {
        let context =
            sys::pcre2_general_context_create_8(Some(allocate), Some(free), ptr::null_mut());
        Owned::new(context, sys::pcre2_general_context_free_8)
    }
}

/// Returns null if the allocator refuses. It never unwinds.
extern "C" fn allocate(bytes: usize, _data: *mut c_void) -> *mut c_void {
    let Ok(layout) = Layout::from_size_align(bytes.saturating_add(HEADER_BYTES), HEADER_BYTES)
    else {
        return ptr::null_mut();
    };

    // SAFETY: the size is not zero, and the block is large and aligned enough for the header.
    unsafe {
        let block = alloc::alloc(layout);
        if block.is_null() {
            return ptr::null_mut();
        }
        block.cast::<Layout>().write(layout);
        block.add(HEADER_BYTES).cast()
    }
}

/// # Safety
/// `content` must be null, or a result of [`allocate`] that has not been freed.
unsafe extern "C" fn free(content: *mut c_void, _data: *mut c_void) {
    if content.is_null() {
        return;
    }

    // SAFETY: `allocate` wrote the block's layout before its content.
    unsafe {
        let block = content.cast::<u8>().sub(HEADER_BYTES);
        alloc::dealloc(block, block.cast::<Layout>().read());
    }
}
