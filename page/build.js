// Makes dist/ from src/ and the libraries of package.json, with their licences: `npm run build`. Each file that the first view
// needs costs a browser some 10 ms, so all of our own code is one.

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const here = fileURLToPath(new URL('.', import.meta.url));
/** @param {string} path */
const read = (path) => readFileSync(here + path, 'utf8');

/** @param {string} name */
function notice(name) {
  const { version, license } = JSON.parse(read(`node_modules/${name}/package.json`));
  const text = read(`node_modules/${name}/LICENSE`).replaceAll('\r', '').trim();
  // The Apache licence is this project's too, so its closing notice is enough.
  return `/*! ${name} ${version}\n\n${license === 'Apache-2.0' ? text.slice(text.lastIndexOf('Copyright')) : text}\n*/`;
}

/** @type {(file: string, libraries: string[], options: import('esbuild').BuildOptions) => Promise<unknown>} */
const bundle = (file, libraries, options) =>
  build({
    absWorkingDir: here,
    entryPoints: [file],
    outdir: 'dist',
    banner: { js: libraries.map(notice).join('\n') },
    bundle: true,
    minify: true,
    legalComments: 'none',
    ...options,
  });

await bundle('src/app.js', ['preact', 'htm'], { external: ['./libraries.js'] });
await bundle('src/libraries.js', ['@dagrejs/dagre', '@dagrejs/graphlib', 'uplot'], { format: 'esm' });
