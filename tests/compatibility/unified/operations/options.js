// Translates unified-format arguments into driver options.
'use strict';

const { ReadConcern, ReadPreference, WriteConcern } = require('mongodb');
const { Malformed } = require('./required.js');

/** Argument name -> equivalent driver options. */
const TRANSLATIONS = {
  readConcern: value => ({ readConcern: ReadConcern.fromOptions({ readConcern: value }) }),
  writeConcern: value => ({ writeConcern: WriteConcern.fromOptions({ writeConcern: value }) }),
  readPreference: ({ mode, tagSets, ...rest }) => ({
    // Some files capitalise the mode, as in "Secondary".
    readPreference: new ReadPreference(mode[0].toLowerCase() + mode.slice(1), tagSets, rest),
  }),
  cursorType: value => ({
    ...(value !== 'nonTailable' && { tailable: true }),
    ...(value === 'tailableAwait' && { awaitData: true }),
  }),
  returnDocument(value) {
    if (!['Before', 'After'].includes(value))
      throw new Malformed(`returnDocument cannot be ${value}`);
    return { returnDocument: value.toLowerCase() };
  },
};

function driverOptions(options = {}) {
  const translated = {};
  for (const [name, value] of Object.entries(options)) {
    Object.assign(translated, TRANSLATIONS[name]?.(value) ?? { [name]: value });
  }
  return translated;
}

/** Translates an operation's arguments and resolves its session by name. */
function operationOptions({ session, ...options }, context) {
  const translated = driverOptions(options);
  if (session !== undefined) translated.session = context.entities.get(session);
  return translated;
}

module.exports = { driverOptions, operationOptions };
