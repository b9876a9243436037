// A retryable write that reaches a primary during step-down is retried on the new primary.
'use strict';

const assert = require('node:assert/strict');
const { after, before, test } = require('node:test');
const { configure } = require('./fail_points.js');
const { Commands } = require('./listeners.js');
const { ReplicaSet } = require('../../../support/node/replica_set.js');

const HANG = 'stepdownHangBeforePerformingPostMemberStateUpdateActions';
const NOT_WRITABLE_PRIMARY = 10107;

const members = new ReplicaSet({ parameters: ['enableTestCommands=1'] });

before(() => members.start());
after(() => members.destroy());

async function steppedDown(direct) {
  const deadline = Date.now() + 10_000;
  while ((await direct.db('admin').command({ hello: 1 })).isWritablePrimary) {
    assert.ok(Date.now() < deadline, 'the primary did not step down');
    await new Promise(resolve => setTimeout(resolve, 20));
  }
}

test('a write is retried on the next primary', async () => {
  // With infrequent polling, the client learns of the step-down only from its write.
  const seldom = { heartbeatFrequencyMS: 60_000, serverMonitoringMode: 'poll' };
  const client = members.client({ monitorCommands: true, ...seldom });
  const commands = new Commands(client);
  const stepping = members.client();
  const things = client.db('failover').collection('things');
  await things.insertOne({ _id: 1 });
  const { me } = await client.db('admin').command({ hello: 1 });
  const direct = members.direct(me);
  let ended = false;
  try {
    await configure(direct, HANG, 'alwaysOn');
    // The old primary closes client connections when released, so ignore the outcome.
    const hanging = stepping
      .db('admin')
      .command({ replSetStepDown: 60, force: true })
      .catch(() => {})
      .then(() => (ended = true));
    await steppedDown(direct);
    assert.equal(ended, false, 'the step-down did not block at the fail point');
    commands.clear();
    assert.equal((await things.insertOne({ _id: 2 })).acknowledged, true);
    assert.equal(ended, false, 'the step-down finished before the fail point was disabled');
    assert.deepEqual(commands.names(), ['insert', 'insert']);
    const [first, second] = commands.numbers();
    assert.equal(first, second);
    const [rejection, answer] = commands.replies();
    assert.equal(rejection.code, NOT_WRITABLE_PRIMARY);
    assert.ok(rejection.errorLabels.includes('RetryableWriteError'));
    assert.equal(answer.n, 1);
    await configure(direct, HANG, 'off');
    await hanging;
    assert.deepEqual(await things.find().sort({ _id: 1 }).toArray(), [{ _id: 1 }, { _id: 2 }]);
  } finally {
    // Use a new connection, because the earlier ones may have been closed.
    const fresh = members.direct(me);
    await configure(fresh, HANG, 'off');
    await Promise.all([fresh, direct, stepping, client].map(one => one.close()));
  }
  await members.waitUntilHealthy();
});
