// A driver client that records its events and log messages during a test case.
'use strict';

const { EventEmitter, once } = require('node:events');
const { MongoClient } = require('mongodb');
const { uriWith } = require('./addresses.js');

/** Event name in the unified format -> event name in the driver. */
const EVENTS = {
  commandStartedEvent: 'commandStarted',
  commandSucceededEvent: 'commandSucceeded',
  commandFailedEvent: 'commandFailed',
  poolCreatedEvent: 'connectionPoolCreated',
  poolReadyEvent: 'connectionPoolReady',
  poolClearedEvent: 'connectionPoolCleared',
  poolClosedEvent: 'connectionPoolClosed',
  connectionCreatedEvent: 'connectionCreated',
  connectionReadyEvent: 'connectionReady',
  connectionClosedEvent: 'connectionClosed',
  connectionCheckOutStartedEvent: 'connectionCheckOutStarted',
  connectionCheckOutFailedEvent: 'connectionCheckOutFailed',
  connectionCheckedOutEvent: 'connectionCheckedOut',
  connectionCheckedInEvent: 'connectionCheckedIn',
  serverOpeningEvent: 'serverOpening',
  serverClosedEvent: 'serverClosed',
  serverDescriptionChangedEvent: 'serverDescriptionChanged',
  serverHeartbeatStartedEvent: 'serverHeartbeatStarted',
  serverHeartbeatSucceededEvent: 'serverHeartbeatSucceeded',
  serverHeartbeatFailedEvent: 'serverHeartbeatFailed',
  topologyOpeningEvent: 'topologyOpening',
  topologyClosedEvent: 'topologyClosed',
  topologyDescriptionChangedEvent: 'topologyDescriptionChanged',
};

/** Security-sensitive commands, whose events are ignored unless a case requests them. */
const SENSITIVE = new Set([
  ...['authenticate', 'saslStart', 'saslContinue', 'getnonce', 'createUser', 'updateUser'],
  ...['copydbgetnonce', 'copydbsaslstart', 'copydb'],
]);
const HELLO = new Set(['hello', 'ismaster', 'isMaster']);

const familyOf = name => {
  if (name.startsWith('command')) return 'command';
  return /^(pool|connection)/.test(name) ? 'cmap' : 'sdam';
};

const isSensitive = ({ commandName, command, reply }) => {
  if (SENSITIVE.has(commandName)) return true;
  // The driver empties redacted commands, so an empty hello was a speculative authentication.
  const body = command ?? reply;
  return HELLO.has(commandName) && body !== undefined && Object.keys(body).length === 0;
};

/** Copies the command's readConcern, which the driver mutates after sending. */
const asSent = command =>
  command.readConcern ? { ...command, readConcern: { ...command.readConcern } } : command;

class ObservedClient {
  /**
   * @param {string} uri
   * @param {object} description the entity, as the case describes it
   */
  constructor(uri, description) {
    this.id = description.id;
    this.events = [];
    this.messages = [];
    this.arrived = new EventEmitter().setMaxListeners(0);
    this.closed = false;
    this.client = new MongoClient(
      uriWith(uri, description.uriOptions ?? {}),
      this.#options(description),
    );
    this.#observe(description);
  }

  #options({ serverApi, observeLogMessages }) {
    // Skip the initial ping, so that connecting checks out no pooled connection.
    const options = { monitorCommands: true, __skipPingOnConnect: true };
    if (serverApi) options.serverApi = serverApi;
    if (observeLogMessages) {
      options.mongodbLogComponentSeverities = observeLogMessages;
      options.mongodbLogMaxDocumentLength = 1_000_000;
      options.mongodbLogPath = {
        write: ({ t: _time, c: component, s: level, ...data }) => {
          // Ignore the server selection that the driver logs while connecting.
          if (data.operation === 'handshake') return;
          this.messages.push({ component, level, data });
        },
      };
    }
    return options;
  }

  #observe(description) {
    const ignored = new Set([
      'configureFailPoint',
      ...(description.ignoreCommandMonitoringEvents ?? []),
    ]);
    for (const name of description.observeEvents ?? []) {
      if (!(name in EVENTS)) throw new Error(`no such event: ${name}`);
      this.client.on(EVENTS[name], event => {
        if (familyOf(name) === 'command') {
          if (ignored.has(event.commandName)) return;
          if (!description.observeSensitiveCommands && isSensitive(event)) return;
        }
        if (event.command) event.command = asSent(event.command);
        this.events.push({ name, family: familyOf(name), event });
        this.arrived.emit('event');
      });
    }
  }

  /** Returns the events of one family: command, cmap or sdam. */
  eventsOf(family = 'command') {
    return this.events.filter(event => event.family === family);
  }

  /** Resolves once `holds()` is true, re-evaluating it after every event. */
  async until(holds, timeoutMs, what) {
    const signal = AbortSignal.timeout(timeoutMs);
    while (!holds()) {
      try {
        await once(this.arrived, 'event', { signal });
      } catch {
        throw new Error(`timed out after ${timeoutMs} ms waiting for ${what}`);
      }
    }
  }

  /** Returns the number of checked-out connections in all pools. */
  checkedOut() {
    const servers = [...(this.client.topology?.s.servers.values() ?? [])];
    return servers.reduce((sum, server) => sum + server.pool.currentCheckedOutCount, 0);
  }

  /** Waits until every pool has `minPoolSize` connections. */
  async fillPools(minPoolSize, timeoutMs) {
    const deadline = Date.now() + timeoutMs;
    const full = () => {
      const servers = [...this.client.topology.s.servers.values()];
      return (
        servers.length > 0 &&
        servers.every(({ pool }) => pool.availableConnectionCount >= minPoolSize)
      );
    };
    while (!full()) {
      if (Date.now() > deadline) throw new Error(`pools were not filled within ${timeoutMs} ms`);
      await new Promise(resolve => setTimeout(resolve, 5));
    }
  }

  async close() {
    this.closed = true;
    await this.client.close();
  }
}

module.exports = { ObservedClient };
