// Fail point semantics: modes, matching and effects.
'use strict';

const assert = require('node:assert/strict');
const { after, afterEach, before, beforeEach, test } = require('node:test');
const { configure, withFailPoint } = require('./fail_points.js');
const { Commands } = require('./listeners.js');
const { Server } = require('../../../support/node/server.js');
const { ReplicaSet } = require('../../../support/node/replica_set.js');

const TRANSACTIONAL = 'onPrimaryTransactionalWrite';
const NOT_COMMITTED = { failBeforeCommitExceptionCode: 2, closeConnection: false };
const INSERT_FAILS = { failCommands: ['insert'], errorCode: 2 };

const members = new ReplicaSet({ parameters: ['enableTestCommands=1'] });
/** A client with retries disabled, so that every failure is visible. */
let client;
/** A client with retryable writes enabled. */
let retrying;
let things;

before(() => members.start());
after(() => members.destroy());

beforeEach(async () => {
  client = members.client({ retryWrites: false, retryReads: false });
  retrying = members.client({ monitorCommands: true });
  things = client.db('fail_points').collection('things');
  await things.drop();
});

afterEach(async () => {
  try {
    for (const name of ['failCommand', TRANSACTIONAL]) await configure(client, name, 'off');
  } finally {
    await client.close();
    await retrying.close();
  }
});

/** Runs inserts and returns one letter for each: d (done) or f (failed). */
async function outcomes(tries) {
  let letters = '';
  for (let count = 0; count < tries; count++) {
    letters += await things.insertOne({}).then(
      () => 'd',
      error => {
        assert.equal(error.code, 2);
        return 'f';
      },
    );
  }
  return letters;
}

for (const [mode, expected] of [
  ['alwaysOn', 'ffff'],
  ['off', 'dddd'],
  [{ times: 2 }, 'ffdd'],
  [{ skip: 3 }, 'dddf'],
  // Driver test harnesses send both; `skip` is ignored.
  [{ times: 2, skip: 1 }, 'ffdd'],
]) {
  test(`mode ${JSON.stringify(mode)} gives four inserts the outcomes ${expected}`, () =>
    withFailPoint(client, 'failCommand', mode, INSERT_FAILS, async () => {
      assert.equal(await outcomes(4), expected);
    }));
}

test('non-matching commands do not consume activations', () =>
  withFailPoint(client, 'failCommand', { times: 1 }, INSERT_FAILS, async () => {
    await client.db('admin').command({ ping: 1 });
    await things.findOne();
    assert.equal(await outcomes(2), 'fd');
  }));

test('the reply counts fail point activations', async () => {
  const entered = await configure(client, 'failCommand', 'off');
  assert.equal(await configure(client, 'failCommand', { times: 2 }, INSERT_FAILS), entered);
  assert.equal(await outcomes(3), 'ffd');
  assert.equal(await configure(client, 'failCommand', 'off'), entered + 2);
});

test('failCommand does not apply to configureFailPoint', async () => {
  const data = { failCommands: ['configureFailPoint'], errorCode: 2 };
  await configure(client, 'failCommand', 'alwaysOn', data);
  await configure(client, 'failCommand', 'off');
});

test('an unknown fail point is rejected', () =>
  assert.rejects(configure(client, 'noSuchFailPoint', 'alwaysOn'), { code: 266 }));

test('fail points require enableTestCommands', async () => {
  const server = await new Server().start();
  const own = server.client();
  try {
    await assert.rejects(configure(own, 'failCommand', 'off'), { code: 59 });
  } finally {
    await own.close();
    await server.destroy();
  }
});

test('onPrimaryTransactionalWrite applies only to retryable writes', async () => {
  const retryable = retrying.db('fail_points').collection('things');
  await withFailPoint(client, TRANSACTIONAL, { times: 1 }, NOT_COMMITTED, async () => {
    // Writes without a transaction number, non-retryable writes and reads do not enter the fail
    // point.
    await things.insertOne({ _id: 1 });
    await retryable.updateMany({}, { $set: { x: 1 } });
    await retryable.findOne();
    await assert.rejects(retryable.insertOne({ _id: 2 }), { code: 2 });
    await retryable.insertOne({ _id: 3 });
  });
  const ids = await things.find().sort({ _id: 1 }).toArray();
  assert.deepEqual(
    ids.map(({ _id }) => _id),
    [1, 3],
  );
});

test('the connection is closed after the commit by default', async () => {
  const commands = new Commands(retrying);
  const retryable = retrying.db('fail_points').collection('things');
  await withFailPoint(client, TRANSACTIONAL, 'alwaysOn', {}, () => retryable.insertOne({ _id: 1 }));
  assert.deepEqual(commands.names(), ['insert', 'insert']);
  assert.equal(commands.replies()[0], null);
  commands.clear();
  const open = { closeConnection: false };
  await withFailPoint(client, TRANSACTIONAL, 'alwaysOn', open, () =>
    retryable.insertOne({ _id: 2 }),
  );
  assert.deepEqual(commands.names(), ['insert']);
  assert.equal(await things.countDocuments(), 2);
});

test('a multi-document insert commits once', async () => {
  const retryable = retrying.db('fail_points').collection('things');
  await withFailPoint(client, TRANSACTIONAL, { skip: 1 }, NOT_COMMITTED, async () => {
    await retryable.insertMany([0, 1, 2, 3, 4].map(_id => ({ _id })));
    await assert.rejects(retryable.insertMany([5, 6, 7].map(_id => ({ _id }))));
  });
  assert.equal(await things.countDocuments(), 5);
});
