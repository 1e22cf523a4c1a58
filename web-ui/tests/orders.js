// Avro orders for the record browser's tests and benchmark.

/** @typedef {{ key?: Buffer | string, value?: Buffer | string, partition?: number, timestamp_ms?: number, headers?: Record<string, string> }} NewRecord */

export const ORDER_SCHEMA = {
  type: 'record',
  name: 'Order',
  namespace: 'shop',
  fields: [
    { name: 'orderId', type: 'long' },
    { name: 'customer', type: 'string' },
    { name: 'product', type: 'string' },
    { name: 'cents', type: 'int' },
    { name: 'status', type: { type: 'enum', name: 'Status', symbols: ['PLACED', 'PAID', 'SHIPPED'] } },
    { name: 'placedAt', type: 'long' },
  ],
};
const CUSTOMERS = ['ann', 'bruno', 'chen', 'dara', 'emeka', 'farah', 'gus'];
const PRODUCTS = ['desk lamp', 'espresso cups, set of 4', 'notebook', 'walnut bookshelf', 'wool blanket'];
export const START_MS = Date.UTC(2025, 0, 15, 12);

/** @type {(value: bigint) => number[]} */
const varint = (value) => (value < 128n ? [Number(value)] : [Number(value & 127n) | 128, ...varint(value >> 7n)]);
/** @param {number | bigint} value A non-negative number. */
const long = (value) => varint(BigInt(value) << 1n);
/** @param {string} value */
const string = (value) => [...long(value.length), ...Buffer.from(value)];

/** The order with the given number, one second after the previous one. @type {(schemaId: number, index: number, id?: bigint) => NewRecord} */
export function order(schemaId, index, id = BigInt(index)) {
  const [customer, timestamp_ms] = [`${CUSTOMERS[index % 7]}@example.com`, START_MS + index * 1000];
  const fields = [
    long(id),
    string(customer),
    string(PRODUCTS[index % 5]),
    long(499 + (index % 200) * 100),
    long(index % 3),
    long(timestamp_ms),
  ];
  return { key: customer, value: Buffer.from([0, 0, 0, 0, schemaId, ...fields.flat()]), timestamp_ms };
}
