// The dialog that creates a topic.

import { useState } from 'preact/hooks';
import { html } from '../html.js';
import { labelled } from '../components.js';
import { link } from '../route.js';
import { ActionButton, Dialog, bind, post, wholeNumber } from './dialog.js';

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
    // The server takes the syntax of `--topic`. Its errors about that syntax would not fit this form.
    if (!/^[\w.-]+$/.test(name.trim()))
      throw new Error('Name may contain only ASCII letters, digits, ".", "_" and "-".');
    const count = wholeNumber('Partitions', partitions, { min: 1 }) ?? '';
    const lines = configs.split('\n');
    const invalid = lines.findIndex((line) => !/^\s*([\w.-]+\s*=|$)/.test(line));
    if (invalid >= 0)
      throw new Error(`Line ${invalid + 1} of Configs needs a name and a value, such as cleanup.policy=compact.`);
    const topic = `${name}:${count}:${lines.join(',')}`;
    location.hash = link('topic', await post('create-topic', { topic }));
  };
  return html`<${Dialog} title="Create a topic" action="Create" onSubmit=${onSubmit} onClose=${onClose}>
    <div class="controls">
      ${labelled('Name', html`<input required ...${bind(name, setName)} />`)}
      ${labelled('Partitions', html`<input class="short" inputmode="numeric" placeholder="Default" ...${bind(partitions, setPartitions)} />`)}
    </div>
    ${labelled('Configs', html`<textarea rows="4" placeholder="One per line, such as cleanup.policy=compact" ...${bind(configs, setConfigs)} />`)}
  <//>`;
}
