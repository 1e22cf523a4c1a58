// The dialog that resets the offsets of a stopped group.

import { useState } from 'preact/hooks';
import { html } from '../html.js';
import { count, number } from '../format.js';
import { labelled, select, table } from '../components.js';
import { ActionButton, Dialog, bind, post, wholeNumber } from './dialog.js';
/** @import * as api from '../api' */
/** @typedef {{ partition: number, old: number | null, new: number, end: number }} Change */

const TARGETS = { earliest: 'Earliest', latest: 'Latest', offset: 'Offset', time: 'Time' };

/** @param {{ group: api.Group, features?: api.Features }} props */
export const ResetOffsetsButton = ({ group, features }) =>
  html`<${ActionButton}
    label="Reset offsets"
    features=${features}
    disabledReason=${features?.has_actions && group.summary.members > 0 && 'Stop the group’s members first'}
    form=${(/** @type {() => void} */ onClose) => html`<${ResetForm} group=${group} onClose=${onClose} />`}
  />`;

/** @param {{ group: api.Group, onClose: () => void }} props */
function ResetForm({ group, onClose }) {
  const topics = Object.keys(group.lag_by_topic);
  const [topic, setTopic] = useState(topics[0]);
  const [partition, setPartition] = useState('');
  const [target, setTarget] = useState('earliest');
  const [offset, setOffset] = useState('');
  const [time, setTime] = useState('');
  const [preview, setPreview] = useState(/** @type {{ key: string, changes: Change[] } | null} */ (null));
  const parseTarget = () => {
    if (target === 'offset') return { offset: wholeNumber('Offset', offset, { max: Number.MAX_SAFE_INTEGER }) };
    return target === 'time' ? { time: Math.max(0, new Date(time).getTime()) } : target;
  };
  // A preview counts only for the inputs that it was made with.
  const key = JSON.stringify([topic, partition, target, offset, time]);
  const previewed = preview?.key === key && preview.changes;
  const onSubmit = async () => {
    const request = {
      group: group.summary.id,
      topic,
      partition: wholeNumber('Partition', partition),
      // The log may have grown since the preview.
      to: previewed ? { previewed: Object.fromEntries(previewed.map((it) => [it.partition, it.new])) } : parseTarget(),
    };
    /** @type {{ changes: Change[] }} */
    const { changes } = await post('reset-offsets', { ...request, dry_run: !previewed });
    setPreview(previewed ? null : { key, changes });
    if (!previewed) return null;
    return changes.length === 1
      ? `Partition ${changes[0].partition} of ${topic} is now at offset ${number(changes[0].new)}.`
      : `Reset ${count(changes.length, 'partition')} of ${topic}.`;
  };
  return html`<${Dialog}
    title="Reset the offsets of ${group.summary.id}"
    action=${previewed ? 'Reset' : 'Preview'}
    onSubmit=${onSubmit}
    onClose=${onClose}
  >
    <div class="controls">
      ${labelled(
        'Topic',
        select(
          topics.map((name) => [name, name]),
          topic,
          setTopic,
        ),
      )}
      ${labelled('Partition', html`<input class="short" inputmode="numeric" placeholder="All" ...${bind(partition, setPartition)} />`)}
    </div>
    <div class="controls">
      ${labelled('Reset to', select(Object.entries(TARGETS), target, setTarget))}
      ${target === 'offset' && labelled('Offset', html`<input class="short" inputmode="numeric" required ...${bind(offset, setOffset)} />`)}
      ${target === 'time' && labelled('Local time', html`<input type="datetime-local" step="1" max="9999-12-31T23:59:59" required ...${bind(time, setTime)} />`)}
    </div>
    ${previewed && changeTable(previewed)}
  <//>`;
}

/** @param {Change[]} changes */
const changeTable = (changes) =>
  table(
    changes,
    [
      { title: 'Partition', kind: 'number', cell: (change) => change.partition },
      { title: 'Old offset', kind: 'number', cell: (change) => (change.old == null ? '–' : number(change.old)) },
      { title: 'New offset', kind: 'number', cell: (change) => number(change.new) },
      { title: 'Log end', kind: 'number wide', cell: (change) => number(change.end) },
      { title: 'Effect', kind: 'wide', cell: effect },
    ],
    { label: 'Preview', empty: '' },
  );

/** @param {Change} change */
function effect({ old, new: next }) {
  if (old == null) return 'First commit';
  if (next === old) return 'No change';
  return next > old ? `Skips ${count(next - old, 'offset')}` : `Rewinds ${count(old - next, 'offset')}`;
}
