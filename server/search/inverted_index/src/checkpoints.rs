//! Adds checkpoints to tantivy's loops, which have no cancellation of their own.
//!
//! tantivy calls back for each token that it indexes, for each buffer that it writes, and for each term
//! whose postings it reads in a merge.

use parking_lot::Mutex;
use quire_errors::{CommandError, Result};
use quire_query::interruption::checkpoint;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use tantivy::directory::error::{DeleteError, OpenReadError, OpenWriteError};
use tantivy::directory::{
    AntiCallToken, FileHandle, OwnedBytes, RamDirectory, TerminatingWrite, WatchCallback,
    WatchHandle, WritePtr,
};
use tantivy::tokenizer::{Token, TokenStream, Tokenizer};
use tantivy::{Directory, HasLen};

/// A tokenizer that ignores its text, and yields terms that are already analysed.
#[derive(Clone, Default)]
pub(crate) struct TermFeed(Arc<Mutex<FeedState>>);

#[derive(Default)]
struct FeedState {
    terms: Vec<(String, u32)>,
    interruption: Option<CommandError>,
}

impl TermFeed {
    /// Supplies terms and their positions to the document that `add_document` indexes.
    pub(crate) fn supply(
        &self,
        terms: Vec<(String, u32)>,
        add_document: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        self.0.lock().terms = terms;
        add_document()?;
        self.0.lock().interruption.take().map_or(Ok(()), Err)
    }
}

impl Tokenizer for TermFeed {
    type TokenStream<'a> = TermStream<'a>;

    fn token_stream<'a>(&'a mut self, _: &'a str) -> TermStream<'a> {
        let terms = std::mem::take(&mut self.0.lock().terms).into_iter();
        TermStream { feed: self, terms, token: Token::default() }
    }
}

pub(crate) struct TermStream<'a> {
    feed: &'a TermFeed,
    terms: std::vec::IntoIter<(String, u32)>,
    token: Token,
}

impl TokenStream for TermStream<'_> {
    fn advance(&mut self) -> bool {
        if let Err(error) = checkpoint() {
            self.feed.0.lock().interruption = Some(error);
            return false;
        }

        let Some((text, position)) = self.terms.next() else { return false };
        self.token.text = text;
        self.token.position = position as usize;
        true
    }

    fn token(&self) -> &Token {
        &self.token
    }

    fn token_mut(&mut self) -> &mut Token {
        &mut self.token
    }
}

/// A directory in memory whose writes fail once the computation is interrupted.
#[derive(Clone, Debug, Default)]
pub(crate) struct InterruptibleDirectory(RamDirectory);

impl Directory for InterruptibleDirectory {
    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        Ok(BufWriter::new(Box::new(InterruptibleFile(self.0.open_write(path)?))))
    }

    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        self.0.get_file_handle(path)
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        self.0.exists(path)
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        self.0.atomic_read(path)
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        self.0.delete(path)
    }

    fn atomic_write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.0.atomic_write(path, content)
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.0.sync_directory()
    }

    fn watch(&self, callback: WatchCallback) -> tantivy::Result<WatchHandle> {
        self.0.watch(callback)
    }
}

struct InterruptibleFile(WritePtr);

impl Write for InterruptibleFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        checkpoint().map_err(io::Error::other)?;
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl TerminatingWrite for InterruptibleFile {
    fn terminate_ref(&mut self, token: AntiCallToken) -> io::Result<()> {
        self.0.terminate_ref(token)
    }
}

/// The content of a file, whose reads fail once the computation is interrupted.
#[derive(Debug)]
pub(crate) struct InterruptibleBytes(pub(crate) OwnedBytes);

impl HasLen for InterruptibleBytes {
    fn len(&self) -> usize {
        self.0.len()
    }
}

impl FileHandle for InterruptibleBytes {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        checkpoint().map_err(io::Error::other)?;
        Ok(self.0.slice(range))
    }
}

/// Converts an error of tantivy, which may be the result of an interrupted read or write.
pub(crate) fn write_error(error: impl std::fmt::Display) -> CommandError {
    checkpoint().err().unwrap_or_else(|| crate::damaged(error))
}

#[cfg(test)]
mod tests {
    use crate::{IndexSegment, IndexedDocument, LiveSegment, SegmentBuilder, merge};
    use quire_errors::{Code, CommandError, Result};
    use quire_query::interruption::{Supervisor, advance_epoch, supervised};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicI32, Ordering};

    /// Interrupts after a number of checkpoints.
    struct Countdown(AtomicI32);

    impl Supervisor for Countdown {
        fn on_start(&self) -> Result<()> {
            self.on_tick()
        }

        fn on_tick(&self) -> Result<()> {
            advance_epoch();
            match self.0.fetch_sub(1, Ordering::Relaxed) {
                1.. => Ok(()),
                _ => Err(CommandError::new(Code::Interrupted, "interrupted")),
            }
        }

        fn on_end(&self) {}
    }

    fn is_interrupted<T>(checkpoints: i32, work: impl FnOnce() -> Result<T>) -> bool {
        let outcome = supervised(&mut Some(Arc::new(Countdown(checkpoints.into()))), work);
        outcome.inspect_err(|error| assert_eq!(error.code(), Code::Interrupted)).is_err()
    }

    fn one_large_document() -> Result<SegmentBuilder> {
        let term = |number: u32| format!("{:x}", u64::from(number).wrapping_pow(9));
        let terms = (0..3000).map(|position| (term(position), position)).collect();
        let mut builder = SegmentBuilder::new()?;
        builder.add(b"key", 0, vec![IndexedDocument { terms, vectors: Vec::new() }])?;
        Ok(builder)
    }

    #[test]
    fn adding_one_document_is_interruptible() {
        assert!(is_interrupted(2000, one_large_document));
    }

    #[test]
    fn finishing_is_interruptible_at_every_write() {
        let interrupted = (0..).take_while(|checkpoints| {
            let builder = one_large_document().unwrap();
            is_interrupted(*checkpoints, || builder.finish())
        });
        assert!(interrupted.count() > 8);
    }

    #[test]
    fn merging_is_interruptible_at_every_term_even_of_deleted_documents() {
        let mut builder = one_large_document().unwrap();
        builder.add(b"other", 0, vec![IndexedDocument::default()]).unwrap();
        let segment = IndexSegment::in_memory(builder.finish().unwrap()).unwrap();
        let mut part = LiveSegment::all_of(Arc::new(segment));
        part.set_row(0, false);

        assert!(is_interrupted(2000, || merge(&[part], false)));
    }

    #[test]
    fn merging_reports_an_interruption_at_any_point() {
        let terms = (0..100).map(|position| (format!("term{position}"), position)).collect();
        let mut builder = SegmentBuilder::new().unwrap();
        builder.add(b"key", 0, vec![IndexedDocument { terms, vectors: Vec::new() }]).unwrap();
        let bytes = builder.finish().unwrap();

        let parts = [LiveSegment::all_of(Arc::new(IndexSegment::in_memory(bytes).unwrap()))];
        let interrupted =
            (0..).take_while(|checkpoints| is_interrupted(*checkpoints, || merge(&parts, false)));
        assert!(interrupted.count() > 100);
    }
}
