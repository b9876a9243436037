// Dispatches a test operation by the class of its target entity.
'use strict';

const {
  AbstractCursor,
  ChangeStream,
  ClientSession,
  Collection,
  Db,
  GridFSBucket,
} = require('mongodb');
const { ObservedClient } = require('../observed_client.js');
const { UNSUPPORTED_OPERATIONS, Unsupported } = require('../unsupported.js');
const { requireArguments } = require('./required.js');
const testRunner = require('./test_runner.js');

/** Class of an object -> its operations: name -> (object, arguments, context) -> result. */
const FAMILIES = [
  [ObservedClient, require('./client.js')],
  [Db, require('./database.js')],
  [Collection, require('./collection.js')],
  [ClientSession, require('./session.js')],
  [GridFSBucket, require('./bucket.js')],
  [AbstractCursor, require('./cursor.js')],
  [ChangeStream, require('./cursor.js')],
];

/** Executes an operation and returns or throws the driver's result. */
async function execute({ name, object, arguments: args = {} }, context) {
  if (object === 'testRunner') {
    if (!(name in testRunner)) throw new Error(`this runner has no operation ${name}`);
    return testRunner[name](args, context);
  }
  const target = context.entities.get(object);
  const family = FAMILIES.find(([kind]) => target instanceof kind);
  if (family === undefined) throw new Error(`entity ${object} (${typeof target}) supports no operations`);
  const [kind, operations] = family;
  if (name in operations) {
    requireArguments(name, args);
    return operations[name](target, args, context);
  }
  const lack = UNSUPPORTED_OPERATIONS[`${kind.name}.${name}`];
  if (lack === undefined) throw new Error(`this runner has no operation ${kind.name}.${name}`);
  throw new Unsupported(lack);
}

module.exports = { execute };
