// Matches observed events against `expectEvents`.
'use strict';

const { Mismatch, matchField, shown } = require('./values.js');

/** The wtimeout that the driver adds to commit and abort on its own. */
const DRIVERS_LIMIT_MS = 10_000;

/** Returns the command without a wtimeout that the driver added on its own. */
function withoutOwnLimit(command, expected) {
  const ends = command.commitTransaction ?? command.abortTransaction;
  const { w, wtimeout } = expected.writeConcern ?? {};
  const isOwn = ends && w !== undefined && wtimeout === undefined;
  if (!isOwn || command.writeConcern?.wtimeout !== DRIVERS_LIMIT_MS) return command;
  return { ...command, writeConcern: { ...command.writeConcern, wtimeout: undefined } };
}

/** Expected field name -> accessor on the driver's event. */
const READERS = {
  command: (event, expected) => withoutOwnLimit(event.command, expected),
  reply: event => event.reply,
  commandName: event => event.commandName,
  databaseName: event => event.databaseName,
  reason: event => event.reason,
  awaited: event => event.awaited,
  interruptInUseConnections: event => event.interruptInUseConnections,
  hasServiceId: event => event.serviceId != null,
  hasServerConnectionId: event => event.serverConnectionId != null,
  previousDescription: event => ({ type: event.previousDescription.type }),
  newDescription: event => ({ type: event.newDescription.type }),
};

/** Throws a Mismatch unless this observed event is the expected one. */
function matchEvent(expected, observed, context) {
  const [[name, fields]] = Object.entries(expected);
  if (observed.name !== name) {
    throw new Mismatch(`expected ${name}, found ${observed.name}`);
  }
  for (const [field, value] of Object.entries(fields)) {
    const read = READERS[field];
    if (read === undefined) throw new Error(`unsupported field of ${name}: ${field}`);
    matchField(field, value, read(observed.event, value), context);
  }
}

function isEvent(expected, observed, context) {
  try {
    matchEvent(expected, observed, context);
    return true;
  } catch (error) {
    if (error instanceof Mismatch) return false;
    throw error;
  }
}

const summary = observed =>
  observed
    .map(({ name, event }) => `${name}(${event.commandName ?? event.address ?? ''})`)
    .join(' ');

/** Matches one client's events against one element of `expectEvents`. */
function matchEvents({ events: expected, ignoreExtraEvents }, observed, context) {
  const enough = ignoreExtraEvents
    ? observed.length >= expected.length
    : observed.length === expected.length;
  if (!enough) {
    throw new Mismatch(
      `expected ${expected.length} events, found ${observed.length}: ${summary(observed)}; ` +
        `expected ${shown(expected.map(event => Object.keys(event)[0]))}`,
    );
  }
  expected.forEach((event, index) => {
    try {
      matchEvent(event, observed[index], context);
    } catch (error) {
      if (!(error instanceof Mismatch)) throw error;
      throw new Mismatch(`event ${index} of ${summary(observed)}: ${error.message}`);
    }
  });
}

module.exports = { isEvent, matchEvents };
