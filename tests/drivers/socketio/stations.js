// Socket.IO servers ("stations"), each with a listening client. They exchange events through a
// collection that all of them watch.
'use strict';

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { createServer } = require('node:http');
const { setTimeout: delay } = require('node:timers/promises');
const { createAdapter } = require('@socket.io/mongo-adapter');
const { Server } = require('socket.io');
const { io: connect } = require('socket.io-client');

const PATIENCE_MS = 60_000;

/** Polls until the condition holds. */
async function until(condition, what) {
  const deadline = Date.now() + PATIENCE_MS;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`not within ${PATIENCE_MS} ms: ${what}`);
    await delay(50);
  }
}

class Station {
  constructor(name, client) {
    this.name = name;
    this.client = client;
    this.events = client.db('socketio').collection('events');
    /**
     * The numbers that this station emitted, and those that its listener received from any station.
     */
    this.told = [];
    this.heard = [];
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
      this.heard.push(number);
      if (number === this.told.at(-1)) this.cameBack();
    });
    await until(() => this.listener.connected, `a client of ${this.name}`);
  }

  /**
   * Broadcasts the next number. Resolves when the station's own listener receives it, after the
   * database write.
   */
  speak() {
    const number = `${this.name} ${this.told.length}`;
    this.told.push(number);
    return new Promise((resolve, reject) => {
      const lost = () => reject(new Error(`${number} was not written within ${PATIENCE_MS} ms`));
      const timer = setTimeout(lost, PATIENCE_MS);
      this.cameBack = () => {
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
 * every station.
 */
async function settle(stations, word) {
  const signals = stations.map(({ name }) => `${name}: ${word}`);
  await until(() => {
    stations.forEach(({ io }, place) => io.emit('signal', signals[place]));
    return stations.every(({ signals: heard }) => signals.every(signal => heard.has(signal)));
  }, `everybody hears "${word}"`);
}

/** Has every station emit numbers before, during and after `happening`. */
async function speakThrough(stations, happening) {
  let isOver = false;
  const speaking = stations.map(async station => {
    while (!isOver) await station.speak();
  });
  const someMore = async () => {
    const goals = stations.map(({ told }) => told.length + 50);
    await until(() => stations.every(({ told }, place) => told.length >= goals[place]), 'numbers');
  };
  const rest = async () => {
    try {
      await someMore();
      await happening();
      await someMore();
    } finally {
      isOver = true;
    }
  };
  await Promise.all([rest(), ...speaking]);
}

/** Checks the received events against the collection: none lost, duplicated or reordered. */
async function check(stations, word) {
  await settle(stations, word);
  const numbers = { 'data.packet.data.0': 'number' };
  const written = await stations[0].events.find(numbers).sort({ $natural: 1 }).toArray();
  const writtenBy = isMeant =>
    written.filter(({ uid }) => isMeant(uid)).map(({ data }) => data.packet.data[1]);
  for (const { name, told, heard } of stations) {
    assert.deepEqual(writtenBy(uid => uid === name), told, `what ${name} told, ${word}`);
    const own = new Set(told);
    const ofOthers = heard.filter(number => !own.has(number));
    assert.deepEqual(ofOthers, writtenBy(uid => uid !== name), `what ${name} heard, ${word}`);
  }
}

module.exports = { Station, check, settle, speakThrough, until };
