// Command line of the unified test format runner. Runs spec files with the official Node.js driver
// against existing servers (--uri) or a new three-member replica set, and compares the results with
// known.json.
'use strict';

const { parseArgs } = require('node:util');
const { ReplicaSet } = require('../../support/node/replica_set.js');
const { AREAS, DEFAULT } = require('./areas.js');
const { Deployment } = require('./deployment.js');
const { CaseList } = require('./lists.js');
const { Report } = require('./report.js');
const { Suite } = require('./suite.js');

const USAGE = `usage: run.js [options]
  --files DIRECTORY  PyMongo's test/
  --uri URI          servers to test (default: a new three-member replica set of QUIRE_BIN)
  --only AREAS       comma-separated areas to run, from
                     ${Object.keys(AREAS).join(' ')}
                     (default: all except csot)
  --except AREAS     comma-separated areas to omit
  --match REGEXP     run only cases whose "file: description" matches
  --json FILE        write all results to FILE
  --junit FILE       write a JUnit report to FILE
  --known FILE       list of known failures (default: known.json), or "none"
  --prune            remove passing cases from the list of known failures
  --verbose          print a line for every case
`;

function settings() {
  const { values } = parseArgs({
    options: {
      files: { type: 'string' },
      uri: { type: 'string' },
      only: { type: 'string' },
      except: { type: 'string' },
      junit: { type: 'string' },
      match: { type: 'string' },
      json: { type: 'string' },
      known: { type: 'string', default: 'known.json' },
      prune: { type: 'boolean', default: false },
      verbose: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  const areas = values.only?.split(',') ?? DEFAULT;
  const omitted = values.except?.split(',') ?? [];
  const unknown = [...areas, ...omitted].filter(area => !(area in AREAS));
  if (unknown.length > 0) throw new Error(`no such area: ${unknown.join(', ')}`);
  return { ...values, areas: areas.filter(area => !omitted.includes(area)) };
}

async function test(options, uri) {
  const known = options.known === 'none' ? CaseList.empty() : CaseList.read(options.known);
  const report = new Report(known);
  const deployment = await new Deployment(uri).open();
  try {
    const suite = new Suite(deployment, report, CaseList.read('driver.json'), {
      matching: options.match && new RegExp(options.match),
      verbose: options.verbose,
    });
    for (const area of options.areas) await suite.runArea(options.files, area);
  } finally {
    await deployment.close();
  }
  return report;
}

async function main() {
  const options = settings();
  if (options.help || options.files === undefined) {
    console.error(USAGE);
    return options.help ? 0 : 2;
  }
  const members =
    options.uri === undefined && new ReplicaSet({ parameters: ['enableTestCommands=1', 'quireSearchEnabled=false'] });
  try {
    if (members) await members.start();
    const report = await test(options, options.uri ?? members.uri);
    console.log(report.lines().join('\n'));
    if (options.json) report.write(options.json);
    if (options.junit) report.writeJunit(options.junit);
    if (options.prune) CaseList.prune(options.known, report.unexpectedPasses());
    return report.unexpectedResults().length === 0 && report.results.length > 0 ? 0 : 1;
  } finally {
    if (members) await members.destroy();
  }
}

main().then(
  code => process.exit(code),
  error => {
    console.error(error);
    process.exit(2);
  },
);
