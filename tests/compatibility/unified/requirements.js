// Evaluates runOnRequirements and classifies why a case is skipped.
'use strict';

const numbersOf = version => version.split('-')[0].split('.').map(Number);

function compareVersions(left, right) {
  const [a, b] = [numbersOf(left), numbersOf(right)];
  // Missing version components count as zero (the files write a maximum of 4.2 as 4.2.99).
  for (let index = 0; index < 3; index++) {
    const difference = (a[index] ?? 0) - (b[index] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}

/** Causes of a skipped case. */
const CLASS = {
  requirement: 'requirement of the case',
  driver: 'driver lacks it',
  gap: 'server gap',
};

const sameParameter = (expected, actual) =>
  typeof expected === 'boolean' || typeof actual === 'boolean'
    ? Boolean(expected) === Boolean(actual)
    : expected === actual;

/** Requirement name -> check that returns false if met, or else [cause, reason]. */
const CHECKS = {
  minServerVersion: (wanted, { version }) =>
    compareVersions(version, wanted) < 0 && [CLASS.requirement, `server ${wanted} or newer`],
  maxServerVersion: (wanted, { version }) =>
    compareVersions(version, wanted) > 0 && [CLASS.requirement, `server ${wanted} or older`],
  topologies: (wanted, { topology }) =>
    !wanted.includes(topology) && [CLASS.requirement, `topology ${wanted.join(' or ')}`],
  serverless: wanted => wanted === 'require' && [CLASS.requirement, 'serverless'],
  dsc: wanted => wanted === 'require' && [CLASS.requirement, 'disaggregated storage'],
  csfle: wanted => wanted && [CLASS.driver, 'client-side encryption'],
  auth: (wanted, { authenticates }) =>
    wanted !== authenticates &&
    (wanted ? [CLASS.gap, 'access control'] : [CLASS.requirement, 'no access control']),
  authMechanism: wanted => [CLASS.gap, `authentication by ${wanted}`],
  serverParameters(wanted, { parameters }) {
    for (const [name, value] of Object.entries(wanted)) {
      if (sameParameter(value, parameters[name])) continue;
      // A missing parameter is a server gap; a different value is a configuration choice.
      const own = name in parameters ? CLASS.requirement : CLASS.gap;
      return [own, `${name}=${value}`];
    }
    return false;
  },
};

const SEVERITY = [CLASS.gap, CLASS.driver, CLASS.requirement];

/** Returns what one alternative lacks, or undefined if it is met. */
function lackOf(alternative, deployment) {
  const lacks = Object.entries(alternative)
    .map(([name, wanted]) => {
      if (!(name in CHECKS)) throw new Error(`unknown requirement: ${name}`);
      return CHECKS[name](wanted, deployment);
    })
    .filter(Boolean);
  if (lacks.length === 0) return undefined;
  // If the case does not apply to this deployment, that takes precedence over other causes.
  lacks.sort(([a], [b]) => SEVERITY.indexOf(b) - SEVERITY.indexOf(a));
  return { class: lacks[0][0], reason: `needs ${lacks.map(([, what]) => what).join(', ')}` };
}

/**
 * Returns undefined if any alternative is met. Otherwise returns the closest one's deficiency,
 * preferring a server gap over an inapplicable requirement.
 */
function unmetRequirement(alternatives, deployment) {
  if (alternatives === undefined) return undefined;
  const lacks = alternatives.map(alternative => lackOf(alternative, deployment));
  if (lacks.some(lack => lack === undefined)) return undefined;
  return lacks.sort((a, b) => SEVERITY.indexOf(a.class) - SEVERITY.indexOf(b.class))[0];
}

module.exports = { CLASS, unmetRequirement };
