//! Tests that every script terminates, by interruption or at its memory or stack limit.

use super::{limited, session};
use crate::JavaScript;
use quire_bson::{DocBuf, doc};
use quire_errors::{Code, CommandError};
use quire_query::scripts::ScriptEngine;
use std::sync::Arc;
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_millis(100);

const STOP_DEADLINE: Duration = Duration::from_secs(5);

fn outcome(source: &str) -> (Result<bool, CommandError>, Duration) {
    let started = Instant::now();
    let document = DocBuf::from(&doc! {"a": 1});
    let compiled = JavaScript::unsandboxed().begin(limited(LIMIT), Duration::MAX).compile(source);
    let held = compiled.and_then(|script| script.is_truthy_for(document.as_raw()));
    (held, started.elapsed())
}

#[test]
fn endless_script_is_interrupted() {
    for source in [
        "sleep(1000000)",
        "while (true) {}",
        "for (;;) { try { while (true) {} } catch (e) {} }",
        "while (true) { try { sleep(100000) } catch (e) {} }",
        "function() { try { while (true) {} } finally { while (true) {} } }",
        "function() { var end = new Date().getTime() + 1e6; while (new Date().getTime() < end); }",
        "/^(a+)+$/.test('a'.repeat(64) + 'b')",
        "/(x+x+)+y/.exec('x'.repeat(64))",
        "'a'.repeat(64).replace(/^(a|aa)+$b/, '')",
        "function() { function* f() { while (true) yield 1 } for (var x of f()); }",
        "function() { function* f() { while (true) yield 1 } new Set(f()) }",
        "function() { var x = { valueOf() { while (true); } }; return x > 1 }",
        "[3, 2, 1].sort(function() { while (true); })",
        "'a'.replace(/a/, function() { while (true); })",
        "JSON.stringify({ toJSON() { while (true); } })",
        "Array.prototype.indexOf.call({ length: 2 ** 53 - 1 }, 1)",
        "Array.prototype.includes.call({ length: 2 ** 53 - 1 }, 1)",
        "Array.prototype.lastIndexOf.call({ length: 2 ** 53 - 1 }, 1)",
        "Array.prototype.findLast.call({ length: 2 ** 53 - 1 }, () => false)",
        "Array.prototype.forEach.call({ length: 2 ** 53 - 1 }, () => false)",
        "Array.prototype.reduce.call({ length: 2 ** 53 - 1 }, () => false)",
        "Array.prototype.every.call({ length: 2 ** 53 - 1 }, () => false)",
    ] {
        let (held, took) = outcome(source);
        let code = held.as_ref().map_err(CommandError::code);
        assert_eq!(code, Err(Code::MaxTimeMSExpired), "{source}: {held:?}");
        assert!(took < STOP_DEADLINE, "{source} took {took:?}");
    }
}

#[test]
fn call_timeout_interrupts_script() {
    let scripts = JavaScript::unsandboxed().begin(Arc::new(|| Ok(())), LIMIT);
    let outcome = scripts.compile("while (true) {}").and_then(|script| script.call(&[]));
    assert_eq!(outcome.unwrap_err().code(), Code::Interrupted);
}

#[test]
fn memory_and_stack_exhaustion_fail_only_script() {
    for source in [
        "function() { var a = []; while (true) a.push('x'.repeat(1000)) }",
        "function() { var a = 'x'; while (true) a += a }",
        "function() { var a = []; while (true) { a = [a, a] } }",
        "'x'.repeat(1 << 29)",
        "new Uint8Array(1 << 30)",
        "new Array(1 << 24).fill(0)",
        "function f() { return f() }",
        "function f() { return [1].map(f) }",
        "function f() { return String({ toString: f }) }",
        "JSON.parse('['.repeat(1000000))",
        "function() { var a = []; for (var i = 0; i < 1e6; i++) a = [a]; return JSON.stringify(a) }",
        "function() { var a = {}; for (var i = 0; i < 1e6; i++) a = {a}; return tojson(a) }",
        "eval('('.repeat(1000000))",
        "new RegExp('('.repeat(1000000))",
        "function() { while (true) { try { var a = []; while (true) a.push(a, {}) } catch (e) {} } }",
    ] {
        let (held, took) = outcome(source);
        let code = held.as_ref().map_err(CommandError::code);
        let expected = [Code::JSInterpreterFailure, Code::MaxTimeMSExpired];
        assert!(code.is_err_and(|code| expected.contains(&code)), "{source}: {held:?}");
        assert!(took < STOP_DEADLINE, "{source} took {took:?}");
    }
    let script = session().compile("this.a == 1").unwrap();
    assert!(script.is_truthy_for(DocBuf::from(&doc! {"a": 1}).as_raw()).unwrap());
}
