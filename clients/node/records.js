/** Converts records to and from the JSON of the test control API. */

const { Json, toJsonText } = require('./json.js');

/**
 * @import { Data, DecodedRecord, NewRecord, StructuredRecord } from './index'
 * @typedef {{ json?: string, error?: string }} Decoded
 * @typedef {{ key: string, value: string | null }} JsonHeader
 * @typedef {{
 *   key: string | null, value: string | null, headers: JsonHeader[],
 *   partition: number, offset: number, timestamp_ms: number, key_data?: Decoded, value_data?: Decoded,
 * }} JsonRecord
 */

/** @param {unknown} data @returns {data is string | Uint8Array} */
const isData = (data) => typeof data === 'string' || ArrayBuffer.isView(data);

/** @param {Data | undefined} data */
const encode = (data) => {
  if (data === null || data === undefined) return null;
  if (!isData(data)) throw new TypeError('a header value must be a string, a Buffer or null');
  return Buffer.from(data).toString('base64');
};

/** @param {string | null} text */
const decode = (text) => (text === null ? null : Buffer.from(text, 'base64'));

/** @param {unknown} data */
const isStructured = (data) => data !== null && data !== undefined && !isData(data);

/** @param {unknown} data */
const structured = (data) => (data instanceof Json ? data : new Json(toJsonText(data)));

/** @param {NewRecord | StructuredRecord | import('./index').Json | string | Uint8Array} record */
exports.toJson = (record) => {
  if (isData(record)) return { value: encode(record) };
  if (record instanceof Json) return { value_data: record };
  const { key, value, headers = [], partition, timestampMs } = /** @type {NewRecord} */ (record);
  const known = ['key', 'value', 'headers', 'partition', 'timestampMs', 'offset', 'text'];
  const unknown = Object.keys(record).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new TypeError(`unknown record property '${unknown}'; pass data as { value: data }`);
  if (value === undefined) throw new TypeError('a record needs a value, or null for a tombstone');
  const pairs = Array.isArray(headers) ? headers : Object.entries(headers);
  // The broker encodes such a string if the topic has a subject for keys, and otherwise keeps it as text.
  const isKeyStructured = isStructured(key) || (typeof key === 'string' && isStructured(value));
  return {
    ...(isKeyStructured ? { key_data: structured(key) } : { key: encode(key) }),
    ...(isStructured(value) ? { value_data: structured(value) } : { value: encode(value) }),
    headers: pairs.map(([name, data]) => ({ key: name, value: encode(data) })),
    partition,
    timestamp_ms: timestampMs,
  };
};

/**
 * Returns an error instead of throwing it, because test frameworks call getters when they print or compare an object.
 * @param {Decoded} decoded
 */
const parse = ({ json, error }) => {
  if (error !== undefined) return new Error(`cannot decode the record: ${error}`);
  try {
    return JSON.parse(json ?? 'null');
  } catch {
    return new Error('the value has no schema and is not JSON; use text or value');
  }
};

/** @param {JsonRecord} fields @returns {DecodedRecord} */
exports.fromJson = (fields) => {
  const { key, value, headers, partition, offset, timestamp_ms: timestampMs } = fields;
  const bytes = decode(value);
  const record = {
    key: decode(key),
    value: bytes,
    text: bytes?.toString() ?? null,
    headers: headers.map((header) => [header.key, decode(header.value)]),
    partition,
    offset,
    timestampMs,
  };
  const decoded = fields.value_data ?? { json: record.text ?? undefined };
  // These are not enumerable, so that a record still equals an object with the properties above.
  const getters = {
    json: { get: () => decoded.json ?? null },
    data: { get: () => parse(decoded) },
    keyData: { get: () => (fields.key_data ? parse(fields.key_data) : (record.key?.toString() ?? null)) },
  };
  return /** @type {DecodedRecord} */ (Object.defineProperties(/** @type {object} */ (record), getters));
};
