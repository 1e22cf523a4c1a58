/** Finds the `streamkeeper` binary. */

const { existsSync } = require('node:fs');
const { dirname, join } = require('node:path');

const FILE = process.platform === 'win32' ? 'streamkeeper.exe' : 'streamkeeper';
const BUILD_ADVICE = '`cargo install --locked --path .` in a Streamkeeper checkout installs the binary';

/** Returns the names of the packages whose binary may run on this machine, the best first. */
const platformPackages = () => {
  // With Rosetta, one Mac can install packages with a Node.js for one architecture and run the tests with the other.
  // Windows on Arm emulates x64.
  const others = { darwin: ['arm64', 'x64'], win32: ['x64'] }[String(process.platform)] ?? [];
  return [process.arch, ...others].map((arch) => `streamkeeper-${process.platform}-${arch}`);
};

/**
 * Returns the path of a platform package's binary, if the package is installed.
 * @param {string} name
 * @param {string} version
 */
const locate = (name, version) => {
  let manifest;
  try {
    manifest = require.resolve(`${name}/package.json`);
  } catch {
    return undefined;
  }
  const found = require(manifest).version;
  if (found !== version) throw new Error(`${name} has version ${found}, but streamkeeper needs version ${version}`);
  return join(dirname(manifest), 'bin', FILE);
};

/**
 * Returns the binary to run, and what to tell the user if it cannot be started.
 * @param {string} [chosen] the path that the user has set
 */
exports.findBinary = (chosen) => {
  const bundled = join(__dirname, 'bin', FILE);
  if (chosen || existsSync(bundled)) return { path: chosen || bundled, advice: BUILD_ADVICE };
  /** @type {{ version: string, peerDependenciesMeta?: object }} */
  const { version, peerDependenciesMeta = {} } = require(join(__dirname, 'package.json'));
  const names = platformPackages().filter((name) => name in peerDependenciesMeta);
  for (const name of names) {
    const path = locate(name, version);
    if (path) return { path, advice: `install ${name} again, on this machine` };
  }
  if (names.length === 0) return { path: 'streamkeeper', advice: BUILD_ADVICE };
  const advice =
    `the package ${names[0]}, which has the binary, is not installed. Download it from the release and run ` +
    `\`npm install --save-optional ./${names[0]}-${version}.tgz\`. If package.json already lists it, delete ` +
    'node_modules, which may come from another platform, and run `npm install` without --omit=optional';
  return { path: 'streamkeeper', advice };
};
