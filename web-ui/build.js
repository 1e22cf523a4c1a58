// Bundles src/ and its libraries into dist/app.js and dist/app.css. Run it with `npm run build`.

import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const LIBRARIES = ['preact', 'htm', '@dagrejs/dagre', '@dagrejs/graphlib', 'uplot'];

const root = fileURLToPath(new URL('.', import.meta.url));
/** @param {string} path */
const read = (path) => readFileSync(root + path, 'utf8');

/** Returns a library's licence notice as a comment. @param {string} name */
function notice(name) {
  const { version, license } = JSON.parse(read(`node_modules/${name}/package.json`));
  const text = read(`node_modules/${name}/LICENSE`).replaceAll('\r', '').trim();
  // This project already ships the full Apache licence, so the copyright notice at its end is enough.
  return `/*! ${name} ${version}\n\n${license === 'Apache-2.0' ? text.slice(text.lastIndexOf('Copyright')) : text}\n*/`;
}

const { outputFiles, metafile } = await build({
  absWorkingDir: root,
  entryPoints: ['src/app.js'],
  outdir: 'dist',
  banner: { js: LIBRARIES.map(notice).join('\n') },
  bundle: true,
  minify: true,
  legalComments: 'none',
  metafile: true,
  write: false,
});

// The packages' third-party notices are taken from the banner. A library's own bundle can include its dependencies.
const bundled = new Set(
  Object.keys(metafile.inputs).flatMap((path) => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []),
);
for (const name of bundled) {
  const { dependencies = {} } = JSON.parse(read(`node_modules/${name}/package.json`));
  for (const dependency of Object.keys(dependencies)) bundled.add(dependency);
}
assert.deepEqual(new Set(LIBRARIES), bundled, 'LIBRARIES must name exactly the bundled packages');

// The binary embeds these files, so a new modification time would make cargo compile it again.
mkdirSync(`${root}dist`, { recursive: true });
for (const { path, contents } of outputFiles) {
  if (!existsSync(path) || !readFileSync(path).equals(contents)) writeFileSync(path, contents);
}
