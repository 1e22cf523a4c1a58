// Wraps htm so that a line break in a template counts as a space, as in HTML. By default htm drops line breaks, which
// would join words wherever Prettier wraps a template.

import { html as htm } from 'htm/preact';

/** htm caches parsed templates by array identity, so reuse each array. @type {Map<TemplateStringsArray, TemplateStringsArray>} */
const cache = new Map();

/** @type {(parts: TemplateStringsArray, ...values: unknown[]) => ReturnType<typeof htm>} */
export function html(parts, ...values) {
  const normalized =
    cache.get(parts) ??
    Object.assign(
      parts.map((part) => part.replace(/\s+/g, ' ')),
      { raw: parts.raw },
    );
  cache.set(parts, normalized);
  return htm(normalized, ...values);
}
