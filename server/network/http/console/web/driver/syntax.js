// Converts between BSON values and mongosh's syntax. Text is parsed, never evaluated.
// Unlike in mongosh, 5.0 is a double and 5 is an integer, so that formatting preserves every type.
import { BSON, parseJavaScript } from "/libraries.mjs";
import { typeName } from "./values.js";

const quote = JSON.stringify;
const LINE_WIDTH = 72;

const FORMATS = {
  String: quote,
  Double: ({ value }) => (Object.is(value, -0) ? "-0.0" : String(value).replace(/^-?\d+$/, "$&.0")),
  Long: (it) => `Long("${it}")`,
  Decimal128: (it) => `Decimal128("${it}")`,
  ObjectId: (it) => `ObjectId("${it}")`,
  Date: (it) => `ISODate(${quote(it)})`,
  Timestamp: (it) => `Timestamp(${it.t}, ${it.i})`,
  Binary: (it) =>
    it instanceof BSON.UUID ? `UUID("${it}")` : `BinData(${it.sub_type}, "${it.toString("base64")}")`,
  BSONRegExp: (it) => `BSONRegExp(${quote(it.pattern)}, "${it.options}")`,
  BSONSymbol: (it) => `BSONSymbol(${quote(it.value)})`,
  Code: (it) => `Code(${quote(it.code)})`,
  DBRef: (it) => `DBPointer(${quote(it.collection)}, "${it.oid}")`,
  MinKey: () => "MinKey()",
  MaxKey: () => "MaxKey()",
};

/** Formats a value. After about `limit` characters, an ellipsis replaces the rest. */
export function format(root, { limit = Infinity, width = LINE_WIDTH } = {}) {
  const take = (text) => {
    const room = Math.max(limit, 20);
    limit -= text.length + 2;
    return text.length > room ? `${text.slice(0, room)}…` : text;
  };
  const visit = (value, indent) => {
    const isArray = Array.isArray(value);
    if (!isArray && !(value instanceof Map)) return take((FORMATS[typeName(value)] ?? String)(value));
    const parts = [];
    for (const [key, item] of value.entries()) {
      if (limit-- <= 0) {
        parts.push("…");
        break;
      }
      const name = isArray ? "" : `${take(/^[A-Za-z_$][\w$]*$/.test(key) ? key : quote(key))}: `;
      parts.push(name + visit(item, `${indent}  `));
    }
    const [open, close, space] = isArray ? ["[", "]", ""] : ["{", "}", parts.length ? " " : ""];
    const line = parts.join(", ");
    if (line.length <= width) return open + space + line + space + close;
    return `${open}\n${indent}  ${parts.join(`,\n${indent}  `)}\n${indent}${close}`;
  };
  return visit(root, "");
}

export const formatLine = (value, limit = 300) => format(value, { limit, width: Infinity });

function date(value) {
  if (value === undefined) return new Date();
  const isText = typeof value === "string";
  // As in mongosh, a time without an offset is in UTC.
  const parsed = new Date(isText ? value.replace(/[T ]([\d:.]+)$/, "T$1Z") : Number(String(value)));
  // JavaScript would turn 30 February into 2 March.
  const isDay = (day) => new Date(day).toJSON()?.startsWith(day);
  if (!parsed.toJSON() || (isText && !isDay(value.split(/[T ]/)[0]))) throw new SyntaxError(`Invalid date: ${value}`);
  return parsed;
}

function decimal(value) {
  if (typeName(value) === "Double") throw new SyntaxError('Write a decimal as a string, such as Decimal128("0.1")');
  return new BSON.Decimal128(String(value));
}

const int32 = (it) => BSON.Int32.fromString(String(it));
const long = (it) => BSON.Long.fromString(String(it));

const CONSTRUCTORS = {
  __proto__: null,
  Int32: int32,
  NumberInt: int32,
  Long: long,
  NumberLong: long,
  Decimal128: decimal,
  NumberDecimal: decimal,
  Double: (it) => (typeof it === "string" ? BSON.Double.fromString(it) : new BSON.Double(Number(it))),
  Date: date,
  ISODate: date,
  ObjectId: (hex) => new BSON.ObjectId(hex),
  UUID: (hex) => new BSON.UUID(hex),
  BinData: (subtype, base64) => BSON.Binary.createFromBase64(base64, Number(subtype)),
  Timestamp: (t, i) => new BSON.Timestamp({ t: Number(t.get?.("t") ?? t), i: Number(i ?? t.get("i")) }),
  BSONRegExp: (pattern, options) => new BSON.BSONRegExp(pattern, options),
  BSONSymbol: (text) => new BSON.BSONSymbol(text),
  Code: (text) => new BSON.Code(text),
  MinKey: () => new BSON.MinKey(),
  MaxKey: () => new BSON.MaxKey(),
};

export function parse(text) {
  const source = `(${text}\n)`;
  const unsupported = (node) => {
    throw new SyntaxError(`Expected a value, but found: ${source.slice(node.start, node.end).slice(0, 60)}`);
  };
  const visit = (node) => {
    const construct = CONSTRUCTORS[node.callee?.name];
    if (node.arguments?.length > construct?.length) throw new SyntaxError(`Too many arguments for ${node.callee.name}`);
    if (construct) return construct(...node.arguments.map(visit));
    if (node.type === "ArrayExpression") return node.elements.map((it) => visit(it ?? unsupported(node)));
    if (node.type === "ObjectExpression") {
      const name = (it) => (it.key && !it.computed ? String(it.key.name ?? it.key.value) : unsupported(it));
      const fields = new Map(node.properties.map((it) => [name(it), visit(it.value)]));
      if (fields.size < node.properties.length) throw new SyntaxError("A document has a field twice");
      return fields;
    }
    if (node.regex) return new BSON.BSONRegExp(node.regex.pattern, node.regex.flags);
    if (["string", "boolean"].includes(typeof node.value) || node.raw === "null") return node.value;
    const number = source.slice(node.start, node.end);
    if (/^-?\d+$/.test(number)) return (number | 0) === Number(number) ? new BSON.Int32(number) : long(number);
    return number === "NaN" || !Number.isNaN(Number(number)) ? new BSON.Double(Number(number)) : unsupported(node);
  };
  const { body } = parseJavaScript(source, { ecmaVersion: 2022 });
  return body.length === 1 ? visit(body[0].expression) : unsupported(body[1]);
}
