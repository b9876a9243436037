// Derives connection strings from the deployment's, preserving its credentials and TLS options.
'use strict';

function read(uri) {
  const [, login = '', hosts, query = ''] =
    /^mongodb:\/\/([^/?]*@)?([^/?@]+)\/?(?:\?(.*))?$/.exec(uri);
  return { login, hosts, parameters: new URLSearchParams(query) };
}

/** Returns the connection string with a test case's `uriOptions` applied. */
function uriWith(uri, options) {
  const { login, hosts, parameters } = read(uri);
  for (const [name, value] of Object.entries(options)) {
    parameters.set(name, typeof value === 'object' ? JSON.stringify(value) : String(value));
  }
  // A direct connection allows only one host.
  const seeds = options.directConnection ? hosts.split(',')[0] : hosts;
  return `mongodb://${login}${seeds}/?${parameters}`;
}

/** Returns a connection string for a direct connection to one member. */
function uriTo(uri, address) {
  const { login, parameters } = read(uri);
  parameters.delete('replicaSet');
  parameters.set('directConnection', 'true');
  return `mongodb://${login}${address}/?${parameters}`;
}

module.exports = { uriTo, uriWith };
