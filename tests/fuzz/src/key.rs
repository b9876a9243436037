//! Fuzz target for index keys. Byte order matches value order, ascending and descending.

use crate::inputs::{Choices, value};
use quire_bson::{DocBuf, RawDoc, RawValue, compare};
use quire_keys::{Bracket, Order, encode_with, skip_value};

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    let values: Vec<DocBuf> = (0..4).map(|_| DocBuf::of_value(&value(&mut choices, 3))).collect();
    for order in [Order::Ascending, Order::Descending] {
        let keys: Vec<Vec<u8>> =
            values.iter().map(|value| key(only(value.as_raw()), order)).collect();
        for (a, key_a) in values.iter().zip(&keys) {
            for (b, key_b) in values.iter().zip(&keys) {
                let (a, b) = (only(a.as_raw()), only(b.as_raw()));
                let wanted = match order {
                    Order::Ascending => compare(a, b),
                    Order::Descending => compare(b, a),
                };
                assert_eq!(key_a.cmp(key_b), wanted, "{order:?}: {a:?} {b:?}");
                assert!(
                    wanted.is_eq() || !key_b.starts_with(key_a),
                    "the key of {a:?} is a prefix of the key of {b:?}"
                );
            }
        }
    }
}

fn key(value: RawValue<'_>, order: Order) -> Vec<u8> {
    let mut key = Vec::new();
    encode_with(&mut key, value, order);
    assert_eq!(skip_value(&key), Some(key.len()), "an encoded key is self-delimiting");
    let Bracket { first, last } = Bracket::of(value, order);
    assert!(key.first().is_some_and(|class| (first..=last).contains(class)), "{value:?}");
    key
}

fn only(wrapped: RawDoc<'_>) -> RawValue<'_> {
    wrapped.nth(0).expect("a value").value()
}
