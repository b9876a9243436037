'use strict';

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { networkTimeoutFactor, stretch } = require('./stretch.js');

test('durations and their bounds are multiplied, and nothing else', () => {
  const made = (short, long) => ({
    operations: [{ mode: { times: 2 }, blockTimeMS: long, timeoutMS: short, socketTimeoutMS: 0 }],
    filter: { $where: `sleep(${long}) || this.a > 3` },
    writeConcern: { wtimeout: 10_000, wTimeoutMS: 10_000 },
    expected: { maxTimeMS: { $$lte: short }, limit: { $$lte: 3 }, at: new Date(5) },
  });
  assert.deepEqual(stretch(made(10, 15), 20), made(200, 300));
});

test('the shortest network timeout determines the factor', () => {
  const clients = (...options) => options.map(uriOptions => ({ client: { id: 'a', uriOptions } }));

  assert.equal(networkTimeoutFactor(clients({ socketTimeoutMS: 100 }, { connectTimeoutMS: 750 })), 20);
  assert.equal(networkTimeoutFactor(clients({ socketTimeoutMS: 0, connectTimeoutMS: 750 })), 3);
  assert.equal(networkTimeoutFactor(clients({ socketTimeoutMS: 5_000, heartbeatFrequencyMS: 500 }, null)), 1);
});
