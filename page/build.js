// Makes dist/ from src/ and the libraries of package.json, with their licences: `npm run build`. Each further file would cost
// a browser some 10 ms before the first view.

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

await build({
  absWorkingDir: here,
  entryPoints: ['src/app.js'],
  outdir: 'dist',
  banner: { js: ['preact', 'htm', '@dagrejs/dagre', '@dagrejs/graphlib', 'uplot'].map(notice).join('\n') },
  bundle: true,
  minify: true,
  legalComments: 'none',
});
