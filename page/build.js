// Makes the libraries beside this file from the versions in package.json, each with its licences: `npm run vendor`.

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const here = fileURLToPath(new URL('.', import.meta.url));
/** @param {string} path */
const read = (path) => readFileSync(here + path, 'utf8');

/** @param {string} name */
function notice(name) {
  const { version, license } = JSON.parse(read(`../node_modules/${name}/package.json`));
  const text = read(`../node_modules/${name}/LICENSE`).replaceAll('\r', '').trim();
  // The Apache licence is this project's too, so its closing notice is enough.
  return `/*! ${name} ${version}\n\n${license === 'Apache-2.0' ? text.slice(text.lastIndexOf('Copyright')) : text}\n*/`;
}

for (const [name, packages] of Object.entries({
  preact: ['preact', 'htm'],
  dagre: ['@dagrejs/dagre', '@dagrejs/graphlib'],
  uplot: ['uplot'],
})) {
  await build({
    stdin: { contents: read(`${name}.d.ts`), resolveDir: here },
    outfile: `${here}${name}.js`,
    banner: { js: packages.map(notice).join('\n') },
    bundle: true,
    minify: true,
    format: 'esm',
    legalComments: 'none',
  });
}
