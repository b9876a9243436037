//! A reusable buffer for building temporary documents in a loop.

use crate::{DocBuilder, RawDoc};

/// A buffer that holds one temporary document at a time. Allocates on first use.
#[derive(Clone, Debug, Default)]
pub struct ScratchBuffer {
    bytes: Vec<u8>,
}

impl ScratchBuffer {
    /// Builds a document, overwriting the previous one.
    pub fn make(&mut self, fill: impl FnOnce(&mut DocBuilder)) -> RawDoc<'_> {
        let mut bytes = std::mem::take(&mut self.bytes);
        bytes.clear();
        let mut builder = DocBuilder::in_buffer(bytes);
        fill(&mut builder);
        self.bytes = builder.finish_buffer();
        RawDoc::from_validated(&self.bytes)
    }

    pub fn try_make<E>(
        &mut self,
        fill: impl FnOnce(&mut DocBuilder) -> Result<(), E>,
    ) -> Result<RawDoc<'_>, E> {
        let mut filled = Ok(());
        let made = self.make(|builder| filled = fill(builder));
        filled.map(|()| made)
    }
}

#[cfg(test)]
mod tests {
    use super::ScratchBuffer;
    use crate::doc;

    #[test]
    fn each_document_overwrites_previous() {
        let mut scratch = ScratchBuffer::default();
        for n in [300, 2] {
            let made = scratch.make(|builder| _ = builder.append_i32("n", n));
            assert_eq!(made.to_document(), doc! { "n": n });
        }
        let failed = scratch.try_make(|builder| {
            builder.append_str("half", "done");
            Err("no")
        });
        assert_eq!(failed, Err("no"));
        assert!(scratch.make(|_| ()).is_empty());
    }
}
