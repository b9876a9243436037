// Finds and loads spec files in the unified test format.
'use strict';

const fs = require('node:fs');
const path = require('node:path');
const { BSON } = require('mongodb');
const { AREAS } = require('./areas.js');

/** The newest supported schema version. */
const NEWEST = [1, 30];

/** Throws if the file's schema version is unsupported. */
function requireKnownVersion({ schemaVersion }) {
  const [major, minor] = schemaVersion.split('.').map(Number);
  if (major !== NEWEST[0] || minor > NEWEST[1]) {
    throw new Error(`unsupported schema version ${schemaVersion}`);
  }
}

const isUnified = document =>
  document !== null && typeof document.schemaVersion === 'string' && Array.isArray(document.tests);

/** Yields the JSON files under a directory, recursively and sorted by name. */
function* filesBelow(root, directory) {
  const entries = fs.readdirSync(path.join(root, directory), { withFileTypes: true });
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const below = path.posix.join(directory, entry.name);
    if (entry.isDirectory()) yield* filesBelow(root, below);
    else if (entry.name.endsWith('.json')) yield below;
  }
}

function read(root, name) {
  // Relaxed mode yields native numbers, as an application would pass to the driver.
  const document = BSON.EJSON.parse(fs.readFileSync(path.join(root, name), 'utf8'), {
    relaxed: true,
  });
  return isUnified(document) ? { name, ...document } : undefined;
}

/** Loads the spec files of an area. */
function filesOf(root, area) {
  const names = AREAS[area].flatMap(directory => [...filesBelow(root, directory)]);
  return names.map(name => read(root, name)).filter(Boolean);
}

module.exports = { filesOf, requireKnownVersion };
