// Collects per-case results and formats the report.
'use strict';

const fs = require('node:fs');
const { CLASS } = require('./requirements.js');

/** Quotes a text as an XML attribute, which cannot contain control characters. */
function attribute(text) {
  const escaped = text.replace(/\p{Cc}/gu, ' ').replace(/[<&"]/g, character => `&#${character.charCodeAt(0)};`);
  return `"${escaped}"`;
}

class Report {
  /** @param {import('./lists.js').CaseList} known cases that are known to fail */
  constructor(known) {
    this.known = known;
    this.results = [];
  }

  /**
   * @param {{area: string, file: string, description: string, status: string, ms: number,
   *   class?: string, reason?: string}} result `status` is passed, failed or skipped
   */
  add(result) {
    const reason = this.known.reasonFor(result.file, result.description);
    this.results.push({ ...result, ...(reason && { known: reason }) });
  }

  /** Returns unexpected failures, and known failures that did not fail. */
  unexpectedResults() {
    return this.results.filter(
      ({ status, known }) => (status === 'failed') !== (known !== undefined),
    );
  }

  /** Returns the known failures that passed. */
  unexpectedPasses() {
    return this.results.filter(({ status, known }) => status === 'passed' && known !== undefined);
  }

  #areas() {
    const areas = new Map();
    for (const { area, status, class: cause } of this.results) {
      if (!areas.has(area)) {
        areas.set(area, {
          passed: 0,
          failed: 0,
          skipped: 0,
          ...Object.fromEntries(Object.values(CLASS).map(name => [name, 0])),
        });
      }
      const counts = areas.get(area);
      counts[status] += 1;
      if (status === 'skipped') counts[cause] += 1;
    }
    return areas;
  }

  #table() {
    const columns = ['passed', 'failed', 'skipped', ...Object.values(CLASS)];
    const rows = [...this.#areas()];
    const total = Object.fromEntries(
      columns.map(column => [column, rows.reduce((sum, [, counts]) => sum + counts[column], 0)]),
    );
    const line = (name, cells) =>
      name.padEnd(26) +
      cells.map((cell, i) => String(cell).padStart(columns[i].length + 2)).join('');
    return [
      line('area', columns),
      ...rows.map(([area, counts]) =>
        line(
          area,
          columns.map(column => counts[column]),
        ),
      ),
      line(
        'all',
        columns.map(column => total[column]),
      ),
    ];
  }

  /** Counts the reasons for one status, most frequent first. */
  #reasons(status, reasonOf) {
    const counts = new Map();
    for (const result of this.results.filter(one => one.status === status)) {
      const reason = reasonOf(result);
      counts.set(reason, (counts.get(reason) ?? 0) + 1);
    }
    return [...counts]
      .sort((a, b) => b[1] - a[1])
      .map(([reason, n]) => `${String(n).padStart(6)}  ${reason}`);
  }

  /** Formats the report, with unexpected results last. */
  lines() {
    const lines = [...this.#table(), ''];
    const skips = this.#reasons('skipped', ({ class: cause, reason }) => `${cause}: ${reason}`);
    if (skips.length > 0) lines.push('skipped:', ...skips, '');
    const known = this.#reasons('failed', result => result.known ?? 'UNEXPECTED');
    if (known.length > 0) lines.push('failed:', ...known, '');
    for (const { file, description, status, known: reason, reason: why } of this.unexpectedResults()) {
      lines.push(
        status === 'failed'
          ? `FAILED ${file}: ${description}\n    ${why}`
          : `EXPECTED TO FAIL but ${status}: ${file}: ${description}\n    ${reason}`,
      );
    }
    return lines;
  }

  /** Writes a JUnit report, in which only unexpected results are failures. */
  writeJunit(file) {
    const unexpected = new Set(this.unexpectedResults());
    const outcome = result => {
      if (unexpected.has(result)) return `<failure message=${attribute(result.known ?? result.reason)}/>`;
      if (result.status === 'passed') return '';
      return `<skipped message=${attribute(result.known ? `known failure: ${result.known}` : result.reason)}/>`;
    };

    const cases = this.results.map(result => {
      const names = `classname=${attribute(result.file)} name=${attribute(result.description)}`;
      return `<testcase ${names} time="${result.ms / 1000}">${outcome(result)}</testcase>`;
    });
    fs.writeFileSync(file, `<testsuite name="unified">\n${cases.join('\n')}\n</testsuite>\n`);
  }

  write(file) {
    const areas = Object.fromEntries(this.#areas());
    fs.writeFileSync(file, `${JSON.stringify({ areas, cases: this.results }, null, 1)}\n`);
  }
}

module.exports = { Report };
