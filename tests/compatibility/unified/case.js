// Runs one unified-format test case: creates entities, runs operations and checks the outcome.
'use strict';

const { Entities } = require('./entities.js');
const { Unsupported } = require('./unsupported.js');
const { matchError } = require('./matching/errors.js');
const { matchEvents } = require('./matching/events.js');
const { matchMessages } = require('./matching/logs.js');
const { Mismatch, match, matchWhole } = require('./matching/values.js');
const { execute } = require('./operations/index.js');
const { Malformed } = require('./operations/required.js');
const { plainResult } = require('./operations/results.js');

/** State shared by the operations and checks of one test case. */
class Context {
  constructor(deployment, waitMs) {
    this.deployment = deployment;
    /** The time limit of a wait for an event or a thread. */
    this.waitMs = waitMs;
    this.entities = new Entities(deployment);
    /** Names of the fail points that the case has configured. */
    this.failPoints = new Set();
  }

  /** Runs one operation and checks its expected result or error. */
  async perform(operation, { throwOn = false } = {}) {
    let result;
    try {
      result = await execute(operation, this);
    } catch (error) {
      if (operation.object === 'testRunner') throw error;
      if ([Mismatch, Malformed, Unsupported].some(kind => error instanceof kind)) throw error;
      if (!operation.ignoreResultAndError) this.#checkError(operation, error);
      if (throwOn) throw error;
      return;
    }
    if (operation.ignoreResultAndError) return;
    this.#checkResult(operation, result);
  }

  #checkError({ name, expectError }, error) {
    if (expectError === undefined) {
      throw new Error(`${name} failed: ${error.name} ${error.message}`, { cause: error });
    }
    matchError(expectError, error, this);
  }

  #checkResult({ name, expectError, expectResult, saveResultAsEntity }, result) {
    if (expectError !== undefined) throw new Mismatch(`${name} was expected to fail, and did not`);
    if (expectResult !== undefined) match(expectResult, plainResult(result), this);
    if (saveResultAsEntity !== undefined) this.entities.keep(saveResultAsEntity, result);
  }
}

async function checkAfter({ expectEvents = [], expectLogMessages = [] }, context) {
  for (const expected of expectEvents) {
    const observed = context.entities.client(expected.client).eventsOf(expected.eventType);
    matchEvents(expected, observed, context);
  }
  for (const expected of expectLogMessages) {
    matchMessages(expected, context.entities.client(expected.client).messages, context);
  }
}

async function checkOutcome(outcome = [], context) {
  for (const { databaseName, collectionName, documents } of outcome) {
    matchWhole(
      documents,
      await context.deployment.documents(databaseName, collectionName),
      context,
    );
  }
}

async function steps(file, test, context) {
  const time = file.initialData && (await context.deployment.fill(file.initialData));
  await context.entities.create(file.createEntities ?? []);
  if (time) for (const session of context.entities.sessions()) session.advanceClusterTime(time);
  for (const operation of test.operations) await context.perform(operation);
  // Check events before closing the clients, because closing emits more.
  await checkAfter(test, context);
  await checkOutcome(test.outcome, context);
}

async function within(timeoutMs, work) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`timed out after ${timeoutMs} ms`)), timeoutMs);
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Runs a test case. Rejects with the reason if it fails. */
async function runCase(file, test, deployment, { caseMs, waitMs }) {
  await deployment.settle();
  const context = new Context(deployment, waitMs);
  try {
    await within(caseMs, steps(file, test, context));
  } finally {
    await deployment.switchOff(context.failPoints);
    await context.entities.close();
    // An open transaction would block the next case.
    await deployment.killAllSessions();
  }
}

module.exports = { runCase };
