'use strict';

const mongoose = require('mongoose');

async function main(connection) {
  const Thing = connection.model('Thing', new mongoose.Schema({ _id: String }));
  const session = await connection.startSession();
  await Thing.create([{ _id: 'first' }], { session });
  const startAtOperationTime = session.operationTime;
  await session.withTransaction(() => Thing.create([{ _id: 'second' }], { session }));
  await session.endSession();
  const second = [{ $match: { 'documentKey._id': 'second' } }];
  const stream = Thing.watch(second, { startAtOperationTime });
  console.log((await stream.next()).documentKey._id);
  await stream.close();
}

const connection = mongoose.createConnection(process.argv[2], { dbName: 'anywhere' });
connection
  .asPromise()
  .then(main)
  .finally(() => connection.close());
