// Templates in which a line break counts as a space, as in HTML. htm drops it, and the formatter breaks lines where it likes.

import { html as htm } from 'htm/preact';

/** htm reads a template once if it gets the same array again. @type {Map<TemplateStringsArray, TemplateStringsArray>} */
const known = new Map();

/** @type {(parts: TemplateStringsArray, ...values: unknown[]) => ReturnType<typeof htm>} */
export function html(parts, ...values) {
  const flat =
    known.get(parts) ??
    Object.assign(
      parts.map((part) => part.replace(/\s+/g, ' ')),
      { raw: parts.raw },
    );
  known.set(parts, flat);
  return htm(flat, ...values);
}
