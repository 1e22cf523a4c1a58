/** Structured keys and values, which travel to the broker as JSON text. */

const { checkOptions } = require('./options.js');

/** The `key_data` or `value_data` of a record in the test control API. */
class Json {
  /** @param {string} text @param {import('./index').JsonOptions} options */
  constructor(text, options = {}) {
    if (typeof text !== 'string') throw new TypeError('json takes JSON text; convert data with JSON.stringify');
    const { message, subject, schemaId } = checkOptions(options, ['message', 'subject', 'schemaId']);
    this.json = text;
    this.message = message;
    this.subject = subject;
    this.id = schemaId;
  }
}

/** Works for objects from another realm, such as Jest's sandbox. @param {unknown} data */
const typeName = (data) => Object.prototype.toString.call(data).slice('[object '.length, -1);

/**
 * Like `JSON.stringify`, but keeps a bigint exact, and rejects what it would silently lose.
 * @param {any} data
 * @returns {string}
 */
const toJsonText = (data) => {
  const type = typeName(data);
  if (type === 'BigInt') return String(data);
  if (type === 'Array') return `[${data.map(toJsonText).join(',')}]`;
  if (type === 'Object' && typeof data.toJSON === 'function') return toJsonText(data.toJSON());
  if (type === 'Object') {
    const fields = Object.entries(data).filter(([, value]) => value !== undefined);
    return `{${fields.map(([name, value]) => `${JSON.stringify(name)}:${toJsonText(value)}`).join(',')}}`;
  }
  if (type === 'Date' && Number.isNaN(data.getTime())) throw new TypeError('cannot convert an invalid Date to JSON');
  if (['Null', 'Boolean', 'String', 'Date'].includes(type) || Number.isFinite(data)) return JSON.stringify(data);
  throw new TypeError(`cannot convert ${type === 'Number' ? data : type} to JSON`);
};

exports.Json = Json;
exports.toJsonText = toJsonText;
