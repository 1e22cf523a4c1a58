// The dialog that creates a topic.

import { useState } from 'preact/hooks';
import { html } from '../html.js';
import { labelled } from '../components.js';
import { link } from '../route.js';
import { ActionButton, Dialog, bind, post } from './dialog.js';

/** @param {{ features?: import('../api').Features }} props */
export const CreateTopicButton = ({ features }) =>
  html`<${ActionButton}
    label="Create topic"
    features=${features}
    form=${(/** @type {() => void} */ onClose) => html`<${CreateTopicForm} onClose=${onClose} />`}
  />`;

/** @param {{ onClose: () => void }} props */
function CreateTopicForm({ onClose }) {
  const [name, setName] = useState('');
  const [partitions, setPartitions] = useState('');
  const [configs, setConfigs] = useState('');
  const onSubmit = async () => {
    if (name.includes(':')) throw new Error('a topic name may contain only ASCII letters, digits, ".", "_" and "-"');
    const topic = `${name}:${partitions}:${configs.replaceAll('\n', ',')}`;
    location.hash = link('topic', await post('create-topic', { topic }));
  };
  return html`<${Dialog} title="Create a topic" action="Create" onSubmit=${onSubmit} onClose=${onClose}>
    <div class="controls">
      ${labelled('Name', html`<input required ...${bind(name, setName)} />`)}
      ${labelled('Partitions', html`<input class="short" type="number" min="1" placeholder="Default" ...${bind(partitions, setPartitions)} />`)}
    </div>
    <textarea
      aria-label="Configs"
      rows="4"
      placeholder="Configs, one per line, such as cleanup.policy=compact"
      ...${bind(configs, setConfigs)}
    />
  <//>`;
}
