// Starts, stops, kills and restarts a `quired` process with its own data directory.
'use strict';

const { spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const readline = require('node:readline');
const { MongoClient } = require('mongodb');
const { reservePort } = require('./ports.js');
const security = require('./security.js');

const WAITING_FOR_CONNECTIONS = 23016;

class Server {
  /** @param {string[]} flags */
  constructor(flags = [], { isSecured = security.IS_ENABLED } = {}) {
    this.flags = flags;
    this.isSecured = isSecured;
    this.directory = fs.mkdtempSync(path.join(os.tmpdir(), 'quire-test-'));
    this.port = 0;
    this.lines = [];
    this.process = null;
  }

  get address() {
    return `127.0.0.1:${this.port}`;
  }

  get uri() {
    return this.uriOf('');
  }

  /** Returns the connection string with a default database. */
  uriOf(database) {
    return security.uriOf(this.address, {}, { isSecured: this.isSecured, database });
  }

  client(options = {}) {
    return new MongoClient(this.uri, { serverSelectionTimeoutMS: 10_000, ...options });
  }

  /** Starts the process and waits until it accepts connections. */
  async start(timeoutMs = 30_000) {
    this.port ||= await reservePort();
    const flags = ['--dbpath', this.directory, '--port', String(this.port)];
    flags.push('--bind_ip', '127.0.0.1', '--nounixsocket', ...this.flags);
    const env = { ...process.env };
    if (this.isSecured) {
      const inSet = this.flags.includes('--replSet');
      flags.push(...security.flags(inSet));
      if (!inSet) Object.assign(env, security.rootUserEnvironment());
    }
    const child = spawn(process.env.QUIRE_BIN, flags, { env, stdio: ['ignore', 'pipe', 'pipe'] });
    this.process = child;
    this.exited = once(child, 'exit').then(([code, signal]) => {
      this.process = null;
      return code ?? signal;
    });
    const announced = new Promise(resolve => {
      for (const stream of [child.stdout, child.stderr]) {
        readline.createInterface({ input: stream }).on('line', line => {
          this.lines.push(line);
          if (line.includes(`"id":${WAITING_FOR_CONNECTIONS},`)) {
            resolve();
          }
        });
      }
    });
    let timer;
    const failed = new Promise((_, reject) => {
      const fail = what => reject(new Error(`${what}:\n${this.lines.slice(-50).join('\n')}`));
      timer = setTimeout(() => fail(`the server did not start within ${timeoutMs} ms`), timeoutMs);
      this.exited.then(code => fail(`the server exited with code ${code}`));
    });
    try {
      await Promise.race([announced, failed]);
    } catch (error) {
      await this.destroy();
      throw error;
    } finally {
      clearTimeout(timer);
    }
    // Avoid an unhandled rejection when the server exits later.
    failed.catch(() => {});
    return this;
  }

  /** Sends SIGTERM and returns the exit code. */
  async stop() {
    this.process.kill('SIGTERM');
    return this.exited;
  }

  /** Sends SIGKILL. */
  async kill() {
    this.process.kill('SIGKILL');
    return this.exited;
  }

  async destroy() {
    if (this.process) {
      await this.kill();
    }
    fs.rmSync(this.directory, { recursive: true, force: true });
  }
}

module.exports = { Server };
