// The connection pool and the logged-in user. The password stays in this page's memory.
import { Connection } from "./connection.js";
import { authenticate } from "./scram.js";

const IDLE_MAX = 4;
const METADATA = {
  application: { name: "Quire console" },
  driver: { name: "quire-console", version: "1" },
  os: { type: "browser" },
};

let idle = [];
let login;

async function handshake(connection, as) {
  try {
    const saslSupportedMechs = as && `${as.database}.${as.user}`;
    const hello = await connection.run("admin", { isMaster: 1, client: METADATA, saslSupportedMechs });
    if (as) await authenticate(connection, as, hello.saslSupportedMechs);
  } catch (error) {
    connection.close();
    throw error;
  }
}

/** No other command may be running. */
export async function logIn(credentials) {
  const connection = new Connection();
  await handshake(connection, credentials);
  idle.forEach((it) => it.close());
  [idle, login] = [[connection], credentials];
}

/** `exact` names the reply's fields that keep their BSON types. `signal` interrupts the command. */
export async function run(database, command, { exact, signal } = {}) {
  signal?.throwIfAborted();
  idle = idle.filter((it) => !it.isClosed);
  const pooled = idle.pop();
  const connection = pooled ?? new Connection();
  const close = () => connection.close();
  signal?.addEventListener("abort", close);
  try {
    if (!pooled) await handshake(connection, login);
    return await connection.run(database, command, exact);
  } finally {
    signal?.removeEventListener("abort", close);
    if (idle.push(connection) > IDLE_MAX) idle.shift().close();
  }
}

export const admin = (command, options) => run("admin", command, options);

/** Yields the batches of a cursor with their exact types, and closes the cursor if the caller stops early. */
export async function* batches(database, command, { signal, batchSize } = {}) {
  const options = { signal, exact: ["id", "firstBatch", "nextBatch"] };
  let { cursor } = await run(database, command, options);
  const collection = cursor.ns.slice(database.length + 1);
  try {
    for (;;) {
      yield { documents: cursor.firstBatch ?? cursor.nextBatch, hasMore: !cursor.id.isZero() };
      if (cursor.id.isZero()) return;
      ({ cursor } = await run(database, { getMore: cursor.id, collection, batchSize }, options));
    }
  } finally {
    // If this fails, the cursor times out.
    if (!cursor.id.isZero()) run(database, { killCursors: collection, cursors: [cursor.id] }).catch(() => {});
  }
}

export async function readAll(database, command) {
  const all = [];
  for await (const { documents } of batches(database, command)) all.push(documents);
  return all.flat();
}
