// A local replica set of `quired` processes, three by default.
'use strict';

const { MongoClient } = require('mongodb');
const security = require('./security.js');
const { Server } = require('./server.js');

const NAME = 'rs0';

class ReplicaSet {
  /** @param {{parameters?: string[], flags?: string[], size?: number}} options */
  constructor({ parameters = [], flags = [], size = 3 } = {}) {
    const settings = parameters.flatMap(parameter => ['--setParameter', parameter]);
    const all = ['--replSet', NAME, ...settings, ...flags];
    this.members = Array.from({ length: size }, () => new Server(all));
  }

  get uri() {
    const hosts = this.members.map(({ address }) => address).join(',');
    return security.uriOf(hosts, { replicaSet: NAME });
  }

  client(options = {}) {
    return new MongoClient(this.uri, { serverSelectionTimeoutMS: 20_000, ...options });
  }

  /** Returns a client with a direct connection to one member. */
  direct(address, options = {}) {
    return new MongoClient(security.uriOf(address, { directConnection: 'true' }), options);
  }

  /** Starts the members, initiates the replica set and waits until all are readable. */
  async start() {
    await Promise.all(this.members.map(member => member.start()));
    const connectOptions = { directConnection: 'true' };
    const first = new MongoClient(security.uriOf(this.members[0].address, connectOptions, { authenticates: false }));
    try {
      const members = this.members.map(({ address }, _id) => ({ _id, host: address }));
      await first.db('admin').command({ replSetInitiate: { _id: NAME, members } });
      if (security.IS_ENABLED) await security.createRootUser(first, members.length);
    } finally {
      await first.close();
    }
    await this.waitUntilHealthy();
    return this;
  }

  /** Waits until one member is primary and all others are secondaries. */
  async waitUntilHealthy(timeoutMs = 30_000) {
    const wanted = ['PRIMARY', ...this.members.slice(1).map(() => 'SECONDARY')].join();
    const deadline = Date.now() + timeoutMs;
    const client = this.client();
    try {
      for (;;) {
        const { members } = await client.db('admin').command({ replSetGetStatus: 1 });
        if (
          members
            .map(({ stateStr }) => stateStr)
            .sort()
            .join() === wanted
        )
          return;
        if (Date.now() > deadline) {
          const states = members.map(({ name, stateStr }) => `${name} ${stateStr}`).join(', ');
          throw new Error(`the replica set was not healthy within ${timeoutMs} ms: ${states}`);
        }
        await new Promise(resolve => setTimeout(resolve, 50));
      }
    } finally {
      await client.close();
    }
  }

  async destroy() {
    await Promise.all(this.members.map(member => member.destroy()));
  }
}

module.exports = { ReplicaSet };
