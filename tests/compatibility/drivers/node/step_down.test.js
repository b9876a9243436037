// Connections survive a primary step-down, and shutdown errors clear the pool. Verified by the
// client's pool events and by the server's `connections.totalCreated`.
'use strict';

const assert = require('node:assert/strict');
const { after, afterEach, before, beforeEach, test } = require('node:test');
const { withFailPoint } = require('./fail_points.js');
const { Pools } = require('./listeners.js');
const { ReplicaSet } = require('../../../support/node/replica_set.js');

const NOT_WRITABLE_PRIMARY = 10107;
const SHUTDOWN_IN_PROGRESS = 91;
const INTERRUPTED_AT_SHUTDOWN = 11600;

const majority = { writeConcern: { w: 'majority' } };
// In polling mode, a client monitors each member over a single connection that is opened before the
// test.
const polling = { serverMonitoringMode: 'poll' };

const members = new ReplicaSet({ parameters: ['enableTestCommands=1'] });
let client;
let second;
let pools;
let things;

before(() => members.start());
after(() => members.destroy());

beforeEach(async () => {
  client = members.client({ retryWrites: false, ...polling });
  pools = new Pools(client);
  const database = client.db('step-down');
  await database.collection('step-down').drop(majority);
  things = await database.createCollection('step-down', majority);
  const { me } = await client.db('admin').command({ hello: 1 });
  second = members.direct(me, polling);
  await second.db('admin').command({ ping: 1 });
});

afterEach(async () => {
  await second.close();
  await client.close();
});

/** Returns the number of connections that the original primary has accepted. */
async function totalCreated() {
  return (await second.db('admin').command({ serverStatus: 1 })).connections.totalCreated;
}

test('getMore uses the same connection after a step-down', async () => {
  await things.insertMany(
    [0, 1, 2, 3, 4].map(_id => ({ _id })),
    majority,
  );
  const cursor = things.find({}, { batchSize: 2 });
  const read = [(await cursor.next())._id, (await cursor.next())._id];
  const counts = pools.counts();
  try {
    const { ok } = await client.db('admin').command({ replSetStepDown: 5, force: true });
    assert.equal(ok, 1);
    // The first batch is exhausted, so this sends a getMore.
    read.push((await cursor.next())._id);
    assert.deepEqual(read, [0, 1, 2]);
    assert.deepEqual(pools.counts(), counts);
    assert.deepEqual(
      (await cursor.toArray()).map(({ _id }) => _id),
      [3, 4],
    );
  } finally {
    await members.waitUntilHealthy();
  }
});

const failOneInsert = errorCode =>
  withFailPoint(client, 'failCommand', { times: 1 }, { failCommands: ['insert'], errorCode }, () =>
    assert.rejects(things.insertOne({ test: 1 }), { code: errorCode }),
  );

test('a NotWritablePrimary error keeps the connection pool', async () => {
  const total = await totalCreated();
  const counts = pools.counts();
  await failOneInsert(NOT_WRITABLE_PRIMARY);
  await things.insertOne({ test: 1 });
  assert.deepEqual(pools.counts(), counts);
  assert.equal(await totalCreated(), total);
});

for (const code of [SHUTDOWN_IN_PROGRESS, INTERRUPTED_AT_SHUTDOWN]) {
  test(`a shutdown error (${code}) clears the connection pool`, async () => {
    const total = await totalCreated();
    const { created } = pools.counts();
    await failOneInsert(code);
    assert.equal(pools.cleared, 1);
    await things.insertOne({ test: 1 });
    assert.equal(pools.created, created + 1);
    assert.equal(await totalCreated(), total + 1);
  });
}
