// Starts a MongoDB-compatible server for tests, and controls its data and clock.
'use strict';

const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { createInterface } = require('node:readline');
const { binary } = require('./binary.js');

/** The id of the log message "Waiting for connections". */
const WAITING_FOR_CONNECTIONS = '"id":23016,';

/** The number of log lines that a startup error includes. */
const LINES_SHOWN = 20;

class Quired {
  constructor(child, port) {
    this.port = port;
    this.uri = `mongodb://127.0.0.1:${port}/`;
    this._child = child;
  }

  /** Stops the server, and waits for it to exit. */
  async stop() {
    const child = this._child;
    if (child.exitCode === null && child.signalCode === null) {
      const exited = once(child, 'exit');
      child.ref();
      child.kill('SIGTERM');
      await exited;
    }
  }
}

/**
 * Starts a server, and waits until it accepts connections. The server keeps its data in memory unless `dbpath` is set,
 * and exits when this process exits or is killed.
 */
async function start({ port = 0, dbpath, args = [] } = {}) {
  const storage = dbpath ? ['--dbpath', dbpath] : ['--storageEngine', 'inMemory'];
  const argv = ['--port', String(port), '--bind_ip', '127.0.0.1', '--nounixsocket', ...storage];
  argv.push('--setParameter', 'enableTestCommands=1', '--endWithInput', ...args);
  const child = spawn(binary(), argv, { stdio: 'pipe' });
  const last = [];
  const announced = new Promise((resolve, reject) => {
    for (const stream of [child.stdout, child.stderr]) {
      createInterface({ input: stream }).on('line', line => {
        if (line.includes(WAITING_FOR_CONNECTIONS)) {
          resolve(JSON.parse(line).attr.port);
        }
        last.push(line);
        last.splice(0, last.length - LINES_SHOWN);
      });
    }
    child.once('error', reject);
    // By the 'close' event, all output has been read.
    child.once('close', code => {
      reject(new Error(`quired exited during startup with code ${code}:\n${last.join('\n')}`));
    });
  });
  const started = new Quired(child, await announced);
  // A server that was not stopped must not keep this process alive.
  for (const handle of [child, child.stdin, child.stdout, child.stderr]) {
    handle.unref();
  }
  return started;
}

/**
 * Returns the test commands (snapshots, clock, random seed) for a `MongoClient` or a Mongoose connection.
 */
function control(client) {
  const driver = typeof client.getClient === 'function' ? client.getClient() : client;
  const run = command => driver.db('admin').command(command);
  return {
    snapshot: (name = 'clean') => run({ quireSnapshot: name }),
    restore: (name = 'clean', options = {}) => run({ quireRestore: name, ...options }),
    dropSnapshot: (name = 'clean') => run({ quireDropSnapshot: name }),
    fork: (from, to, options = {}) => run({ quireFork: from, to, ...options }),
    advance: milliseconds => run({ quireClock: 1, advanceMS: milliseconds }),
    setTime: (now, options = {}) => run({ quireClock: 1, now, ...options }),
    resetTime: () => run({ quireClock: 1, reset: true }),
    expire: () => run({ quireExpire: 1 }),
    seed: number => run({ quireSeed: number }),
  };
}

module.exports = { binary, control, start };
