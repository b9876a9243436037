// The deployment under test: its properties, and setup and cleanup through an internal client.
'use strict';

const { MongoClient } = require('mongodb');
const { uriTo } = require('./addresses.js');

const MAJORITY = { writeConcern: { w: 'majority' } };
const CODES = { interrupted: 11601, namespaceNotFound: 26 };

const options = { serverSelectionTimeoutMS: 20_000, retryReads: true };

class Deployment {
  #client;
  /** Member address -> client with a direct connection to it. */
  #direct = new Map();

  constructor(uri) {
    this.uri = uri;
    this.#client = new MongoClient(uri, options);
  }

  /** Connects and reads the properties that runOnRequirements can test. */
  async open() {
    const admin = this.#client.db('admin');
    const hello = await admin.command({ hello: 1 });
    this.members = hello.hosts ?? [];
    this.topology = hello.setName ? 'replicaset' : hello.msg === 'isdbgrid' ? 'sharded' : 'single';
    this.version = (await admin.command({ buildInfo: 1 })).version;
    this.parameters = await admin.command({ getParameter: '*' });
    const { parsed } = await admin.command({ getCmdLineOpts: 1 });
    this.authenticates = parsed?.security?.authorization === 'enabled';
    const addresses = this.members.length > 0 ? this.members : [new URL(this.uri).host];
    for (const address of addresses) {
      this.#direct.set(address, new MongoClient(uriTo(this.uri, address), options));
    }
    return this;
  }

  async commandOn(address, command) {
    return this.#direct.get(address).db('admin').command(command);
  }

  /** Waits for a primary, because the previous case may have triggered an election. */
  async settle() {
    await this.#client.db('admin').command({ ping: 1 }, { readPreference: 'primary' });
  }

  async switchOff(failPoints) {
    for (const name of failPoints) {
      await Promise.all(
        [...this.#direct.keys()].map(address =>
          this.commandOn(address, { configureFailPoint: name, mode: 'off' }),
        ),
      );
    }
  }

  /** Kills all sessions, releasing the locks of any open transactions. */
  async killAllSessions() {
    for (const address of this.#direct.keys()) {
      try {
        await this.commandOn(address, { killAllSessions: [] });
      } catch (error) {
        // The command also interrupts itself.
        if (error.code !== CODES.interrupted) throw error;
      }
    }
  }

  /** Loads a case's initialData and returns the cluster time of the last write. */
  async fill(collections) {
    const session = this.#client.startSession();
    try {
      for (const { databaseName, collectionName, documents, createOptions } of collections) {
        const database = this.#client.db(databaseName);
        const collection = database.collection(collectionName);
        await collection.drop({ ...MAJORITY, session }).catch(error => {
          if (error.code !== CODES.namespaceNotFound) throw error;
        });
        if (createOptions || documents.length === 0) {
          await database.createCollection(collectionName, {
            ...createOptions,
            ...MAJORITY,
            session,
          });
        }
        if (documents.length > 0) await collection.insertMany(documents, { ...MAJORITY, session });
      }
      return session.clusterTime;
    } finally {
      await session.endSession();
    }
  }

  /** Reads all documents of a collection from the primary. */
  async documents(databaseName, collectionName) {
    return this.#client
      .db(databaseName)
      .collection(collectionName, { readPreference: 'primary', readConcern: { level: 'local' } })
      .find({}, { sort: { _id: 1 } })
      .toArray();
  }

  async collectionNames(databaseName) {
    const found = await this.#client
      .db(databaseName)
      .listCollections({}, { nameOnly: true })
      .toArray();
    return found.map(({ name }) => name);
  }

  async indexNames(databaseName, collectionName) {
    try {
      const indexes = await this.#client.db(databaseName).collection(collectionName).indexes();
      return indexes.map(({ name }) => name);
    } catch (error) {
      if (error.code === CODES.namespaceNotFound) return [];
      throw error;
    }
  }

  async close() {
    await Promise.all([this.#client, ...this.#direct.values()].map(client => client.close()));
  }
}

module.exports = { Deployment };
