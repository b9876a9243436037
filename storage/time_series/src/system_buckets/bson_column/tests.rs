use super::super::unpack::UnpackBudget;
use super::decompress;
use quire_bson::{Bson, DateTime, Document, ObjectId, bson, doc};

/// The Simple-8b marker for a missing 20-bit value.
const MISSING: u64 = 0xF_FFFF;

fn word(numbers: [u64; 3]) -> Vec<u8> {
    let [first, second, third] = numbers;
    (12 | first << 4 | second << 24 | third << 44).to_le_bytes().to_vec()
}

fn value(value: impl Into<Bson>) -> Vec<u8> {
    let holder = quire_bson::DocBuf::of_value(&value.into());
    let bytes = holder.as_bytes();
    bytes[4..bytes.len() - 1].to_vec()
}

#[track_caller]
fn read(parts: &[Vec<u8>]) -> Document {
    let column = [parts.concat(), vec![0]].concat();
    decompress(&column, &mut UnpackBudget::new(|| Ok(()))).unwrap().as_raw().to_document()
}

/// Deltas are zigzag-encoded: 2 means +1, 1 means -1.
#[test]
fn decodes_deltas() {
    let steps = |control: u8, numbers| [vec![control], word(numbers)].concat();
    let at = |millis: i64| DateTime::from_millis(1_766_000_000_000 + millis);
    // Dates and ObjectIds use delta-of-delta encoding.
    let dates = read(&[value(at(0)), steps(0x80, [2000, 0, 1])]);
    assert_eq!(dates, doc! {"0": at(0), "1": at(1000), "2": at(2000), "3": at(2999)});
    let id = |last| ObjectId::from_bytes([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, last]);
    let ids = read(&[value(id(12)), steps(0x80, [2, 0, 0])]);
    assert_eq!(ids, doc! {"0": id(12), "1": id(13), "2": id(14), "3": id(15)});
    let numbers = read(&[value(5), steps(0x80, [4, MISSING, 1])]);
    assert_eq!(numbers, doc! {"0": 5, "1": 7, "3": 6});
    let doubles = read(&[value(21.5), steps(0xA0, [2, 3, 0]), steps(0xB0, [2, 0, 0])]);
    let expected =
        doc! {"0": 21.5, "1": 21.6, "2": 21.4, "3": 21.4, "4": 21.41, "5": 21.41, "6": 21.41};
    assert_eq!(doubles, expected);
    let texts = read(&[value("ab"), steps(0x80, [2, 0, 1]), value("long enough to stand alone")]);
    let expected =
        doc! {"0": "ab", "1": "ac", "2": "ac", "3": "ab", "4": "long enough to stand alone"};
    assert_eq!(texts, expected);
}

#[test]
fn decodes_run_length_and_extended_selectors() {
    let repeated = [vec![0x80], 15_u64.to_le_bytes().to_vec()].concat();
    let all = read(&[value(true), repeated.clone()]);
    assert_eq!(all.len(), 121);
    assert!(all.values().all(|value| *value == Bson::Boolean(true)));
    // A Simple-8b word that holds seven values, each with a 4-bit count of trailing zeros. The
    // first is 3 with four trailing zeros, which is 48, the zigzag encoding of +24.
    let shifted = (7_u64 | 3 << 4 | 0x34 << 8).to_le_bytes().to_vec();
    let all = read(&[value(0_i64), vec![0x80], shifted]);
    assert_eq!((all.len(), all.get("1")), (8, Some(&Bson::Int64(24))));
    // A small input must not expand to too many measurements.
    let endless = [value(true), repeated.repeat(600), vec![0]].concat();
    assert!(decompress(&endless, &mut UnpackBudget::new(|| Ok(()))).is_err());
    // Columns of empty values also count against the unpacking memory limit.
    let mut budget = UnpackBudget::new(|| Ok(()));
    let nothing = [value(Bson::Null), repeated.repeat(500), vec![0]].concat();
    assert!((0..1000).any(|_| decompress(&nothing, &mut budget).is_err()));
}

#[test]
fn decodes_interleaved_documents() {
    let fields = value(bson!({"a": 1, "b": {"c": "x"}, "d": [1]}));
    let steps = |numbers| [vec![0x80], word(numbers)].concat();
    let objects = [
        // Skip the type byte and the empty field name.
        [vec![0xF0], fields[2..].to_vec()].concat(),
        steps([0, 2, MISSING]),
        steps([0, MISSING, MISSING]),
        steps([0, 0, MISSING]),
        vec![0],
        value(7),
    ];
    let expected = doc! {
        "0": {"a": 1, "b": {"c": "x"}, "d": [1]}, "1": {"a": 2, "d": [1]}, "3": 7,
    };
    assert_eq!(read(&objects), expected);
}

#[test]
fn malformed_column_is_rejected() {
    let whole = [value("ab"), vec![0x81], word([2, 0, 1]), word([0; 3]), vec![0]].concat();
    assert!(decompress(&whole, &mut UnpackBudget::new(|| Ok(()))).is_ok());
    for end in 0..whole.len() {
        assert!(
            decompress(&whole[..end], &mut UnpackBudget::new(|| Ok(()))).is_err(),
            "truncated at {end}"
        );
    }
    for offset in 0..whole.len() {
        for change in [1, 0x80, 0xFF] {
            let mut damaged = whole.clone();
            damaged[offset] ^= change;
            // Decoding a corrupted column may succeed or fail, but must not panic.
            let _ = decompress(&damaged, &mut UnpackBudget::new(|| Ok(())));
        }
    }
}
