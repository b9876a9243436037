// Listeners that record a client's command and connection pool events.
'use strict';

/** Records the commands that a client sends, except configureFailPoint. */
class Commands {
  constructor(client) {
    this.clear();
    client.on('commandStarted', ({ commandName, command, requestId }) => {
      if (commandName === 'configureFailPoint') return;
      this.sent.push({ name: commandName, command, requestId, reply: undefined });
    });
    client.on('commandSucceeded', ({ requestId, reply }) => this.#answered(requestId, reply));
    // A network error has no reply.
    client.on('commandFailed', ({ requestId, failure }) =>
      this.#answered(requestId, failure.errorResponse ?? null),
    );
  }

  #answered(requestId, reply) {
    const sent = this.sent.find(one => one.requestId === requestId);
    if (sent) sent.reply = reply;
  }

  clear() {
    this.sent = [];
  }

  names() {
    return this.sent.map(({ name }) => name);
  }

  replies() {
    return this.sent.map(({ reply }) => reply);
  }

  /** Returns the txnNumber of each command, or undefined where it has none. */
  numbers() {
    return this.sent.map(({ command }) => command.txnNumber && Number(command.txnNumber));
  }
}

/** Counts pool clears and new connections. */
class Pools {
  constructor(client) {
    this.cleared = 0;
    this.created = 0;
    client.on('connectionPoolCleared', () => (this.cleared += 1));
    client.on('connectionCreated', () => (this.created += 1));
  }

  counts() {
    return { cleared: this.cleared, created: this.created };
  }
}

module.exports = { Commands, Pools };
