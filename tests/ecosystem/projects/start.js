// Measures server startup time through mongodb-memory-server.
'use strict';

const { MongoMemoryServer } = require('mongodb-memory-server-core');

async function main() {
  const binary = { systemBinary: process.env.MONGOMS_SYSTEM_BINARY, version: process.env.MONGOMS_VERSION };
  const taken = [];
  for (let round = 0; round < 9; round++) {
    const since = performance.now();
    const server = await MongoMemoryServer.create({ binary });
    taken.push(performance.now() - since);
    await server.stop();
  }
  taken.sort((a, b) => a - b);
  console.log(`mongodb-memory-server start time: median ${taken[4].toFixed()} ms, minimum ${taken[0].toFixed()} ms`);
}

main();
