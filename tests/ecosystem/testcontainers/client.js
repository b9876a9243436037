// Starts the given image, optionally with a user, and commits a transaction.
'use strict';

const { MongoDBContainer } = require('@testcontainers/mongodb');
const { MongoClient } = require('mongodb');

async function main(image, user) {
  const container = new MongoDBContainer(image);
  if (user) container.withUsername(user).withPassword('secret');
  const started = await container.start();
  const client = new MongoClient(started.getConnectionString(), { directConnection: true });
  try {
    const things = client.db('test').collection('things');
    await client.withSession(session => session.withTransaction(() => things.insertOne({}, { session })));
    console.log(`${await things.countDocuments()} committed`);
  } finally {
    await client.close();
    await started.stop();
  }
}

main(...process.argv.slice(2));
