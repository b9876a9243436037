// Starts the server through the HTTP API of mongo-orchestration, as MongoDB's driver test suites
// do. It runs a binary named mongod without access control, adds a user, and restarts it with
// access control.
'use strict';

const assert = require('node:assert/strict');
const { execFileSync, spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { after, before, describe, test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { MongoClient } = require('mongodb');
const { reservePort } = require('../../support/node/ports.js');

const python = process.env.QUIRE_ORCHESTRATION;

// The parameters that the driver test suites use.
const procParams = { ipv6: true, bind_ip: 'localhost,::1', logappend: true, journal: true };
const user = { login: 'bob', password: 'pwd123', auth_key: 'secret' };

describe('mongo-orchestration', () => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'quire-test-'));
  let address, certificates, orchestration;

  before(async () => {
    const found = 'import mongo_orchestration as found; print(found.__path__[0])';
    certificates = path.join(execFileSync(python, ['-c', found]).toString().trim(), 'lib');
    fs.symlinkSync(process.env.QUIRE_BIN, path.join(directory, 'mongod'));
    const config = path.join(directory, 'orchestration.config');
    fs.writeFileSync(config, JSON.stringify({ releases: { default: directory } }));
    const port = await reservePort();
    const words = ['-m', 'mongo_orchestration.server', 'start', '--no-fork', '-e', 'default', '-f', config];
    const env = { ...process.env, MONGO_ORCHESTRATION_TMP: directory };
    const options = { cwd: directory, env, stdio: 'ignore' };
    orchestration = spawn(python, [...words, '--bind=127.0.0.1', `--port=${port}`], options);
    address = `http://127.0.0.1:${port}/v1`;
    while (!(await fetch(address).catch(() => false))) {
      assert.equal(orchestration.exitCode, null);
      await sleep(20);
    }
  });

  after(async () => {
    // mongo-orchestration stops its servers before exiting.
    orchestration.kill();
    await once(orchestration, 'exit');
    fs.rmSync(directory, { recursive: true });
  });

  const server = { name: 'mongod', procParams };
  const members = [{}, {}, { arbiterOnly: true }].map(rsParams => ({ procParams, rsParams }));

  test('starts a server', () => start('servers', server));

  test('starts a server with authentication and TLS', () =>
    start('servers', { ...server, ...user, sslParams: encryption() }));

  test('starts a replica set', () => start('replica_sets', { id: 'plain', members }));

  test('starts a replica set with authentication and TLS', () =>
    start('replica_sets', { id: 'secured', members, ...user, sslParams: encryption() }));

  function encryption() {
    return {
      sslMode: 'requireSSL',
      sslPEMKeyFile: path.join(certificates, 'server.pem'),
      sslCAFile: path.join(certificates, 'ca.pem'),
      sslWeakCertificateValidation: true,
    };
  }

  async function start(kind, request) {
    const answer = await fetch(`${address}/${kind}`, { method: 'POST', body: JSON.stringify(request) });
    const responseText = await answer.text();
    assert.equal(answer.status, 200, responseText);
    const started = JSON.parse(responseText);
    const options = request.sslParams && { tls: true, tlsCAFile: request.sslParams.sslCAFile };
    const uri = started.mongodb_auth_uri ?? started.mongodb_uri;
    const client = await MongoClient.connect(uri, options);
    try {
      const things = client.db('test').collection('things');
      await things.insertOne({ _id: 1 }, { writeConcern: { w: 'majority' } });
      assert.deepEqual(await things.find().toArray(), [{ _id: 1 }]);
    } finally {
      await client.close();
    }
    const ended = await fetch(`${address}/${kind}/${started.id}`, { method: 'DELETE' });
    assert.equal(ended.status, 204);
  }
});
