// Multiplies the durations in a test case by the same factor.
//
// The cases on timeouts race a client timer against a blocked command, with as little as 5 ms between the
// two. If the machine pauses the client or the server for longer than that, the wrong one wins. A case's
// result depends only on the order of its durations, so a stretched case tests the same with a wider margin.
'use strict';

// Write concern timeouts are left alone, because the driver sends a constant one with a retried commit.
const DURATION = /(?<!^wTimeout)MS$|^ms$/;
/** A duration inside the JavaScript of `$where`. */
const SLEEP = /(?<=\bsleep\()\d+/g;

const NETWORK_TIMEOUTS = ['socketTimeoutMS', 'connectTimeoutMS'];
/** The time that a majority write may take while other tests keep the disk busy. */
const MIN_NETWORK_TIMEOUT_MS = 2_000;

function stretch(value, factor, isDuration = false) {
  if (typeof value === 'number') return isDuration ? value * factor : value;
  if (typeof value === 'string') return value.replace(SLEEP, ms => ms * factor);
  if (Array.isArray(value)) return value.map(element => stretch(element, factor));
  if (value === null || Object.getPrototypeOf(value) !== Object.prototype) return value;
  // An operator such as `$$lte` applies to the field that contains it.
  const holdsDuration = name => (name.startsWith('$$') ? isDuration : DURATION.test(name));
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [name, stretch(field, factor, holdsDuration(name))]),
  );
}

/** Returns the smallest whole factor that raises every network timeout in `value` to the minimum. */
function networkTimeoutFactor(value) {
  if (typeof value !== 'object' || value === null) return 1;

  let factor = 1;
  for (const [name, field] of Object.entries(value)) {
    // Zero disables a timeout.
    const isTimeout = NETWORK_TIMEOUTS.includes(name) && field > 0;
    const needed = isTimeout ? Math.ceil(MIN_NETWORK_TIMEOUT_MS / field) : networkTimeoutFactor(field);
    factor = Math.max(factor, needed);
  }
  return factor;
}

module.exports = { networkTimeoutFactor, stretch };
