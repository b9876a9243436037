// Starts the server through mongodb-runner, which MongoDB's tools and drivers use. It runs a binary
// named mongod.
'use strict';

const assert = require('node:assert/strict');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { after, test } = require('node:test');
const { MongoCluster } = require('mongodb-runner');

const tmpDir = fs.mkdtempSync(path.join(os.tmpdir(), 'quire-test-'));
fs.symlinkSync(process.env.QUIRE_BIN, path.join(tmpDir, 'mongod'));
after(() => fs.rmSync(tmpDir, { recursive: true }));

// The runner writes a marker to each member's `local` database and reads it back.
for (const [topology, options] of [
  ['standalone', {}],
  ['replset', { secondaries: 2 }],
]) {
  test(`mongodb-runner starts a ${topology}`, async () => {
    const cluster = await MongoCluster.start({ topology, ...options, binDir: tmpDir, tmpDir });
    try {
      assert.match(cluster.serverVersion, /^8\.0\./);
      await cluster.withClient(async client => {
        const things = client.db('test').collection('things');
        await things.insertOne({ _id: 1 });
        assert.deepEqual(await things.find().toArray(), [{ _id: 1 }]);
      });
    } finally {
      await cluster.close();
    }
  });
}
