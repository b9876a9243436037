// Parse Server mounted in Express, as in its quick start guide.
'use strict';

// Must be set before loading Parse Server, which otherwise creates a log directory.
process.env.PARSE_SERVER_LOGS_FOLDER = 'null';

const { once } = require('node:events');
const express = require('express');
const Parse = require('parse/node');
const { ParseServer } = require('parse-server');

class Application {
  /** @param {string} databaseURI */
  constructor(databaseURI) {
    this.databaseURI = databaseURI;
  }

  /** Starts the server and points the Parse SDK at it. */
  async open() {
    const app = express();
    this.http = app.listen(0, '127.0.0.1');
    await once(this.http, 'listening');
    const serverURL = `http://127.0.0.1:${this.http.address().port}/parse`;
    this.server = new ParseServer({
      databaseURI: this.databaseURI,
      appId: 'myAppId',
      masterKey: 'myMasterKey',
      serverURL,
      allowClientClassCreation: true,
      logLevel: 'error',
    });
    await this.server.start();
    // handleShutdown closes this HTTP server.
    this.server.server = this.http;
    app.use('/parse', this.server.app);
    Parse.initialize('myAppId', undefined, 'myMasterKey');
    Parse.serverURL = serverURL;
  }

  async close() {
    this.http?.closeAllConnections();
    await this.server?.handleShutdown();
  }
}

module.exports = { Application };
