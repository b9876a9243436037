// Compression, sessions, change streams, catalog commands, GridFS and tailable cursors through the
// Node.js driver.
'use strict';

const assert = require('node:assert/strict');
const { after, before, beforeEach, test } = require('node:test');
const { Readable } = require('node:stream');
const { pipeline } = require('node:stream/promises');
const { GridFSBucket } = require('mongodb');
const { Server } = require('../../../support/node/server.js');

const server = new Server([
  ...['--setParameter', 'enableTestCommands=1', '--setParameter', 'ttlMonitorSleepSecs=1'],
  ...['--networkMessageCompressors', 'snappy,zlib'],
]);
let client;
let db;

before(async () => {
  await server.start();
  client = server.client();
  db = client.db('server');
});

after(async () => {
  await client?.close();
  await server.destroy();
});

beforeEach(() => db.dropDatabase());

for (const compressor of ['snappy', 'zlib']) {
  test(`messages are compressed with ${compressor}`, async () => {
    const own = server.client({ compressors: [compressor] });
    try {
      const things = own.db('server').collection('things');
      await things.insertMany([...Array(200).keys()].map(_id => ({ _id, text: 'x'.repeat(999) })));
      assert.equal((await things.find().toArray()).length, 200);
    } finally {
      await own.close();
    }
  });
}

test('server monitoring uses the streaming protocol', async () => {
  const own = server.client({ heartbeatFrequencyMS: 500 });
  try {
    let awaited = 0;
    const twice = new Promise(resolve =>
      own.on('serverHeartbeatSucceeded', event => {
        awaited += event.awaited ? 1 : 0;
        if (awaited >= 2) resolve();
      }));
    await own.connect();
    await twice;
  } finally {
    await own.close();
  }
});

test('sessions support operations and transactions', async () => {
  const things = db.collection('things');
  await client.withSession(async session => {
    await things.insertOne({ _id: 1 }, { session });
    assert.deepEqual(await things.findOne({}, { session }), { _id: 1 });
    session.startTransaction();
    await things.insertOne({ _id: 2 }, { session });
    await session.abortTransaction();
    await session.withTransaction(() => things.insertOne({ _id: 3 }, { session }));
  });
  assert.deepEqual(await things.find().toArray(), [{ _id: 1 }, { _id: 3 }]);
});

test('a standalone rejects transactions', async () => {
  const standalone = new Server(['--standalone']);
  await standalone.start();
  const own = standalone.client();
  try {
    const things = own.db('server').collection('things');
    await own.withSession(async session => {
      session.startTransaction();
      // The driver rewrites the server's code 20 error about transaction numbers to this message.
      const rejection = /does not support retryable writes/;
      await assert.rejects(things.insertOne({ _id: 2 }, { session }), rejection);
      await session.abortTransaction();
    });
    assert.equal(await things.countDocuments(), 0);
  } finally {
    await own.close();
    await standalone.destroy();
  }
});

test('a change stream reports each change', async () => {
  const things = db.collection('things');
  const stream = things.watch([{ $match: { operationType: 'insert' } }]);
  let resumed;
  try {
    assert.equal(await stream.tryNext(), null);
    await things.insertOne({ _id: 1 });
    await things.deleteOne({ _id: 1 });
    await things.insertOne({ _id: 2 });
    const received = [await stream.next(), await stream.next()];
    assert.deepEqual(received.map(({ fullDocument }) => fullDocument), [{ _id: 1 }, { _id: 2 }]);
    resumed = things.watch([], { resumeAfter: received[0]._id });
    assert.equal((await resumed.next()).operationType, 'delete');
    assert.deepEqual(await resumed.next(), received[1]);
  } finally {
    await stream.close();
    await resumed?.close();
  }
});

test('databases and collections are listed, renamed and dropped', async () => {
  await db.collection('a').insertOne({});
  await db.createCollection('view', { viewOn: 'a', pipeline: [{ $project: { _id: 0 } }] });
  assert.deepEqual(await db.collection('view').find().toArray(), [{}]);
  const listed = await db.listCollections().toArray();
  const types = Object.fromEntries(listed.map(({ name, type }) => [name, type]));
  assert.equal(types.a, 'collection');
  assert.equal(types.view, 'view');
  await db.collection('a').rename('b');
  assert.ok((await db.listCollections({}, { nameOnly: true }).toArray()).some(c => c.name === 'b'));
  const { databases } = await client.db('admin').admin().listDatabases();
  assert.ok(databases.some(({ name }) => name === 'server'));
  assert.equal(await db.collection('b').drop(), true);
  assert.equal(await db.dropDatabase(), true);
});

test('indexes are created, listed and dropped', async () => {
  const things = db.collection('things');
  const names = await things.createIndexes([
    { key: { a: 1, b: -1 } },
    { key: { c: 1 }, unique: true, sparse: true, name: 'c' },
  ]);
  assert.deepEqual(names, ['a_1_b_-1', 'c']);
  const indexes = await things.indexes();
  assert.deepEqual(indexes.map(({ name }) => name), ['_id_', 'a_1_b_-1', 'c']);
  assert.deepEqual(indexes[2], { v: 2, key: { c: 1 }, name: 'c', unique: true, sparse: true });
  await things.dropIndex('c');
  await assert.rejects(things.dropIndex('c'), { code: 27, codeName: 'IndexNotFound' });
});

test('a TTL index deletes expired documents', { timeout: 20_000 }, async () => {
  const things = db.collection('things');
  await things.createIndex({ at: 1 }, { expireAfterSeconds: 1 });
  await things.insertMany([{ at: new Date(0) }, { at: new Date(Date.now() + 3_600_000) }]);
  while ((await things.countDocuments()) !== 1) {
    await new Promise(resolve => setTimeout(resolve, 50));
  }
});

test('a write wakes an awaitData cursor', { timeout: 30_000 }, async () => {
  const events = await db.createCollection('events', { capped: true, size: 100_000 });
  await events.insertOne({ _id: 1 });
  const options = { tailable: true, awaitData: true, maxAwaitTimeMS: 20_000 };
  const cursor = events.find({}, options);
  assert.deepEqual(await cursor.next(), { _id: 1 });
  const next = cursor.next();
  await events.insertOne({ _id: 2 });
  assert.deepEqual(await next, { _id: 2 });
  await cursor.close();
});

test('GridFS stores files in chunks', async () => {
  const bucket = new GridFSBucket(db, { chunkSizeBytes: 1024 });
  const content = Buffer.alloc(10_000, 'quire');
  await pipeline(Readable.from([content]), bucket.openUploadStream('a', { metadata: { n: 1 } }));
  const [file] = await bucket.find({ filename: 'a' }).toArray();
  assert.equal(file.length, content.length);
  const chunks = [];
  for await (const chunk of bucket.openDownloadStream(file._id, { start: 100, end: 5000 })) {
    chunks.push(chunk);
  }
  assert.ok(Buffer.concat(chunks).equals(content.subarray(100, 5000)));
  await bucket.delete(file._id);
  assert.equal(await db.collection('fs.chunks').countDocuments(), 0);
});

test('unacknowledged writes are applied', async () => {
  const things = db.collection('things', { writeConcern: { w: 0 } });
  const { acknowledged } = await things.insertOne({ _id: 1 });
  assert.equal(acknowledged, false);
  while ((await things.countDocuments()) !== 1) {
    await new Promise(resolve => setTimeout(resolve, 20));
  }
});

test('diagnostic commands used by tools succeed', async () => {
  const admin = client.db('admin');
  for (const name of ['serverStatus', 'buildInfo', 'hostInfo', 'connectionStatus', 'top',
    'getCmdLineOpts', 'listCommands', 'whatsmyuri', 'hello', 'isMaster', 'currentOp']) {
    assert.equal((await admin.command({ [name]: 1 })).ok, 1, name);
  }
  const { featureCompatibilityVersion } = await admin.command({
    getParameter: 1,
    featureCompatibilityVersion: 1,
  });
  assert.deepEqual(featureCompatibilityVersion, { version: '8.0' });
  await assert.rejects(admin.command({ atlasVersion: 1 }), {
    code: 59,
    codeName: 'CommandNotFound',
    message: "no such command: 'atlasVersion'",
  });
});

test('SIGTERM shuts down cleanly, and the driver reconnects after a restart', async () => {
  const own = new Server();
  await own.start();
  const patient = own.client();
  try {
    const things = patient.db('test').collection('things');
    await things.insertOne({ _id: 1 });
    assert.equal(await own.stop(), 0);
    await own.start();
    assert.deepEqual(await things.findOne(), { _id: 1 });
  } finally {
    await patient.close();
    await own.destroy();
  }
});
