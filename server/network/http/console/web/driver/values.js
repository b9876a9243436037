// BSON values with their exact types. A document is a Map, because an object would reorder numeric keys.
import { BSON } from "/libraries.mjs";

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });
const [DOUBLE, STRING, DOCUMENT, ARRAY, INT32] = [1, 2, 3, 4, 16];

/** Decodes a document. It and its subdocuments keep their encoding in the property `bytes`. */
export function decode(bytes) {
  const decodeName = (start, length) => utf8.decode(bytes.subarray(start, start + length));
  const entries = elements(bytes, (value, start, length) => [decodeName(start, length), value]);
  return Object.assign(new Map(entries), { bytes });
}

function elements(bytes, convert) {
  return Array.from(BSON.onDemand.parseToElements(bytes), ([type, nameStart, nameLength, start, length]) =>
    convert(decodeValue(type, bytes.subarray(start, start + length)), nameStart, nameLength),
  );
}

function decodeValue(type, bytes) {
  if (type === DOCUMENT) return decode(bytes);
  if (type === ARRAY) return elements(bytes, (value) => value);
  if (type === STRING) return utf8.decode(bytes.subarray(4, -1));
  if (type === INT32) return new BSON.Int32(BSON.NumberUtils.getInt32LE(bytes, 0));
  if (type === DOUBLE) return new BSON.Double(BSON.NumberUtils.getFloat64LE(bytes, 0));
  const wrapped = new Uint8Array(bytes.length + 7);
  new DataView(wrapped.buffer).setInt32(0, wrapped.length, true);
  wrapped[4] = type;
  wrapped.set(bytes, 6);
  try {
    return BSON.deserialize(wrapped, { promoteValues: false, bsonRegExp: true })[""];
  } catch {
    // The library rejects some values that the server stores, such as unknown regular expression options.
    return undefined;
  }
}

/** Converts a reply to ordinary objects and numbers. The fields named in `exact` are not converted. */
export function plain(value, exact = []) {
  if (Array.isArray(value)) return value.map((item) => plain(item, exact));
  if (value instanceof Map) {
    return Object.fromEntries([...value].map(([key, it]) => [key, exact.includes(key) ? it : plain(it, exact)]));
  }
  return ["Int32", "Long", "Double"].includes(value?._bsontype) ? Number(value.toString()) : value;
}

export function typeName(value) {
  if (value === null || value === undefined) return String(value);
  if (value instanceof Map) return "Document";
  return value._bsontype ?? value.constructor.name;
}

/** Lists the paths that exist in both values, but with different types. */
export function typeChanges(before, after, path = []) {
  const [from, to] = [before, after].map((it) => (typeName(it) === "Binary" ? `BinData(${it.sub_type})` : typeName(it)));
  if (from !== to) return [`${path.join(".")}: ${from} → ${to}`];
  if (from !== "Document" && from !== "Array") return [];
  const others = new Map(after.entries());
  const shared = [...before.entries()].filter(([key]) => others.has(key));
  return shared.flatMap(([key, value]) => typeChanges(value, others.get(key), [...path, key]));
}

export const equalBytes = (a, b) => a.length === b.length && a.every((byte, at) => byte === b[at]);
