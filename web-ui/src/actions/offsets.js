// The dialog that resets the offsets of a stopped group.

import { useState } from 'preact/hooks';
import { html } from '../html.js';
import { count, number } from '../format.js';
import { labelled, select } from '../components.js';
import { ActionButton, Dialog, bind, post } from './dialog.js';
/** @import * as api from '../api' */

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
  const onSubmit = async () => {
    const to =
      { offset: { offset: Number(offset) }, time: { time: Math.max(0, new Date(time).getTime()) } }[target] ?? target;
    const request = { group: group.summary.id, topic, partition: partition ? Number(partition) : null, to };
    /** @type {{ offsets: [number, number][] }} */
    const { offsets } = await post('reset-offsets', request);
    return offsets.length === 1
      ? `Partition ${offsets[0][0]} of ${topic} is now at offset ${number(offsets[0][1])}.`
      : `Reset ${count(offsets.length, 'partition')} of ${topic}.`;
  };
  return html`<${Dialog}
    title="Reset the offsets of ${group.summary.id}"
    action="Reset"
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
      ${labelled('Partition', html`<input class="short" type="number" min="0" placeholder="All" ...${bind(partition, setPartition)} />`)}
    </div>
    <div class="controls">
      ${labelled('Reset to', select(Object.entries(TARGETS), target, setTarget))}
      ${target === 'offset' && labelled('Offset', html`<input class="short" type="number" min="0" required ...${bind(offset, setOffset)} />`)}
      ${target === 'time' && labelled('Local time', html`<input type="datetime-local" step="1" required ...${bind(time, setTime)} />`)}
    </div>
  <//>`;
}
