// Which driver operations send a transaction number (txnNumber).
'use strict';

const assert = require('node:assert/strict');
const { after, before, beforeEach, test } = require('node:test');
const { Commands } = require('./listeners.js');
const { ReplicaSet } = require('../../../support/node/replica_set.js');

const members = new ReplicaSet({ parameters: ['enableTestCommands=1'] });
const set = { $set: { x: 1 } };
const unacknowledged = { writeConcern: { w: 0 } };
let client;
let commands;
let things;

const ONES = () => [
  { insertOne: { document: {} } },
  { updateOne: { filter: {}, update: set } },
  { replaceOne: { filter: {}, replacement: {} } },
  { deleteOne: { filter: {} } },
];

const NEVER = {
  'an unacknowledged insert': () => things.insertOne({}, unacknowledged),
  'an unacknowledged update': () => things.updateOne({}, set, unacknowledged),
  'an unacknowledged delete': () => things.deleteOne({}, unacknowledged),
  // The command's outcome is irrelevant here.
  'aggregate with $out': () =>
    things
      .aggregate([{ $out: 'others' }])
      .toArray()
      .catch(() => {}),
  updateMany: () => things.updateMany({}, set),
  deleteMany: () => things.deleteMany({}),
  'bulkWrite with an updateMany': () =>
    things.bulkWrite([{ updateMany: { filter: {}, update: set } }]),
  'bulkWrite with a deleteMany': () => things.bulkWrite([{ deleteMany: { filter: {} } }]),
};

const ALWAYS = {
  insertOne: () => things.insertOne({}),
  updateOne: () => things.updateOne({}, set),
  replaceOne: () => things.replaceOne({}, {}),
  deleteOne: () => things.deleteOne({}),
  findOneAndDelete: () => things.findOneAndDelete({}),
  findOneAndReplace: () => things.findOneAndReplace({}, {}),
  findOneAndUpdate: () => things.findOneAndUpdate({}, set),
  'insertMany, ordered': () => things.insertMany([{}, {}]),
  'insertMany, unordered': () => things.insertMany([{}, {}], { ordered: false }),
  'bulkWrite, ordered': () => things.bulkWrite(ONES()),
  'bulkWrite, unordered': () => things.bulkWrite(ONES(), { ordered: false }),
};

before(async () => {
  await members.start();
  client = members.client({ monitorCommands: true });
  commands = new Commands(client);
  things = client.db('transaction_numbers').collection('things');
});

after(async () => {
  await client?.close();
  await members.destroy();
});

beforeEach(async () => {
  await things.drop();
  await things.insertOne({ x: 0 });
  commands.clear();
});

for (const [name, write] of Object.entries(NEVER)) {
  test(`${name} has no txnNumber`, async () => {
    await write();
    assert.ok(commands.sent.length > 0, 'no command was sent');
    assert.ok(commands.numbers().every(number => number === undefined));
  });
}

for (const [name, write] of Object.entries(ALWAYS)) {
  test(`${name} has a txnNumber`, async () => {
    await write();
    const numbers = commands.numbers();
    assert.ok(numbers.length > 0 && numbers.every(number => typeof number === 'number'));
    // Each command has a distinct transaction number.
    assert.equal(new Set(numbers).size, numbers.length);
  });
}
