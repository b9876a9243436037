// Socket.IO with its MongoDB adapter, which relies on change streams. Every server receives each
// event exactly once and in write order, across step-downs.
'use strict';

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { ReplicaSet } = require('../node/replica_set.js');
const { Station, check, settle, speakThrough, until } = require('./stations.js');

/** Runs three Socket.IO servers on a replica set of `size` members. */
async function withStations(size, run) {
  const members = new ReplicaSet({ size });
  const stations = [];
  try {
    await members.start();
    for (const name of ['Ada', 'Bob', 'Cleo']) stations.push(new Station(name, members.client()));
    const database = stations[0].client.db('socketio');
    await database.createCollection('events', { capped: true, size: 64 << 20 });
    await Promise.all(stations.map(station => station.open()));
    await settle(stations, 'ready');
    await run(stations, members);
  } finally {
    await Promise.all(stations.map(station => station.close()));
    await members.destroy();
  }
}

async function stepDown(client) {
  await client.db('admin').command({ replSetStepDown: 5, force: true });
}

// Step-downs only: after a crash the driver may abandon a write and the adapter may follow two
// streams, regardless of the server. `make chaos` tests change streams across crashes.
test('every server hears each event once and in order, over step-downs', () =>
  withStations(3, async (stations, members) => {
    for (const word of ['after the first', 'after the second']) {
      await speakThrough(stations, async () => {
        await stepDown(stations[0].client);
        await members.whole();
      });
      await check(stations, word);
    }
  }));

test('a client that was away is told what it missed', () =>
  withStations(1, async ([first, second]) => {
    const { listener, events } = first;
    listener.io.reconnection(false);
    listener.io.engine.close();
    const session = { uid: first.name, 'data.pid': { $exists: true } };
    await until(() => events.findOne(session), 'the server notices that the client is gone');
    for (let n = 0; n < 5; n += 1) await second.speak();
    assert.deepEqual(first.heard, []);
    listener.connect();
    await until(() => first.heard.length >= 5, 'what was missed');
    assert.equal(listener.recovered, true);
    assert.deepEqual(first.heard, second.told);
  }));
