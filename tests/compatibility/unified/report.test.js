'use strict';

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { CaseList } = require('./lists.js');
const { Report } = require('./report.js');

const known = () =>
  new CaseList([{ reason: 'later', cases: { 'a.json': ['fails'], 'b.json': '*' } }]);

function unexpectedResults(results) {
  const report = new Report(known());
  for (const [file, description, status] of results) {
    report.add({ area: 'area', file, description, status, class: 'server gap', ms: 1 });
  }
  return report.unexpectedResults().map(({ file, description }) => `${file}: ${description}`);
}

test('known failures and ordinary passes are expected', () => {
  assert.deepEqual(
    unexpectedResults([
      ['a.json', 'fails', 'failed'],
      ['a.json', 'other', 'passed'],
    ]),
    [],
  );
});

test('an unlisted failure is unexpected', () => {
  assert.deepEqual(unexpectedResults([['a.json', 'other', 'failed']]), ['a.json: other']);
});

for (const status of ['passed', 'skipped']) {
  test(`a known failure with status ${status} is unexpected`, () => {
    assert.deepEqual(unexpectedResults([['a.json', 'fails', status]]), ['a.json: fails']);
  });
}

test('a whole file may be known to fail', () => {
  assert.deepEqual(unexpectedResults([['b.json', 'any', 'failed']]), []);
  assert.deepEqual(unexpectedResults([['b.json', 'any', 'passed']]), ['b.json: any']);
});

test('a case cannot be listed twice', () => {
  const cases = { 'a.json': ['one'] };
  assert.throws(
    () =>
      new CaseList([
        { reason: 'x', cases },
        { reason: 'y', cases },
      ]),
    /twice/,
  );
});
