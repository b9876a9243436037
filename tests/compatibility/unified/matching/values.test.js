'use strict';

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Binary, Int32, Long, ObjectId, Timestamp } = require('mongodb');
const { Mismatch, match, matchWhole } = require('./values.js');

const session = { id: new Binary(Buffer.alloc(16, 7), Binary.SUBTYPE_UUID) };
const context = {
  entities: {
    get: name => ({ answer: 42 })[name],
    sessionId: () => session,
  },
};

const matches = [
  ['numbers of any width', 1, Long.fromNumber(1)],
  ['plain and wrapped numbers', { a: 1 }, { a: new Int32(1) }],
  ['extra fields at the root', { a: 1 }, { a: 1, b: 2 }],
  ['extra fields in an array element at the root', [{ a: 1 }], [{ a: 1, b: 2 }]],
  ['fields in another order', { a: 1, b: 2 }, { b: 2, a: 1 }],
  ['a map for a document', { sort: { a: -1 } }, { sort: new Map([['a', -1]]) }],
  ['an absent field that may be absent', { a: { $$exists: false } }, { a: undefined }],
  ['a required field with any value', { a: { $$exists: true } }, { a: null }],
  ['an unset optional field', { a: { $$unsetOrMatches: 1 } }, {}],
  ['an optional field that matches', { a: { $$unsetOrMatches: 1 } }, { a: 1 }],
  ['an optional field with any value', { a: { $$unsetOrMatches: { $$exists: true } } }, { a: [] }],
  ['one of several types', { a: { $$type: ['int', 'long'] } }, { a: Long.fromNumber(1) }],
  ['an entity', { a: { $$matchesEntity: 'answer' } }, { a: 42 }],
  ['bytes', { $$matchesHexBytes: 'ff00' }, Buffer.from([255, 0])],
  ['the id of a session', { lsid: { $$sessionLsid: 'session0' } }, { lsid: session }],
  ['a bound', { a: { $$lte: 5 } }, { a: 5 }],
  ['a document in a string', { a: { $$matchAsDocument: { b: 1 } } }, { a: '{"b": 1}' }],
  [
    'a document in a string that may hold more',
    { a: { $$matchAsDocument: { $$matchAsRoot: { b: 1 } } } },
    { a: '{"b": 1, "c": 2}' },
  ],
];

const mismatches = [
  ['another number', 1, 2],
  ['a string for a number', 1, '1'],
  ['null for a missing field', { a: null }, {}],
  ['extra fields in a nested document', { a: { b: 1 } }, { a: { b: 1, c: 2 } }],
  ['extra fields in a nested array element', { a: [{ b: 1 }] }, { a: [{ b: 1, c: 2 }] }],
  ['a longer array', [1], [1, 2]],
  ['an array for a document', {}, []],
  ['a forbidden field that is present', { a: { $$exists: false } }, { a: null }],
  ['a required field that is missing', { a: { $$exists: true } }, {}],
  ['an optional field that differs', { a: { $$unsetOrMatches: 1 } }, { a: 2 }],
  ['none of the listed types', { a: { $$type: ['int', 'long'] } }, { a: 1.5 }],
  ['a timestamp for a long', { a: { $$type: 'long' } }, { a: new Timestamp({ t: 1, i: 1 }) }],
  ['a missing field where a type is expected', { a: { $$type: 'string' } }, {}],
  ['another entity', { a: { $$matchesEntity: 'answer' } }, { a: 41 }],
  ['other bytes', { $$matchesHexBytes: 'ff00' }, Buffer.from([255])],
  ['text for bytes', { $$matchesHexBytes: 'ff00' }, 'ff00'],
  ['an id that belongs to no session', { lsid: { $$sessionLsid: 'session0' } }, {}],
  ['a value above the bound', { a: { $$lte: 5 } }, { a: 6 }],
  ['a string that is not a document', { a: { $$matchAsDocument: { b: 1 } } }, { a: 'b' }],
  [
    'a document in a string that holds more',
    { a: { $$matchAsDocument: { b: 1 } } },
    { a: '{"b": 1, "c": 2}' },
  ],
  ['another identifier', new ObjectId('0'.repeat(24)), new ObjectId('1'.repeat(24))],
];

for (const [what, expected, actual] of matches) {
  test(`${what}: matches`, () => match(expected, actual, context));
}

for (const [what, expected, actual] of mismatches) {
  test(`${what}: does not match`, () => {
    assert.throws(() => match(expected, actual, context), Mismatch);
  });
}

test('an outcome allows no extra fields, even at the root', () => {
  matchWhole([{ a: 1 }], [{ a: 1 }], context);
  assert.throws(() => matchWhole([{ a: 1 }], [{ a: 1, b: 2 }], context), Mismatch);
});

test('an unknown operator is an error, not a mismatch', () => {
  assert.throws(() => match({ a: { $$almost: 1 } }, { a: 1 }, context), /no such operator/);
});
