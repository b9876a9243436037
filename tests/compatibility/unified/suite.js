// Runs test cases serially, because fail points are server-wide.
'use strict';

const { MUST_FAIL } = require('./areas.js');
const { runCase } = require('./case.js');
const { filesOf, requireKnownVersion } = require('./corpus.js');
const { Unsupported } = require('./unsupported.js');
const { CLASS, unmetRequirement } = require('./requirements.js');
const { networkTimeoutFactor, stretch } = require('./stretch.js');

const CASE_MS = 60_000;
const WAIT_MS = 10_000;

/** Widens the smallest margin of the cases on timeouts from 5 ms to 100 ms. */
const STRETCH = 20;

/** Inverts the outcome in areas whose cases must fail. */
function applyMustFail(area, outcome) {
  if (!MUST_FAIL.has(area)) return outcome;
  return outcome.status === 'passed'
    ? { status: 'failed', reason: 'the case passed but is required to fail' }
    : { status: 'passed' };
}

class Suite {
  /**
   * @param {import('./deployment.js').Deployment} deployment
   * @param {import('./report.js').Report} report
   * @param {import('./lists.js').CaseList} unsupported cases that the driver cannot run
   * @param {{matching?: RegExp, verbose: boolean}} options
   */
  constructor(deployment, report, unsupported, { matching, verbose }) {
    this.deployment = deployment;
    this.report = report;
    this.unsupported = unsupported;
    this.matching = matching;
    this.verbose = verbose;
  }

  async runArea(root, area) {
    for (const file of filesOf(root, area)) {
      for (const test of file.tests) {
        const { description } = test;
        if (this.matching && !this.matching.test(`${file.name}: ${description}`)) continue;
        const started = Date.now();
        const outcome = this.#skip(file, test) ?? applyMustFail(area, await this.#runWithMargin(area, file, test));
        const result = { area, file: file.name, description, ...outcome, ms: Date.now() - started };
        this.report.add(result);
        if (this.verbose) this.#print(result);
      }
    }
  }

  #skip(file, test) {
    const reason = this.unsupported.reasonFor(file.name, test.description);
    const unmet =
      unmetRequirement(file.runOnRequirements, this.deployment) ??
      unmetRequirement(test.runOnRequirements, this.deployment) ??
      (test.skipReason && {
        class: CLASS.requirement,
        reason: `skipReason: ${test.skipReason}`,
      }) ??
      (reason && { class: CLASS.driver, reason });
    return unmet && { status: 'skipped', ...unmet };
  }

  /** Runs a case with durations that are long enough for a busy machine. */
  async #runWithMargin(area, file, test) {
    if (area !== 'csot') return this.#run(file, test, networkTimeoutFactor([file.createEntities, test]));

    // A case on `timeoutMS` (csot) is stretched only after it has failed.
    const outcome = await this.#run(file, test, 1);
    if (outcome.status !== 'failed') return outcome;
    console.log(`stretching ${file.name}: ${test.description}\n    ${outcome.reason}`);
    return this.#run(file, test, STRETCH);
  }

  async #run(file, test, factor) {
    try {
      requireKnownVersion(file);
      const waitMs = WAIT_MS * factor;
      // A wait expires before its case does, because its error says what was missing.
      const limits = { waitMs, caseMs: Math.max(CASE_MS, 2 * waitMs) };
      await runCase(stretch(file, factor), stretch(test, factor), this.deployment, limits);
      return { status: 'passed' };
    } catch (error) {
      if (error instanceof Unsupported) {
        return { status: 'skipped', class: CLASS.driver, reason: error.message };
      }
      return { status: 'failed', reason: `${error.name}: ${error.message}` };
    }
  }

  #print({ file, description, status, reason, ms }) {
    console.log(
      `${status.padEnd(8)}${String(ms).padStart(6)} ms  ${file}: ${description}` +
        (reason ? `\n                     ${reason}` : ''),
    );
  }
}

module.exports = { Suite };
