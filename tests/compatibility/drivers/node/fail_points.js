// Helpers that enable a fail point and always disable it afterwards.
'use strict';

/** Configures a fail point on the primary and returns how often it has been entered. */
async function configure(client, name, mode, data) {
  const command = { configureFailPoint: name, mode, ...(data && { data }) };
  return (await client.db('admin').command(command)).count;
}

/** Runs `work` with the fail point enabled. */
async function withFailPoint(client, name, mode, data, work) {
  await configure(client, name, mode, data);
  try {
    return await work();
  } finally {
    await configure(client, name, 'off');
  }
}

module.exports = { configure, withFailPoint };
