// JavaScript prelude: MongoDB's global types and helpers, and the entry points that the server
// calls.
//
// Evaluates to a function that takes the native bindings and returns the server's interface object.
// Scripts cannot reach that object, but may replace the built-ins that it uses. This affects only
// the script itself, because the server validates every value that it receives.
(function (native) {
    "use strict";

    const KIND = Symbol("kind");
    const functions = [];
    const globals = globalThis;

    // Defines non-enumerable properties, so that `for (key in value)` lists only document fields.
    function hide(object, fields) {
        for (const name of Reflect.ownKeys(fields)) {
            const value = fields[name];
            Object.defineProperty(object, name, { value, writable: true, configurable: true });
        }
        return object;
    }

    function getters(object, fields) {
        for (const name of Object.keys(fields)) {
            Object.defineProperty(object, name, { get: fields[name], configurable: true });
        }
    }

    // Defines a class for a BSON type. `make` returns the parts that the server converts to BSON.
    // `new` is optional.
    function type(name, make, methods, properties) {
        const Type = {
            [name]: function (...input) {
                const value = new.target ? this : Object.create(Type.prototype);
                hide(value, { [KIND]: [name, ...make(...input)] });
                return value;
            },
        }[name];
        hide(Type.prototype, methods);
        hide(Type.prototype, { tojson() { return this.toString(); } });
        hide(Type.prototype, { toJSON() { return this.toString(); } });
        getters(Type.prototype, properties || {});
        hide(globals, { [name]: Type });
        return Type;
    }

    const held = (value) => value[KIND][1];
    const quoted = (text) => JSON.stringify(text);

    // ---- numbers

    function long(value) {
        if (value instanceof NumberLong) return held(value);
        if (typeof value === "bigint") return BigInt.asIntN(64, value);
        if (typeof value === "string") {
            if (!/^\s*[-+]?\d+\s*$/.test(value)) throw new Error("NumberLong: not a whole number");
            return BigInt.asIntN(64, BigInt(value.trim().replace(/^\+/, "")));
        }
        const number = Math.trunc(Number(value));
        if (Number.isNaN(number)) return 0n;
        if (number >= 2 ** 63) return 2n ** 63n - 1n;
        return number < -(2 ** 63) ? -(2n ** 63n) : BigInt(number);
    }

    const NumberLong = type("NumberLong", (value = 0) => [long(value)], {
        valueOf() { return Number(held(this)); },
        toNumber() { return Number(held(this)); },
        compare(other) {
            const [a, b] = [held(this), long(other)];
            return a < b ? -1 : a > b ? 1 : 0;
        },
        toString() {
            const value = held(this);
            const plain = value >= -(2n ** 31n) && value < 2n ** 31n;
            return plain ? `NumberLong(${value})` : `NumberLong("${value}")`;
        },
    }, {
        floatApprox() { return Number(held(this)); },
        top() { return Number(held(this) >> 32n); },
        bottom() { return Number(BigInt.asUintN(32, held(this))); },
    });

    type("NumberInt", (value = 0) => [Number(value) | 0], {
        valueOf() { return held(this); },
        toNumber() { return held(this); },
        toString() { return `NumberInt(${held(this)})`; },
    });

    const NumberDecimal = type("NumberDecimal", (value = "0") => [native.decimal(String(value))], {
        toString() { return `NumberDecimal("${held(this)}")`; },
    });

    // ---- ObjectId and binary data

    const ObjectId = type("ObjectId", (hex) => {
        if (hex === undefined) return [native.objectId()];
        const text = hex instanceof ObjectId ? held(hex) : String(hex);
        if (!/^[0-9a-fA-F]{24}$/.test(text)) throw new Error("invalid object id: length");
        return [text.toLowerCase()];
    }, {
        valueOf() { return this; },
        equals(other) { return other instanceof ObjectId && held(other) === held(this); },
        getTimestamp() { return new Date(parseInt(held(this).slice(0, 8), 16) * 1000); },
        toString() { return `ObjectId("${held(this)}")`; },
    }, {
        str() { return held(this); },
    });

    const hexOf = (base64) => native.hex(base64);

    const BinData = type("BinData", (subtype, base64) => [Number(subtype) & 255, native.base64(base64)], {
        base64() { return this[KIND][2]; },
        hex() { return hexOf(this[KIND][2]); },
        length() { return hexOf(this[KIND][2]).length / 2; },
        toString() {
            const hex = hexOf(this[KIND][2]);
            if (held(this) === 4 && hex.length === 32) {
                return `UUID("${hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")}")`;
            }
            return `BinData(${held(this)},"${this[KIND][2]}")`;
        },
    }, {
        type() { return held(this); },
    });

    function HexData(subtype, hex) {
        return new BinData(subtype, native.fromHex(String(hex)));
    }

    function UUID(text) {
        return HexData(4, text === undefined ? native.uuid() : String(text).replace(/-/g, ""));
    }

    // ---- other BSON types

    type("Timestamp", (t = 0, i = 0) => [Number(t) >>> 0, Number(i) >>> 0], {
        getTime() { return held(this); },
        getInc() { return this[KIND][2]; },
        toString() { return `Timestamp(${held(this)}, ${this[KIND][2]})`; },
    }, {
        t() { return held(this); },
        i() { return this[KIND][2]; },
    });

    type("DBPointer", (ns, id) => [String(ns), new ObjectId(id).str], {
        toString() { return `DBPointer(${quoted(held(this))}, ObjectId("${this[KIND][2]}"))`; },
    }, {
        ns() { return held(this); },
        id() { return new ObjectId(this[KIND][2]); },
    });

    const Code = type("Code", (code = "", scope) => [String(code), scope], {
        toString() { return `Code(${quoted(held(this))})`; },
    }, {
        code() { return held(this); },
        scope() { return this[KIND][2]; },
    });

    // A BSON regular expression that is not valid in JavaScript.
    const Pattern = type("RegExpOfOthers", (source, flags) => [source, flags], {
        toString() { return `/${held(this)}/${this[KIND][2]}`; },
    }, {
        source() { return held(this); },
        flags() { return this[KIND][2]; },
    });
    delete globals.RegExpOfOthers;

    const MinKey = new (type("MinKey", () => [], { toString() { return '{ "$minKey" : 1 }'; } }))();
    const MaxKey = new (type("MaxKey", () => [], { toString() { return '{ "$maxKey" : 1 }'; } }))();

    function DBRef(collection, id, database) {
        const reference = { $ref: String(collection), $id: id };
        if (database !== undefined) reference.$db = String(database);
        return reference;
    }

    function ISODate(text) {
        if (text === undefined) return new Date();
        const when = new Date(/^\d{8}$/.test(text) ? text.replace(/^(.{4})(..)/, "$1-$2-") : text);
        if (Number.isNaN(+when)) throw new Error(`invalid ISO date: ${text}`);
        return when;
    }

    // ---- formatting

    const DEPTH_MAX = 100;

    function tojson(value, indent = "", oneLine = false, depth = 0) {
        if (value === null || value === undefined) return String(value);
        switch (typeof value) {
            case "string": return quoted(value);
            case "number": case "boolean": case "bigint": return String(value);
            case "function": return value.toString();
            case "symbol": return value.toString();
        }
        if (value[KIND]) return value.toString();
        if (value instanceof Date) {
            return Number.isNaN(+value) ? "ISODate(NaN)" : `ISODate("${value.toISOString()}")`;
        }
        if (value instanceof RegExp || value instanceof Error) return value.toString();
        if (depth >= DEPTH_MAX) throw new Error("tojson: value is nested too deeply");
        const inner = indent + "\t";
        const show = (item) => tojson(item, inner, oneLine, depth + 1);
        const isArray = Array.isArray(value);
        const parts = isArray
            ? Array.from(value, show)
            : Object.keys(value).map((key) => `${quoted(key)} : ${show(value[key])}`);
        const [open, close] = isArray ? ["[", "]"] : ["{", "}"];
        if (parts.length === 0) return isArray ? "[ ]" : "{ }";
        return oneLine
            ? `${open} ${parts.join(", ")} ${close}`
            : `${open}\n${inner}${parts.join(",\n" + inner)}\n${indent}${close}`;
    }

    const tojsononeline = (value) => tojson(value, "", true);

    function print(...values) {
        native.print(values.map((value) => String(value)).join(" "));
    }

    // ---- globals

    hide(globals, {
        BinData, DBRef, HexData, ISODate, MaxKey, MinKey, UUID, print, tojson, tojsononeline,
        NumberLong, NumberDecimal, Code, ObjectId,
        hex_md5: (text) => native.md5(String(text)),
        isNumber: (value) => typeof value === "number",
        isObject: (value) => typeof value === "object" && value !== null,
        isString: (value) => typeof value === "string",
        printjson: (value) => print(tojson(value)),
        printjsononeline: (value) => print(tojsononeline(value)),
        sleep: (millis) => native.sleep(Number(millis)),
    });
    hide(Array, {
        contains: (list, value) => list.includes(value),
        sum: (list) => list.reduce((sum, value) => sum + Number(value), 0),
        avg: (list) => list.length === 0 ? null : Array.sum(list) / list.length,
        unique: (list) => [...new Set(list)],
        tojson: (list, indent, oneLine) => tojson(list, indent, oneLine),
    });
    hide(Object, {
        extend: (target, source) => Object.assign(target, source),
        keySet: (object) => Object.keys(object),
    });

    // ---- features that MongoDB's engine lacks

    for (const name of [
        "difference", "intersection", "isDisjointFrom", "isSubsetOf", "isSupersetOf", "symmetricDifference", "union",
    ]) delete Set.prototype[name];
    const iterator = Object.getPrototypeOf(Object.getPrototypeOf([].values()));
    for (const name of Object.getOwnPropertyNames(iterator)) delete iterator[name];
    for (const name of ["Atomics", "Iterator", "SharedArrayBuffer", "queueMicrotask"]) delete globals[name];

    // ---- server entry points

    // Indirect eval, so that a script sees only globals and not this file's scope.
    const evaluate = (0, eval);
    const attempt = (text) => {
        try {
            return evaluate(text);
        } catch (error) {
            if (error instanceof SyntaxError) return undefined;
            throw error;
        }
    };
    const IS_FUNCTION = /^(async\s+)?(function\b|\(?[\w$\s,=[\]{}."']*\)?\s*=>)/;
    // A string literal, which is captured, or a comment. `<!--` is a legacy form of `//`.
    const STRING_OR_COMMENT = /("[^"\\]*(?:\\[^][^"\\]*)*"|'[^'\\]*(?:\\[^][^'\\]*)*')|(?:\/\/|<!--).*|\/\*[^]*?\*\//g;
    // A semicolon that is followed only by white space, semicolons and comments, or the end of the source.
    const TERMINATOR = /;(?=(?:[\s;]|(?:\/\/|<!--).*(?!.)|\/\*(?:[^*]|\*(?!\/))*\*\/)*$)|$/g;

    // Returns whether the source starts with a function's header, ignoring comments and the contents of strings.
    // Regular expression and template literals are not recognised, which is harmless because IS_FUNCTION accepts neither.
    function startsWithFunction(source) {
        const code = source.replace(STRING_OR_COMMENT, (_, string) => string ? '""' : " ");
        return IS_FUNCTION.test(code.trimStart());
    }

    // Compiles a source that is a single function or expression. Returns undefined for any other source.
    function compileExpression(source) {
        const isFunction = startsWithFunction(source);

        // An apparent terminator can be inside a literal. The text before it then fails to parse.
        for (const terminator of source.matchAll(TERMINATOR)) {
            const expression = `(${source.slice(0, terminator.index)}\n)`;
            const value = isFunction ? attempt(expression) : undefined;
            if (typeof value === "function") return value;

            const wrapper = attempt(`(function() { return ${expression}; })`);
            if (wrapper) return wrapper;
        }
        return undefined;
    }

    // Compiles the source as a function, else as an expression, else as a function body.
    function compile(number, source) {
        functions[number] = compileExpression(source.trim()) ?? evaluate(`(function() { ${source}\n})`);
    }

    function test(number, document) {
        hide(globals, { obj: document });
        return !!functions[number].call(document);
    }

    // Returns the BSON type name and parts of a value, or undefined for a plain object.
    function parts(value) {
        if (value[KIND]) return value[KIND];
        if (value instanceof Date) return ["Date", +value];
        // JavaScript escapes slashes in `source`; BSON patterns do not need that.
        if (value instanceof RegExp) {
            return ["RegExp", value.source.replace(/\\\//g, "/"), value.flags];
        }
        if (typeof value === "function") return ["Code", value.toString()];
        if (value instanceof ArrayBuffer) return parts(new Uint8Array(value));
        if (value instanceof Uint8Array) {
            return ["BinData", 0, native.fromHex(Array.from(value, (byte) =>
                byte.toString(16).padStart(2, "0")).join(""))];
        }
        return undefined;
    }

    function regExp(source, flags) {
        try {
            return new RegExp(source, flags.replace(/[^ims]/g, ""));
        } catch {
            return new Pattern(source, flags);
        }
    }

    return {
        compile, test, functions, parts,
        keys: (value) => Object.keys(value),
        make: {
            NumberLong: (value) => new NumberLong(value),
            NumberDecimal: (text) => new NumberDecimal(text),
            ObjectId: (hex) => new ObjectId(hex),
            BinData: (subtype, base64) => new BinData(subtype, base64),
            Timestamp: (t, i) => new globals.Timestamp(t, i),
            DBPointer: (ns, hex) => new globals.DBPointer(ns, hex),
            Code: (code, scope) => new Code(code, scope),
            MinKey: () => MinKey,
            MaxKey: () => MaxKey,
            Date: (millis) => new Date(millis),
            RegExp: regExp,
        },
    };
})
