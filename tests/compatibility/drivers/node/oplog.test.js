// Tails the oplog with the query that Meteor's driver uses.
'use strict';

const assert = require('node:assert/strict');
const { after, before, test } = require('node:test');
const { ReplicaSet } = require('../../../support/node/replica_set.js');

const members = new ReplicaSet({ size: 1 });
let client;

before(async () => {
  await members.start();
  client = members.client();
});

after(async () => {
  await client?.close();
  await members.destroy();
});

test('a tailable oplog cursor returns each change in MongoDB format', async () => {
  const things = client.db('app').collection('things');
  await client.db('app').createCollection('things');
  const oplog = client.db('local').collection('oplog.rs');
  const newest = { sort: { $natural: -1 }, projection: { ts: 1 } };
  const { ts } = await oplog.findOne({}, newest);
  const kinds = [
    { op: { $in: ['i', 'u', 'd'] } },
    { op: 'c', 'o.drop': { $exists: true } },
    { op: 'c', 'o.applyOps': { $exists: true } },
  ];
  const ofApp = { ns: /^(?:app\.|admin\.\$cmd)/ };
  const tail = oplog.find(
    { $and: [{ $or: kinds }, ofApp, { ts: { $gt: ts } }] },
    { tailable: true, awaitData: true },
  );
  const next = async () => {
    const { op, o, o2 } = await tail.next();
    return { op, o, o2 };
  };
  try {
    await things.insertOne({ _id: 1, tags: ['a', 'b'], address: { city: 'Rome', zip: 1 } });
    assert.equal((await next()).op, 'i');
    const key = { _id: 1 };
    const address = { city: 'Bonn', zip: 1 };
    for (const [update, diff] of [
      [{ $pull: { tags: 'b' } }, { u: { tags: ['a'] } }],
      [{ $push: { tags: 'c' } }, { stags: { a: true, u1: 'c' } }],
      [{ $set: { 'address.city': 'Oslo' } }, { saddress: { u: { city: 'Oslo' } } }],
      [{ $set: { address } }, { u: { address } }],
      [{ $unset: { tags: '' }, $set: { n: 1 } }, { d: { tags: false }, i: { n: 1 } }],
    ]) {
      await things.updateOne(key, update);
      assert.deepEqual(await next(), { op: 'u', o: { $v: 2, diff }, o2: key });
    }
    await things.replaceOne(key, { n: 2 });
    assert.deepEqual(await next(), { op: 'u', o: { _id: 1, n: 2 }, o2: key });
    await client.withSession(session =>
      session.withTransaction(async () => {
        await things.insertOne({ _id: 2 }, { session });
        await things.deleteOne(key, { session });
      }));
    const { o } = await next();
    assert.deepEqual(
      o.applyOps.map(one => [one.op, one.ns, one.o]),
      [
        ['i', 'app.things', { _id: 2 }],
        ['d', 'app.things', key],
      ],
    );
    await things.drop();
    assert.deepEqual((await next()).o, { drop: 'things' });
  } finally {
    await tail.close();
  }
});
