//! Tests of script evaluation: inputs, results, errors and termination.

mod shell;
mod termination;
mod untrusted_worker;
mod values;

use crate::JavaScript;
use quire_bson::{Bson, DocBuf, Document, doc};
use quire_errors::{Code, CommandError, Result};
use quire_query::scripts::{Check, Script, ScriptEngine, Scripts};
use std::sync::Arc;
use std::time::{Duration, Instant};

fn session() -> Arc<dyn Scripts> {
    JavaScript::unsandboxed().begin(Arc::new(|| Ok(())), Duration::MAX)
}

fn limited(limit: Duration) -> Check {
    let ends = Instant::now() + limit;
    Arc::new(move || match Instant::now() < ends {
        true => Ok(()),
        false => Err(CommandError::new(Code::MaxTimeMSExpired, "operation exceeded time limit")),
    })
}

fn is_truthy_for(source: &str, document: Document) -> Result<bool> {
    session().compile(source)?.is_truthy_for(DocBuf::from(&document).as_raw())
}

fn call(source: &str, arguments: &[Bson]) -> Result<Bson> {
    session().compile(source)?.call(arguments)
}

#[test]
fn condition_accepts_expression_body_or_function() {
    for (source, expected) in [
        ("this.a == 1", true),
        ("this.a == 2", false),
        ("  obj.a === 1;  ", true),
        ("return this.a == 1", true),
        ("var x = this.a; return x > 0;", true),
        ("if (this.a > 3) { return true } else { return false }", false),
        ("function() { return this.a == 1 }", true),
        ("function named() { return obj.a == 1 };", true),
        ("function() { return this.a == 1 } // said", true),
        ("() => obj.a == 1", true),
        ("x => false", false),
        ("this.b.some(x => x > 2)", true),
        ("this.a = 5, this.a == 5", true),
        ("'function' == 'function'", true),
        ("function() { return this.missing }", false),
        ("this.missing === undefined", true),
        ("1", true),
        ("0", false),
        ("''", false),
        ("'false'", true),
        ("NaN", false),
        ("null", false),
        ("new NumberLong(0)", true),
        ("var x = 1; x", false),
        ("sleep(1) || true", true),
        ("this.__proto__ === Object.prototype", true),
        ("Object.keys(this).join() == 'a,b'", true),
    ] {
        let held = is_truthy_for(source, doc! {"a": 1, "b": [1, 2, 3]});
        assert_eq!(held.as_ref().ok(), Some(&expected), "{source}: {held:?}");
    }
}

#[test]
fn comments_do_not_change_how_a_script_is_compiled() {
    let prefixes = ["", "// it's old;\r\n", "/** a\n * \"b */ /**/", "<!-- c\n", "/* x => */\t"];
    let suffixes = ["", " // a; b", "; // it's done", " /* ; // */ ; /** d **/ ;\n"];
    let scripts = session();

    for script in [
        "function(x) { return 2 * x }",
        "function/* name */twice(x) { return 2 * x; // doubled\n }",
        "x => 2 * x",
        "(x /* input */, unit = '//') => 2 * x",
        "2 * arguments[0]",
        "'ab;//c'.length",
        "/a[;//]/.source.length",
        "'//' == '' || [3].map(\nx => 2 * x)[0]",
        "function twice(x) { return 2 * x }; return twice(3)",
    ] {
        for prefix in prefixes {
            for suffix in suffixes {
                let source = format!("{prefix}{script}{suffix}");
                let compiled = scripts.clone().compile(&source).expect(&source);
                let result = compiled.call(&[Bson::Int32(3)]).expect(&source);
                assert_eq!(result, Bson::Double(6.0), "{source}");
            }
        }
    }
}

#[test]
fn errors_report_name_message_and_location() {
    for (source, message) in [
        ("nonesuch > 1", "ReferenceError: nonesuch is not defined :\n@:1:"),
        ("this.x.y", "TypeError: cannot read property 'y' of undefined :\n@:1:"),
        ("function f() { throw new Error('no') }", "Error: no :\nf@:1:"),
        ("function() { throw 'no' }", "uncaught exception: no"),
        (
            "function() { throw {toString() { throw 1 }} }",
            "uncaught exception: (value cannot be converted",
        ),
        ("this.a ==", "SyntaxError: "),
        ("function( {", "SyntaxError: "),
        ("db.c.find()", "ReferenceError: db is not defined"),
        ("new NumberLong('x')", "Error: NumberLong: not a whole number"),
        ("ObjectId('x')", "Error: invalid object id: length"),
    ] {
        let error = is_truthy_for(source, doc! {"a": 1}).expect_err(source);
        assert_eq!(error.code(), Code::JSInterpreterFailure, "{source}");
        assert!(error.message().starts_with(message), "{source}: {}", error.message());
    }
}

#[test]
fn host_globals_are_unavailable() {
    for name in [
        "Atomics",
        "Promise",
        "Proxy",
        "SharedArrayBuffer",
        "WeakRef",
        "db",
        "host",
        "load",
        "native",
        "os",
        "performance",
        "process",
        "queueMicrotask",
        "quit",
        "require",
        "std",
    ] {
        let source = format!("typeof {name} == 'undefined'");
        assert_eq!(is_truthy_for(&source, doc! {}).ok(), Some(true), "{name}");
    }
}

#[test]
fn async_code_never_runs_later() {
    for source in [
        "async function() { hit = 1 }",
        "function() { (async () => { await 1; hit = 1 })() }",
        "function() { import('x') }",
        "function() { (async function*() { yield 1 })().next() }",
    ] {
        let scripts = session();
        // The call may fail; what matters is that no deferred job runs afterwards.
        let _ = scripts.clone().compile(source).map(|script| script.call(&[]));
        let after = scripts.compile("1").unwrap().call(&[]);
        assert_eq!(after.unwrap(), Bson::Double(1.0), "{source}");
    }
}

#[test]
fn globals_are_shared_only_within_operation() {
    let one = session();
    let count = one.clone().compile("typeof n == 'undefined' ? (n = 1) : ++n").unwrap();
    let read = one.compile("n == 2").unwrap();
    let empty = DocBuf::new();
    assert!(count.is_truthy_for(empty.as_raw()).unwrap());
    assert!(count.is_truthy_for(empty.as_raw()).unwrap());
    assert!(read.is_truthy_for(empty.as_raw()).unwrap());
    assert!(is_truthy_for("typeof n == 'undefined'", doc! {}).unwrap());
}

#[test]
fn suspended_scripts_resume_in_new_operation() {
    let scripts = session();
    assert!(!scripts.are_used());
    let script: Arc<dyn Script> = scripts.clone().compile("this.a == 1").unwrap();
    assert!(scripts.are_used());
    scripts.suspend();
    let document = DocBuf::from(&doc! {"a": 1});
    assert!(
        script.is_truthy_for(document.as_raw()).is_err(),
        "a suspended script cannot be called"
    );
    scripts.resume(Arc::new(|| Ok(())));
    assert!(script.is_truthy_for(document.as_raw()).unwrap());
}
