// Multiplies every duration in a test case by the same factor.
//
// The cases on timeouts race a client timer against a blocked command, with as little as 5 ms between the
// two. If the machine pauses the client or the server for longer than that, the wrong one wins. A case's
// result depends only on the order of its durations, so a stretched case tests the same with a wider margin.
'use strict';

const DURATION = /MS$|^ms$|^wtimeout$/;

function stretch(value, factor, isDuration = false) {
  if (typeof value === 'number') return isDuration ? value * factor : value;
  if (Array.isArray(value)) return value.map(element => stretch(element, factor));
  if (value === null || Object.getPrototypeOf(value) !== Object.prototype) return value;
  // An operator such as `$$lte` applies to the field that contains it.
  const holdsDuration = name => (name.startsWith('$$') ? isDuration : DURATION.test(name));
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [name, stretch(field, factor, holdsDuration(name))]),
  );
}

module.exports = { stretch };
