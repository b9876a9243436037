use super::super::unpacking::Allowance;
use super::expanded;
use quire_bson::{Bson, DateTime, Document, ObjectId, bson, doc};

/// Stands for a value that is missing among numbers of 20 bits.
const MISSING: u64 = 0xF_FFFF;

/// A word with three numbers of 20 bits.
fn word(numbers: [u64; 3]) -> Vec<u8> {
    let [first, second, third] = numbers;
    (12 | first << 4 | second << 24 | third << 44).to_le_bytes().to_vec()
}

/// A value as it stands in a column.
fn value(value: impl Into<Bson>) -> Vec<u8> {
    let holder = quire_bson::DocBuf::of_value(&value.into());
    let bytes = holder.as_bytes();
    bytes[4..bytes.len() - 1].to_vec()
}

#[track_caller]
fn read(parts: &[Vec<u8>]) -> Document {
    let column = [parts.concat(), vec![0]].concat();
    expanded(&column, &mut Allowance::default()).unwrap().as_raw().to_document()
}

/// Steps have their sign in the lowest bit: 2 is one more, 1 is one less.
#[test]
fn values_are_told_by_what_they_are_more_than_those_before() {
    let steps = |control: u8, numbers| [vec![control], word(numbers)].concat();
    let at = |millis: i64| DateTime::from_millis(1_766_000_000_000 + millis);
    // Of dates and ids it is told by how much the step is another one.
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
fn what_comes_again_and_again_is_told_once() {
    let repeated = [vec![0x80], 15_u64.to_le_bytes().to_vec()].concat();
    let all = read(&[value(true), repeated.clone()]);
    assert_eq!(all.len(), 121);
    assert!(all.values().all(|value| *value == Bson::Boolean(true)));
    // Seven numbers, each with four bits that count its zeros: 3 with four of them is 48, that is 24 more.
    let shifted = (7_u64 | 3 << 4 | 0x34 << 8).to_le_bytes().to_vec();
    let all = read(&[value(0_i64), vec![0x80], shifted]);
    assert_eq!((all.len(), all.get("1")), (8, Some(&Bson::Int64(24))));
    // Few bytes do not make many measurements.
    let endless = [value(true), repeated.repeat(600), vec![0]].concat();
    assert!(expanded(&endless, &mut Allowance::default()).is_err());
    // Nor do many columns of values that take nothing themselves.
    let mut allowance = Allowance::default();
    let nothing = [value(Bson::Null), repeated.repeat(500), vec![0]].concat();
    assert!((0..1000).any(|_| expanded(&nothing, &mut allowance).is_err()));
}

#[test]
fn documents_that_are_alike_are_told_field_by_field() {
    let fields = value(bson!({"a": 1, "b": {"c": "x"}, "d": [1]}));
    let steps = |numbers| [vec![0x80], word(numbers)].concat();
    let objects = [
        // Behind the type and the empty name.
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
fn bytes_that_are_no_column_are_refused() {
    let whole = [value("ab"), vec![0x81], word([2, 0, 1]), word([0; 3]), vec![0]].concat();
    assert!(expanded(&whole, &mut Allowance::default()).is_ok());
    for end in 0..whole.len() {
        assert!(expanded(&whole[..end], &mut Allowance::default()).is_err(), "cut at {end}");
    }
    for place in 0..whole.len() {
        for change in [1, 0x80, 0xFF] {
            let mut damaged = whole.clone();
            damaged[place] ^= change;
            // Whatever comes of it, it is not a panic.
            let _ = expanded(&damaged, &mut Allowance::default());
        }
    }
}
