//! Fuzzes server-side JavaScript: every script must fail with a script error or return valid BSON,
//! and no worker reply may panic the server.
//!
//! The engine runs unsandboxed here, so the scripts target value conversion, not the engine's
//! memory safety. `tests/compatibility/drivers/python/test_scripts.py` fuzzes the engine in real worker
//! processes.

use crate::inputs::{Choices, stored};
use quire_bson::validate::{DocumentLimits, validate};
use quire_bson::{Bson, DocBuf};
use quire_errors::Code;
use quire_javascript::{JavaScript, decode_value};
use quire_query::scripts::ScriptEngine;
use std::sync::Arc;
use std::time::Duration;

const ATOMS: &[&str] = &[
    "x",
    "x._id",
    "null",
    "undefined",
    "true",
    "-0",
    "NaN",
    "300",
    "2 ** 53",
    "1n << 70n",
    "''",
    "'a\\0b'",
    "'\\ud800'",
    "'65a1b2c3d4e5f60718293a4b'",
    "'AQID'",
    "/a/gy",
    "Symbol()",
    "MinKey",
    "new Uint8Array(3)",
    "new Map()",
    "Object",
    "UUID()",
    "[, 1]",
];

/// JavaScript templates in which each `@` is replaced by a generated expression. `KIND` is the
/// symbol under which BSON wrapper objects store their contents.
const FORMS: &[&str] = &[
    "[@, @]",
    "({ [@]: @ })",
    "({ get a() { return @ } })",
    "({ get a() { throw @ } })",
    "({ __proto__: @ })",
    "(a => (a.push(a, @), a))([])",
    "new Date(@)",
    "new RegExp(@)",
    "NumberLong(@)",
    "NumberDecimal(@)",
    "ObjectId(@)",
    "BinData(@, @)",
    "Timestamp(@, @)",
    "DBPointer(@, @)",
    "Code(@, @)",
    "tojson(@)",
    "print(@)",
    "(Object.keys = () => @, @)",
    "(Array.prototype[0] = @, @)",
    "({ [KIND]: @ })",
    "({ [KIND]: ['BinData', @, @] })",
    "({ [KIND]: ['RegExp', @, @] })",
    "({ [KIND]: ['Code', @, @] })",
    "({ [KIND]: ['DBPointer', @, @] })",
    "({ [KIND]: ['NumberLong', @] })",
];

fn expression(choices: &mut Choices<'_>, depth: usize) -> String {
    if depth == 0 || choices.below(4) == 0 {
        return choices.pick(ATOMS).to_owned();
    }
    let fill = |c: char, choices: &mut Choices<'_>| match c {
        '@' => expression(choices, depth - 1),
        _ => c.to_string(),
    };
    choices.pick(FORMS).chars().map(|c| fill(c, choices)).collect()
}

pub(crate) fn check(input: &[u8]) {
    let _ = decode_value(input);

    let mut choices = Choices::new(input);
    let result = expression(&mut choices, 3);
    let source =
        format!("x => {{ const [KIND] = Object.getOwnPropertySymbols(MinKey); return {result} }}");
    let argument = Bson::Document(stored(&mut choices, 1));
    let scripts = JavaScript::unsandboxed().begin(Arc::new(|| Ok(())), Duration::MAX);
    match scripts.compile(&source).and_then(|script| script.call(&[argument])) {
        Ok(value) => {
            let encoded = DocBuf::of_value(&value);
            assert!(validate(encoded.as_bytes(), DocumentLimits::default()).is_ok(), "{source}");
        }
        Err(error) => {
            // Here "crashed" means that the worker's Rust code panicked or sent invalid BSON.
            let is_internal =
                error.code() == Code::InternalError || error.message().contains("crashed");
            assert!(!is_internal, "{source}: {error}");
        }
    }
}
