// Ports that no concurrent test can take.
'use strict';

const { once } = require('node:events');
const net = require('node:net');

/**
 * Returns a port that the kernel assigns to no other socket until this process exits.
 *
 * The reservation is an idle connection that was accepted on the port. A server that sets
 * SO_REUSEADDR can still listen there, also after a restart.
 */
async function reservePort() {
  const listener = net.createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const { port } = listener.address();

  const client = net.connect(port, '127.0.0.1');
  const [accepted] = await once(listener, 'connection');
  listener.close();

  // The connection must not keep the process alive.
  client.unref();
  accepted.unref();
  return port;
}

module.exports = { reservePort };
