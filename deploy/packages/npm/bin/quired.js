#!/usr/bin/env node
// Runs the server with this process's arguments, and exits with its status.
'use strict';

const { spawn } = require('node:child_process');
const { binary } = require('../lib/binary.js');

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'];

const child = spawn(binary(), process.argv.slice(2), { stdio: 'inherit' });
for (const signal of SIGNALS) {
  process.on(signal, () => {
    // A terminal signals both processes, and a second signal would make the server exit immediately.
    if (signal === 'SIGTERM' || !process.stdin.isTTY) {
      child.kill(signal);
    }
  });
}
child.on('error', error => {
  console.error(`quired: ${error.message}`);
  process.exit(1);
});
child.on('exit', (code, signal) => {
  if (signal === null) {
    process.exit(code);
  }
  SIGNALS.forEach(name => process.removeAllListeners(name));
  process.kill(process.pid, signal);
});
