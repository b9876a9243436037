// Value matching rules of the unified test format.
'use strict';

const { isDeepStrictEqual } = require('node:util');
const { BSON } = require('mongodb');
const { typeNamesOf } = require('./types.js');

/** Thrown when an actual value differs from the expected one. */
class Mismatch extends Error {
  get name() {
    return 'Mismatch';
  }
}

function shown(value) {
  if (value === undefined) return 'nothing';
  let text;
  try {
    text = BSON.EJSON.stringify(value, { relaxed: true });
  } catch {
    text = String(value);
  }
  return text.length > 300 ? `${text.slice(0, 300)}…` : text;
}

function throwMismatch(path, expected, actual) {
  const location = path.length === 0 ? '' : `${path.join('.')}: `;
  throw new Mismatch(`${location}expected ${shown(expected)}, found ${shown(actual)}`);
}

const isDocument = value =>
  value !== null &&
  typeof value === 'object' &&
  !Array.isArray(value) &&
  !(value instanceof Date) &&
  !(value instanceof RegExp) &&
  !ArrayBuffer.isView(value) &&
  value._bsontype === undefined;

/**
 * Returns a document's defined fields. The driver represents some documents, such as sorts, as
 * Maps.
 */
function fieldsOf(document) {
  const pairs = document instanceof Map ? [...document] : Object.entries(document);
  return new Map(pairs.filter(([, value]) => value !== undefined));
}

function numberOf(value) {
  if (typeof value === 'number') return value;
  if (typeof value === 'bigint') return Number(value);
  switch (value?._bsontype) {
    case 'Long':
      return value.toNumber();
    case 'Int32':
    case 'Double':
      return value.valueOf();
    default:
      return undefined;
  }
}

function sameScalar(expected, actual) {
  const number = numberOf(expected);
  if (number !== undefined) return number === numberOf(actual);
  if (expected === null || typeof expected !== 'object') return expected === actual;
  if (expected instanceof RegExp || actual instanceof RegExp)
    return String(expected) === String(actual);
  if (actual === null || typeof actual !== 'object' || isDocument(actual)) return false;
  const canonical = value =>
    BSON.EJSON.parse(BSON.EJSON.stringify({ value }, { relaxed: false }), { relaxed: false });
  return isDeepStrictEqual(canonical(expected), canonical(actual));
}

const hexOf = bytes =>
  Buffer.from(bytes.buffer ?? bytes, bytes.byteOffset, bytes.byteLength).toString('hex');

/** Special operator name -> check. `$$exists` is handled in checkField. */
const OPERATORS = {
  $$unsetOrMatches(operand, actual, context, at) {
    if (actual !== undefined) checkField(operand, actual, context, at);
  },
  $$type(operand, actual, _context, at) {
    const wanted = [operand].flat();
    const found = typeNamesOf(actual);
    if (!wanted.some(name => found.includes(name))) throwMismatch(at.path, { $$type: operand }, actual);
  },
  $$matchesEntity(operand, actual, context, at) {
    check(context.entities.get(operand), actual, context, at);
  },
  $$matchesHexBytes(operand, actual, _context, at) {
    if (!ArrayBuffer.isView(actual) || hexOf(actual) !== operand.toLowerCase()) {
      throwMismatch(at.path, { $$matchesHexBytes: operand }, actual);
    }
  },
  $$sessionLsid(operand, actual, context, at) {
    if (!sameScalar(context.entities.sessionId(operand).id, actual?.id)) {
      throwMismatch(at.path, { $$sessionLsid: operand }, actual);
    }
  },
  $$lte(operand, actual, _context, at) {
    const number = numberOf(actual);
    if (number === undefined || !(number <= numberOf(operand))) {
      throwMismatch(at.path, { $$lte: operand }, actual);
    }
  },
  $$matchAsDocument(operand, actual, context, at) {
    let document;
    try {
      document = BSON.EJSON.parse(actual, { relaxed: true });
    } catch {
      return throwMismatch(at.path, { $$matchAsDocument: operand }, actual);
    }
    return check(operand, document, context, { ...at, root: false });
  },
  $$matchAsRoot(operand, actual, context, at) {
    check(operand, actual, context, { ...at, root: true });
  },
};

function operatorOf(expected) {
  if (!isDocument(expected)) return undefined;
  const names = Object.keys(expected);
  if (names.length !== 1 || !names[0].startsWith('$$') || names[0] === '$$exists') return undefined;
  const operator = OPERATORS[names[0]];
  if (operator === undefined) throw new Error(`no such operator: ${names[0]}`);
  return { operator, operand: expected[names[0]] };
}

function checkArray(expected, actual, context, at) {
  if (!Array.isArray(actual) || actual.length !== expected.length)
    throwMismatch(at.path, expected, actual);
  expected.forEach((element, index) =>
    check(element, actual[index], context, { ...at, path: [...at.path, index] }),
  );
}

/** Checks a field's value, which may be absent. */
function checkField(expected, actual, context, at) {
  if (isDocument(expected) && '$$exists' in expected) {
    if ((actual !== undefined) !== expected.$$exists) throwMismatch(at.path, expected, actual);
  } else if (
    actual === undefined &&
    operatorOf(expected)?.operator !== OPERATORS.$$unsetOrMatches
  ) {
    throwMismatch(at.path, expected, actual);
  } else {
    check(expected, actual, context, at);
  }
}

function checkDocument(expected, actual, context, at) {
  if (!isDocument(actual)) throwMismatch(at.path, expected, actual);
  const found = fieldsOf(actual);
  for (const [name, value] of Object.entries(expected)) {
    checkField(value, found.get(name), context, { root: false, path: [...at.path, name] });
  }
  if (at.root) return;
  for (const name of found.keys()) {
    if (!(name in expected)) throwMismatch([...at.path, name], undefined, found.get(name));
  }
}

function check(expected, actual, context, at) {
  const special = operatorOf(expected);
  if (special) return special.operator(special.operand, actual, context, at);
  if (Array.isArray(expected)) return checkArray(expected, actual, context, at);
  if (isDocument(expected)) return checkDocument(expected, actual, context, at);
  if (!sameScalar(expected, actual)) throwMismatch(at.path, expected, actual);
  return undefined;
}

/**
 * Throws a Mismatch unless `actual` matches. Only root documents, including those in a root array,
 * may have extra fields.
 */
function match(expected, actual, context) {
  check(expected, actual, context, { root: true, path: [] });
}

/** Matches a named field that may be absent, as for `$$exists`. */
function matchField(name, expected, actual, context) {
  checkField(expected, actual, context, { root: true, path: [name] });
}

/** Matches exactly: no document may have extra fields. */
function matchWhole(expected, actual, context) {
  check(expected, actual, context, { root: false, path: [] });
}

module.exports = { Mismatch, match, matchField, matchWhole, shown };
