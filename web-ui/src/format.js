// Formats numbers and times for display.

/** @param {number | null | undefined} value */
export const number = (value) => (value == null ? '–' : value.toFixed(0).replace(/\B(?=(\d{3})+$)/g, ','));

/** @type {(value: number, base: number, units: string[]) => string} */
function scaled(value, base, units) {
  let unit = 0;
  for (; value >= 999.5 && unit < units.length - 1; unit++) value /= base;
  return Number(value.toPrecision(value < 1 ? 2 : 3)) + units[unit];
}

/** @param {number} value */
export const short = (value) => scaled(value, 1000, ['', 'k', 'M', 'G', 'T']);

/** @param {number} value */
export const bytes = (value) => scaled(value, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB']);

/** @param {number} seconds */
export const latency = (seconds) => scaled(seconds * 1e6, 1000, [' µs', ' ms', ' s']);

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} days`;
}

/** @param {number | null} ms */
export const ago = (ms) => (ms == null ? '–' : `${duration(ms)} ago`);

/** Formats a timestamp in local time. An invalid timestamp is shown as a plain number. @param {number} ms */
export function time(ms) {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60000);
  return ms < 0 || isNaN(local.getTime()) ? String(ms) : local.toISOString().replace('T', ' ').slice(0, -1);
}

/** @type {(count: number, noun: string) => string} */
export const count = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`;

/** Formats partitions as ranges, such as `0–3, 7`. @param {number[]} partitions */
export function ranges(partitions) {
  /** @type {[number, number][]} */
  const runs = [];
  for (const partition of partitions.toSorted((a, b) => a - b)) {
    const last = runs.at(-1);
    if (last?.[1] === partition - 1) last[1] = partition;
    else runs.push([partition, partition]);
  }
  return runs.map(([from, to]) => (from === to ? from : `${from}–${to}`)).join(', ');
}

const SECOND_MS = 1000;
const MINUTE_MS = 60 * SECOND_MS;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** The last words of the names of settings that hold a duration. */
const TIME_SUFFIXES = new Map(Object.entries({ ms: 1, seconds: SECOND_MS, minutes: MINUTE_MS, hours: HOUR_MS }));
const INT64_MAX = '9223372036854775807';

/** Formats a duration without rounding, such as `1 day 12 h`. @param {number} ms */
function exactDuration(ms) {
  const parts = [];
  for (const [unit, size] of Object.entries({ day: DAY_MS, h: HOUR_MS, min: MINUTE_MS, s: SECOND_MS, ms: 1 })) {
    const whole = Math.floor(ms / size);
    if (whole) parts.push(unit === 'day' ? count(whole, unit) : `${whole} ${unit}`);
    ms %= size;
  }
  return parts.join(' ');
}

/**
 * A setting's value as a duration or a size, if its name has a unit and the number alone is hard to read.
 * @type {(name: string, value: string) => string | undefined}
 */
export function readableSetting(name, value) {
  const unitMs = TIME_SUFFIXES.get(name.slice(name.lastIndexOf('.') + 1));
  if (!unitMs && !/\.(bytes|buffer\.size|receive\.size)$/.test(name)) return undefined;
  // In other settings, -1 can stand for a default.
  if (value === INT64_MAX || (value === '-1' && /^(log\.)?retention\.\w+$/.test(name))) return 'unlimited';
  const amount = Number(value) * (unitMs ?? 1);
  if (!Number.isSafeInteger(amount) || amount < (unitMs ? SECOND_MS : 1024)) return undefined;
  return unitMs ? exactDuration(amount) : bytes(amount);
}
