'use strict';

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { CLASS, unmetRequirement } = require('./requirements.js');

const deployment = {
  version: '8.0.4',
  topology: 'replicaset',
  authenticates: false,
  parameters: { enableTestCommands: true, requireApiVersion: false },
};

const met = [
  ['nothing', undefined],
  ['a minimum version that is met', [{ minServerVersion: '8.0.4' }]],
  ['a version with fewer parts', [{ minServerVersion: '8.0' }]],
  ['a maximum version that is met', [{ maxServerVersion: '8.0.99' }]],
  ['one of several topologies', [{ topologies: ['single', 'replicaset'] }]],
  ['no serverless', [{ serverless: 'forbid' }]],
  ['no disaggregated storage', [{ dsc: 'forbid' }]],
  ['no encryption', [{ csfle: false }]],
  ['no access control', [{ auth: false }]],
  ['a number for a boolean', [{ serverParameters: { enableTestCommands: 1 } }]],
  ['any of several', [{ topologies: ['sharded'] }, { minServerVersion: '4.0' }]],
];

const unmet = [
  ['a newer server', [{ minServerVersion: '8.1.0' }], CLASS.requirement],
  ['an older server', [{ maxServerVersion: '4.2.99' }], CLASS.requirement],
  ['a version that must be compared numerically', [{ minServerVersion: '10.0' }], CLASS.requirement],
  ['another topology', [{ topologies: ['sharded'] }], CLASS.requirement],
  ['disaggregated storage', [{ dsc: 'require' }], CLASS.requirement],
  ['encryption', [{ csfle: true }], CLASS.driver],
  ['access control', [{ auth: true }], CLASS.gap],
  ['another value', [{ serverParameters: { requireApiVersion: true } }], CLASS.requirement],
  ['an unknown parameter', [{ serverParameters: { other: true } }], CLASS.gap],
  [
    'a topology beside access control',
    [{ auth: true, topologies: ['sharded'] }],
    CLASS.requirement,
  ],
  [
    'the alternative that only the server lacks',
    [{ topologies: ['sharded'] }, { auth: true }],
    CLASS.gap,
  ],
];

for (const [what, alternatives] of met) {
  test(`${what}: met`, () => {
    assert.equal(unmetRequirement(alternatives, deployment), undefined);
  });
}

for (const [what, alternatives, cause] of unmet) {
  test(`${what}: not met`, () => {
    assert.equal(unmetRequirement(alternatives, deployment).class, cause);
  });
}

test('an unknown requirement is an error', () => {
  assert.throws(() => unmetRequirement([{ weather: 'fine' }], deployment), /unknown requirement: weather/);
});
