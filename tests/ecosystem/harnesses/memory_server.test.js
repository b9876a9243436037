// Starts the server through mongodb-memory-server, using its systemBinary option.
'use strict';

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { afterEach, beforeEach, describe, test } = require('node:test');
const { MongoClient } = require('mongodb');
const { MongoMemoryReplSet, MongoMemoryServer } = require('mongodb-memory-server-core');
const { reservePort } = require('../../support/node/ports.js');

const versionOutput = execFileSync(process.env.QUIRE_BIN, ['--version']).toString();
const binary = { systemBinary: process.env.QUIRE_BIN, version: versionOutput.match(/v(\d+\.\d+\.\d+)/)[1] };

describe('mongodb-memory-server', () => {
  let warn;
  const warnings = [];

  beforeEach(() => {
    warn = console.warn;
    warnings.length = 0;
    console.warn = (...words) => warnings.push(words.join(' '));
  });

  afterEach(() => {
    console.warn = warn;
    // The library warns about a version mismatch or an unclean shutdown.
    assert.deepEqual(warnings, []);
  });

  test('starts a server', async () => {
    const server = await MongoMemoryServer.create({ binary, instance: await onReservedPort() });
    await writeAndRead(server.getUri());
    await server.stop();
  });

  test('starts a server with authentication', async () => {
    const auth = { enable: true, customRootName: 'root', customRootPwd: 'secret' };
    const server = await MongoMemoryServer.create({ auth, binary, instance: await onReservedPort() });
    await assert.rejects(writeAndRead(server.getUri()), { code: 13 });
    await writeAndRead(server.getUri(), { auth: { username: 'root', password: 'secret' } });
    await server.stop();
  });

  test('starts a replica set', async () => {
    const instanceOpts = await Promise.all(Array.from({ length: 3 }, onReservedPort));
    const set = await MongoMemoryReplSet.create({ binary, instanceOpts, replSet: { count: 3 } });
    await writeAndRead(set.getUri(), { writeConcern: { w: 3 } });
    await set.stop();
  });
});

// By default the library finds a free port and releases it, so another process can take it before the server starts.
async function onReservedPort() {
  return { port: await reservePort() };
}

async function writeAndRead(uri, options) {
  const client = await MongoClient.connect(uri, options);
  try {
    const things = client.db('test').collection('things');
    await client.withSession(session =>
      session.withTransaction(() => things.insertOne({ _id: 1 }, { session })),
    );
    assert.deepEqual(await things.find().toArray(), [{ _id: 1 }]);
  } finally {
    await client.close();
  }
}
