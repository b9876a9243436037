// Converts driver results to the plain documents that test files expect.
'use strict';

/** Recursively converts Maps and class instances to plain objects. */
function plainResult(result) {
  if (result === null || typeof result !== 'object' || result._bsontype) return result;
  if (result instanceof Date || result instanceof RegExp || ArrayBuffer.isView(result))
    return result;
  if (Array.isArray(result)) return result.map(plainResult);
  const pairs = result instanceof Map ? [...result] : Object.entries(result);
  return Object.fromEntries(pairs.map(([name, value]) => [String(name), plainResult(value)]));
}

/**
 * Converts an update result, dropping the null upsertedId that the driver reports without an
 * upsert.
 */
function updateResult(result) {
  const plain = plainResult(result);
  if (plain.upsertedId === null) delete plain.upsertedId;
  return plain;
}

/** Converts a client bulk write result, dropping the redundant didUpsert field. */
function clientBulkResult(result) {
  const plain = plainResult(result);
  for (const update of Object.values(plain?.updateResults ?? {})) delete update.didUpsert;
  return plain;
}

module.exports = { clientBulkResult, plainResult, updateResult };
