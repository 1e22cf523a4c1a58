/** Checks objects of options, so that a misspelled option is not ignored. */

/**
 * Returns `options`, unless it is not an object or has a property that is not in `names`.
 * @template T
 * @param {T} options
 * @param {string[]} names
 */
exports.checkOptions = (options, names) => {
  const expected = names.length === 1 ? names[0] : `${names.slice(0, -1).join(', ')} or ${names.at(-1)}`;
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw new TypeError(`invalid options: expected an object with ${expected}`);
  }
  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown !== undefined) throw new TypeError(`unknown option '${unknown}': expected ${expected}`);
  return options;
};
