/** Describes a test's failure for `streamkeeper chaos`. */

const { readFileSync } = require('node:fs');
const { dirname, resolve, sep } = require('node:path');
const { fileURLToPath } = require('node:url');
const { format, stripVTControlCharacters } = require('node:util');

const FAILURE_CHARS_MAX = 8000;
/** Leaves room for the location. */
const MESSAGE_CHARS_MAX = 7000;
const STATEMENT_LINES_MAX = 20;
const ERRORS_MAX = 100;
const FRAME = /^\s+at (?:async )?(?:.*? \()?(.+):(\d+):\d+\)?$/gm;

/**
 * @typedef {object} Failure
 * @property {string} check Identifies where the test failed, without run-time values or line numbers.
 * @property {string} text
 */

/**
 * Returns a line with the lines of its statement: the start of a call chain, and the rest of its arguments.
 * @param {string} file
 * @param {number} line
 */
const statement = (file, line) => {
  const lines = readFileSync(file, 'utf8').split('\n');
  let [start, end] = [line - 1, line];
  for (;;) {
    const text = lines.slice(start, end).join(' ').replaceAll(/\s+/g, ' ').trim();
    const depth = text.split('(').length - text.split(')').length;
    if (end - start === STATEMENT_LINES_MAX) return text;
    if (start > 0 && (depth < 0 || /^[.)]/.test(text))) start--;
    else if (depth > 0) end++;
    else return text;
  }
};

/** Returns the frames in the user's code, the deepest first. @param {string} stack */
const userFrames = (stack) =>
  [...stack.matchAll(FRAME)].flatMap(([, location, line]) => {
    try {
      const file = location.startsWith('file:') ? fileURLToPath(location) : resolve(location);
      if (file.split(sep).includes('node_modules') || dirname(file) === __dirname) return [];
      return [{ file, line, source: statement(file, Number(line)) }];
    } catch {
      // Built-in and generated code has no source file.
      return [];
    }
  });

/**
 * Locates an error in the test's file, or else in the user's other code.
 * @param {unknown} error
 * @param {string} testFile
 * @returns {Failure}
 */
const locate = (error, testFile) => {
  // Vitest shortens the values in its message, and has them in full in `diff`. Jest turns an error of
  // node:assert into a message that includes the stack.
  const { name = 'Error', message = format(error), stack = message, diff = '' } = Object(error);
  const text = stripVTControlCharacters(`${name}: ${message}\n${diff}`).trim().slice(0, MESSAGE_CHARS_MAX);
  const frames = userFrames(String(stack));
  const inTest = frames.filter(({ file }) => file === resolve(testFile));
  const frame = inTest.at(0) ?? frames.at(0);
  if (!frame) return { check: String(name), text };
  // The callers tell two uses of one helper apart.
  const sources = [...new Set([frame, ...inTest].map(({ source }) => source))].reverse();
  return {
    check: `${name} at ${sources.join(' > ')}`,
    text: `${text}\nat ${frame.file}:${frame.line}: ${frame.source}`,
  };
};

/**
 * Describes an error and those that it wraps. Each has a line in the check.
 * @param {unknown} error
 * @param {string} testFile
 * @returns {Failure}
 */
exports.describeFailure = (error, testFile) => {
  const all = new Set([error]);
  for (const outer of all) {
    const { cause, errors } = Object(outer);
    for (const inner of [cause, errors].flat()) {
      if (inner?.stack && all.size < ERRORS_MAX) all.add(inner);
    }
  }
  return merge([...all].map((each) => locate(each, testFile)));
};

/** @param {Failure[]} failures @returns {Failure} */
const merge = (failures) => {
  const texts = new Map(failures.map(({ check, text }) => [check, text]));
  return { check: [...texts.keys()].sort().join('\n'), text: [...texts.values()].join('\n') };
};

/**
 * Returns the fields for the end of a test. All checks are named, so that an accepted one cannot hide another.
 * @param {Failure[]} failures
 */
exports.failureFields = (failures) => {
  if (failures.length === 0) return {};
  const { check, text } = merge(failures);
  // The conversion replaces unpaired surrogates, which the broker rejects.
  return { failure: Buffer.from(text.slice(0, FAILURE_CHARS_MAX)).toString(), check };
};
