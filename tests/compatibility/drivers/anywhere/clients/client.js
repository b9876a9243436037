'use strict';

const { MongoClient } = require('mongodb');

async function main(client) {
  const things = client.db('anywhere').collection('things');
  await things.insertOne({ _id: 'first' });
  const stream = things.watch();
  // Open the stream; earlier changes are not reported.
  await stream.tryNext();
  await client.withSession(session =>
    session.withTransaction(() => things.insertOne({ _id: 'second' }, { session })),
  );
  console.log((await stream.next()).documentKey._id);
  await stream.close();
}

const client = new MongoClient(process.argv[2]);
main(client).finally(() => client.close());
