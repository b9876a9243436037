'use strict';

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { stretch } = require('./stretch.js');

test('durations and their bounds are multiplied, and nothing else', () => {
  const made = (short, long) => ({
    operations: [{ mode: { times: 2 }, blockTimeMS: long, timeoutMS: short, socketTimeoutMS: 0 }],
    expected: { maxTimeMS: { $$lte: short }, limit: { $$lte: 3 }, at: new Date(5) },
  });
  assert.deepEqual(stretch(made(10, 15), 20), made(200, 300));
});
