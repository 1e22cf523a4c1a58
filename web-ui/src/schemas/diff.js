// Compares two texts line by line.

/** If the changed ranges have more pairs of lines than this, they are shown as replaced instead of being compared. */
const PAIRS_MAX = 4000000;
/** The number of unchanged lines shown around a change. */
const CONTEXT_LINES = 5;

/** @typedef {{ kind: 'same' | 'removed' | 'added' | 'skipped', text: string }} Line */

/** @type {(kind: Line['kind'], texts: string[]) => Line[]} */
const lines = (kind, texts) => texts.map((text) => ({ kind, text }));

/** A comma that only separates a new last item is not a change. @type {(a?: string, b?: string) => boolean} */
const isSame = (a, b) => a != null && b != null && (a === b || `${a},` === b || a === `${b},`);

/** Aligns the lines along their longest common subsequence. @type {(before: string[], after: string[]) => Line[]} */
function align(before, after) {
  if (before.length * after.length > PAIRS_MAX) return [...lines('removed', before), ...lines('added', after)];
  const width = after.length + 1;
  const common = new Uint16Array((before.length + 1) * width);
  for (let i = before.length - 1; i >= 0; i--)
    for (let j = after.length - 1, at = i * width + j; j >= 0; j--, at--)
      common[at] = isSame(before[i], after[j])
        ? common[at + width + 1] + 1
        : Math.max(common[at + width], common[at + 1]);
  /** @type {Line[]} */
  const result = [];
  for (let i = 0, j = 0; i < before.length || j < after.length;) {
    if (isSame(before[i], after[j])) {
      result.push({ kind: 'same', text: after[j++] });
      i++;
    } else if (j === after.length || (i < before.length && common[(i + 1) * width + j] >= common[i * width + j + 1]))
      result.push({ kind: 'removed', text: before[i++] });
    else result.push({ kind: 'added', text: after[j++] });
  }
  return result;
}

/** Returns the changed lines with their context, or nothing if the texts are equal. @type {(before: string, after: string) => Line[]} */
export function diff(beforeText, afterText) {
  const [before, after] = [beforeText.split('\n'), afterText.split('\n')];
  let [head, tail] = [0, 0];
  while (isSame(before[head], after[head])) head++;
  while (head + tail < Math.min(before.length, after.length) && isSame(before.at(-tail - 1), after.at(-tail - 1)))
    tail++;
  const changed = align(before.slice(head, before.length - tail), after.slice(head, after.length - tail));
  if (!changed.length) return [];
  const all = [...lines('same', after.slice(0, head)), ...changed, ...lines('same', after.slice(after.length - tail))];
  /** @param {number} index */
  const isShown = (index) =>
    all.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1).some(({ kind }) => kind !== 'same');
  return all.flatMap((line, index) =>
    isShown(index) ? [line] : !index || isShown(index - 1) ? lines('skipped', ['…']) : [],
  );
}
