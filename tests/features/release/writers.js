// Usage: writers.js URI COUNT. For each input line, prints one after every writer has made progress. At the end of the
// input, checks that each write took effect once. Any error ends the process.
const assert = require("node:assert");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { MongoClient } = require("mongodb");

async function main() {
  const client = await MongoClient.connect(process.argv[2]);
  const counters = client.db("shop").collection("counters");
  const acknowledged = Array.from({ length: Number(process.argv[3]) }, (_, _id) => ({ _id, n: 0 }));
  let done = false;
  const writers = acknowledged.map(async (own) => {
    for (; !done; own.n++) await counters.updateOne({ _id: own._id }, { $inc: { n: 1 } }, { upsert: true });
  });
  for await (const _ of createInterface({ input: process.stdin })) {
    const before = structuredClone(acknowledged);
    while (before.some(({ _id, n }) => acknowledged[_id].n < n + 2)) await sleep(10);
    console.log("ok");
  }
  done = true;
  await Promise.all(writers);
  assert.deepStrictEqual(await counters.find().sort("_id").toArray(), acknowledged);
  await client.close();
}

main();
