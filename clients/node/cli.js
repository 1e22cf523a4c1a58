#!/usr/bin/env node
/**
 * Runs the binary that the fixture uses, as in `npx streamkeeper chaos -- npm test`. package.json installs this file
 * under another name, because `streamkeeper` would hide a binary on the PATH from `npm test`.
 */

const { spawn } = require('node:child_process');
const { findBinary } = require('./binary.js');

const { path, advice } = findBinary(process.env.STREAMKEEPER_BINARY);
const child = spawn(path, process.argv.slice(2), { stdio: 'inherit' });
// The binary also gets Ctrl+C from the terminal, and decides when to exit.
process.on('SIGINT', () => {});
process.on('SIGTERM', () => child.kill());
child.on('exit', (code) => (process.exitCode = code ?? 1));
child.on('error', ({ message }) => {
  process.stderr.write(`error: ${message}: ${advice}\n`);
  process.exitCode = 1;
});
