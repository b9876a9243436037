// Socket.IO with its MongoDB adapter, which relies on change streams. Every server receives each
// event exactly once and in write order, across step-downs.
'use strict';

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { ReplicaSet } = require('../../support/node/replica_set.js');
const { Peer, check, barrier, emitDuring, until } = require('./peers.js');

/** Runs three Socket.IO servers on a replica set of `size` members. */
async function withPeers(size, run) {
  const members = new ReplicaSet({ size });
  const peers = [];
  try {
    await members.start();
    for (const name of ['Ada', 'Bob', 'Cleo']) peers.push(new Peer(name, members.client()));
    const database = peers[0].client.db('socketio');
    await database.createCollection('events', { capped: true, size: 64 << 20 });
    await Promise.all(peers.map(peer => peer.open()));
    await barrier(peers, 'ready');
    await run(peers, members);
  } finally {
    await Promise.all(peers.map(peer => peer.close()));
    await members.destroy();
  }
}

async function stepDown(client) {
  await client.db('admin').command({ replSetStepDown: 5, force: true });
}

// Step-downs only: after a crash the driver may abandon a write and the adapter may follow two
// streams, regardless of the server. `make chaos` tests change streams across crashes.
test('every server receives each event once and in order across step-downs', () =>
  withPeers(3, async (peers, members) => {
    for (const label of ['after the first', 'after the second']) {
      await emitDuring(peers, async () => {
        await stepDown(peers[0].client);
        await members.waitUntilHealthy();
      });
      await check(peers, label);
    }
  }));

test('a reconnecting client receives the events that it missed', () =>
  withPeers(1, async ([first, second]) => {
    const { listener, events } = first;
    listener.io.reconnection(false);
    listener.io.engine.close();
    const session = { uid: first.name, 'data.pid': { $exists: true } };
    await until(() => events.findOne(session), 'the server to notice the disconnect');
    for (let n = 0; n < 5; n += 1) await second.emitNext();
    assert.deepEqual(first.received, []);
    listener.connect();
    await until(() => first.received.length >= 5, 'the missed events');
    assert.equal(listener.recovered, true);
    assert.deepEqual(first.received, second.sent);
  }));
