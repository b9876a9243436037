// Socket.IO servers, each with a listening client. They exchange events through a
// collection that all of them watch.
'use strict';

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { createServer } = require('node:http');
const { setTimeout: delay } = require('node:timers/promises');
const { createAdapter } = require('@socket.io/mongo-adapter');
const { Server } = require('socket.io');
const { io: connect } = require('socket.io-client');

const TIMEOUT_MS = 60_000;

/** Polls until the condition holds. */
async function until(condition, what) {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`timed out after ${TIMEOUT_MS} ms waiting for ${what}`);
    await delay(50);
  }
}

class Peer {
  constructor(name, client) {
    this.name = name;
    this.client = client;
    this.events = client.db('socketio').collection('events');
    /**
     * The numbers that this peer emitted, and those that its listener received from any peer.
     */
    this.sent = [];
    this.received = [];
    this.signals = new Set();
  }

  async open() {
    const http = createServer();
    this.io = new Server(http, {
      adapter: createAdapter(this.events, { uid: this.name }),
      connectionStateRecovery: {},
    });
    await once(http.listen(0, '127.0.0.1'), 'listening');
    const address = `http://127.0.0.1:${http.address().port}`;
    this.listener = connect(address, { transports: ['websocket'] });
    this.listener.on('signal', signal => this.signals.add(signal));
    this.listener.on('number', number => {
      this.received.push(number);
      if (number === this.sent.at(-1)) this.onEcho();
    });
    await until(() => this.listener.connected, `a client of ${this.name}`);
  }

  /**
   * Broadcasts the next number. Resolves when the peer's own listener receives it, after the
   * database write.
   */
  emitNext() {
    const number = `${this.name} ${this.sent.length}`;
    this.sent.push(number);
    return new Promise((resolve, reject) => {
      const lost = () => reject(new Error(`${number} was not written within ${TIMEOUT_MS} ms`));
      const timer = setTimeout(lost, TIMEOUT_MS);
      this.onEcho = () => {
        clearTimeout(timer);
        resolve();
      };
      this.io.emit('number', number);
    });
  }

  async close() {
    this.listener?.close();
    await this.io?.close();
    await this.client.close();
  }
}

/**
 * Barrier: waits until every listener has received this marker, and thus all earlier events, from
 * every peer.
 */
async function barrier(peers, label) {
  const signals = peers.map(({ name }) => `${name}: ${label}`);
  await until(() => {
    peers.forEach(({ io }, index) => io.emit('signal', signals[index]));
    return peers.every(({ signals: received }) => signals.every(signal => received.has(signal)));
  }, `every listener to receive "${label}"`);
}

/** Has every peer emit numbers before, during and after `disruption`. */
async function emitDuring(peers, disruption) {
  let isOver = false;
  const emitting = peers.map(async peer => {
    while (!isOver) await peer.emitNext();
  });
  const someMore = async () => {
    const goals = peers.map(({ sent }) => sent.length + 50);
    await until(() => peers.every(({ sent }, index) => sent.length >= goals[index]), 'numbers');
  };
  const rest = async () => {
    try {
      await someMore();
      await disruption();
      await someMore();
    } finally {
      isOver = true;
    }
  };
  await Promise.all([rest(), ...emitting]);
}

/** Checks the received events against the collection: none lost, duplicated or reordered. */
async function check(peers, label) {
  await barrier(peers, label);
  const numbers = { 'data.packet.data.0': 'number' };
  const written = await peers[0].events.find(numbers).sort({ $natural: 1 }).toArray();
  const writtenBy = isMeant =>
    written.filter(({ uid }) => isMeant(uid)).map(({ data }) => data.packet.data[1]);
  for (const { name, sent, received } of peers) {
    assert.deepEqual(writtenBy(uid => uid === name), sent, `events sent by ${name}, ${label}`);
    const own = new Set(sent);
    const ofOthers = received.filter(number => !own.has(number));
    assert.deepEqual(ofOthers, writtenBy(uid => uid !== name), `events received by ${name}, ${label}`);
  }
}

module.exports = { Peer, check, barrier, emitDuring, until };
