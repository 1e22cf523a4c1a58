/** An application that `streamkeeper supervise` runs as a process. */

const { spawn } = require('node:child_process');
const { createInterface } = require('node:readline');
const { checkOptions } = require('./options.js');

/**
 * @import { Application, ApplicationOptions } from './index'
 * @typedef {object} Broker
 * @property {string} binary
 * @property {string} http
 * @property {string} token
 * @property {(method: string, path: string) => Promise<{ exit_code?: number, reason?: string }>} request
 */

/**
 * @param {Broker} broker
 * @param {string[]} command
 * @param {ApplicationOptions} options
 * @returns {Promise<Application>}
 */
exports.runApplication = async (broker, command, options) => {
  const { env, cwd, restartOnFailure } = checkOptions(options, ['env', 'cwd', 'restartOnFailure']);
  if (!Array.isArray(command)) throw new TypeError("invalid command: expected an array, such as ['node', 'app.js']");
  const flags = [...(cwd ? [`--dir=${cwd}`] : []), ...(restartOnFailure ? ['--restart-on-failure'] : [])];
  const supervisor = spawn(broker.binary, ['supervise', `--http=${broker.http}`, ...flags, '--', ...command], {
    env: { ...process.env, ...env, STREAMKEEPER_HTTP_TOKEN: broker.token },
    // On Windows, a child that is not detached is killed with this process, before it can end the application.
    detached: process.platform === 'win32',
    windowsHide: true,
  });
  let errors = '';
  supervisor.stderr.setEncoding('utf8').on('data', (text) => (errors += text));
  const exited = new Promise((resolve) => supervisor.once('exit', resolve));
  const ready = await new Promise((resolve, reject) => {
    createInterface(supervisor.stdout).once('line', resolve);
    supervisor.once('error', reject).once('close', () => reject(new Error(errors.trim())));
  });
  for (const handle of [supervisor, ...supervisor.stdio]) /** @type {import('node:net').Socket} */ (handle).unref();

  const path = `/test/v1/applications/${JSON.parse(ready).id}`;
  /** @param {string} method @param {string} operation */
  const exitCode = async (method, operation) => {
    const { exit_code: code, reason } = await broker.request(method, `${path}/${operation}`);
    if (code === undefined) throw new Error(`timed out: ${reason}`);
    return code;
  };
  return {
    stop: () => exitCode('POST', 'stop'),
    kill: async () => void (await exitCode('POST', 'kill')),
    start: async () => void (await broker.request('POST', `${path}/start`)),
    waitForExit: (timeoutMs = 30_000) => exitCode('GET', `wait?timeout_ms=${Math.ceil(timeoutMs)}`),
    close: async () => {
      supervisor.ref();
      supervisor.stdin.destroy();
      await exited;
    },
  };
};
