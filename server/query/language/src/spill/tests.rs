use super::testing::MemoryStore;
use super::{DocumentSpill, SpillFile, SpillStore};
use crate::document::row::{Flow, PipelineRow};
use quire_bson::{DocBuf, Document, doc};
use quire_errors::Result;

fn documents() -> Vec<Document> {
    let text = |n: usize| "x".repeat(n * 3001 % 200_000);
    (0..100).map(|n| doc! {"n": n as i32, "text": text(n)}).collect()
}

#[test]
fn spilled_documents_round_trip() {
    let mut spill = DocumentSpill::new(&MemoryStore::default()).expect("a file");
    for document in documents() {
        spill.put(DocBuf::from(&document).as_raw()).expect("written");
    }
    let mut spilled = spill.finish().expect("written");
    let mut found = Vec::new();
    let mut keep = |row: PipelineRow<'_>| {
        found.push(row.doc.to_document());
        Ok(if found.len() % 7 == 0 { Flow::Full } else { Flow::More })
    };
    while spilled.produce(&mut keep).expect("read") == Flow::Full {
        spilled.on_idle();
    }
    assert_eq!(found, documents());
}

struct CorruptFile {
    file: Box<dyn SpillFile>,
    at: usize,
}

#[derive(Debug)]
struct CorruptStore(usize);

impl SpillStore for CorruptStore {
    fn create(&self) -> Result<Box<dyn SpillFile>> {
        Ok(Box::new(CorruptFile { file: MemoryStore::default().create()?, at: self.0 }))
    }
}

impl SpillFile for CorruptFile {
    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        let mut bytes = bytes.to_vec();
        if let Some(byte) = bytes.get_mut(self.at) {
            *byte ^= 0x80;
        }
        self.file.append(&bytes)
    }

    fn read(&self, at: u64, count: usize, out: &mut Vec<u8>) -> Result<()> {
        self.file.read(at, count, out)
    }
}

#[test]
fn any_corrupt_byte_is_detected() {
    let document = DocBuf::from(&doc! {"a": 1, "b": "text"});
    for at in 0..12 + document.as_bytes().len() {
        let mut spill = DocumentSpill::new(&CorruptStore(at)).expect("a file");
        spill.put(document.as_raw()).expect("written");
        let mut spilled = spill.finish().expect("written");
        let read = spilled.produce(&mut |_: PipelineRow<'_>| Ok(Flow::More));
        assert!(read.is_err(), "byte {at}");
    }
}
