// Server flags and client options for running a suite with authentication and TLS:
// QUIRE_SECURED=yes tests/run SUITE. Security tests configure their own.
'use strict';

// Directory with the certificates and the key file, created by tests/run.
const DIRECTORY = process.env.QUIRE_SECURED_FILES ?? '';
const IS_ENABLED = DIRECTORY !== '';

const USER = 'root';
const PASSWORD = 'secret';

/** Returns the security flags for a replica set member or a single server. */
function flags(inSet) {
  const files = { '--tlsCertificateKeyFile': 'server.pem', '--tlsCAFile': 'authority.crt' };
  if (inSet) files['--keyFile'] = 'key';
  const named = Object.entries(files).flatMap(([flag, name]) => [flag, `${DIRECTORY}/${name}`]);
  const modes = ['--auth', '--tlsMode', 'requireTLS', '--tlsAllowConnectionsWithoutCertificates'];
  return [...modes, ...named];
}

/** Returns the environment variables that create the root user on a single server. */
const rootUserEnvironment = () => ({
  MONGO_INITDB_ROOT_USERNAME: USER,
  MONGO_INITDB_ROOT_PASSWORD: PASSWORD,
});

/** Creates the root user through the localhost exception and waits until all members have it. */
async function createRootUser(first, members) {
  const admin = first.db('admin');
  const deadline = Date.now() + 30_000;
  while (!(await admin.command({ hello: 1 })).isWritablePrimary) {
    if (Date.now() > deadline) throw new Error('the new replica set has no primary');
    await new Promise(resolve => setTimeout(resolve, 20));
  }
  const roles = ['root'];
  await admin.command({ createUser: USER, pwd: PASSWORD, roles, writeConcern: { w: members } });
}

/**
 * Builds a connection string with the credentials and TLS options that the suite needs.
 *
 * @param {string} hosts
 * @param {Record<string, string>} options
 * @param {{isSecured?: boolean, authenticates?: boolean, database?: string}} way
 */
function uriOf(hosts, options = {}, { isSecured = IS_ENABLED, authenticates = true, database = '' } = {}) {
  const all = { ...options };
  if (isSecured && authenticates) all.authSource = 'admin';
  if (isSecured) Object.assign(all, { tls: 'true', tlsCAFile: `${DIRECTORY}/authority.crt` });
  const login = isSecured && authenticates ? `${USER}:${PASSWORD}@` : '';
  const query = Object.keys(all).length > 0 ? `?${new URLSearchParams(all)}` : '';
  return `mongodb://${login}${hosts}/${database}${query}`;
}

module.exports = { IS_ENABLED, rootUserEnvironment, flags, createRootUser, uriOf };
