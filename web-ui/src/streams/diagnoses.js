// The diagnoses of a group, such as a crash loop or a topology change, with the steps that resolve it.

import { html } from '../html.js';
import { commandLine } from '../components.js';
/** @import * as api from '../api' */
/** @import { Tracker } from './model.js' */

/** @type {(heading: string, lines: string[]) => unknown} */
const section = (heading, lines) =>
  lines.length > 0 &&
  html`<h3>${heading}</h3>
    <ul>
      ${lines.map((line) => html`<li>${line}</li>`)}
    </ul>`;

/** @param {api.Diagnosis['steps'][number]} step */
const stepItem = ({ text, command }) => html`<li>${text} ${command && commandLine(command)}</li>`;

/** An accepted change needs no action, so it starts collapsed. @type {(diagnosis: api.Diagnosis, tracker: Tracker) => unknown} */
export function diagnosis({ kind, title, summary, differences, state_changes, steps }, tracker) {
  const isAccepted = kind === 'topology_accepted';
  return html`<details key=${kind} class="notice diagnosis ${isAccepted ? 'neutral' : 'warn'}" open=${!isAccepted}>
    <summary><b>${title}.</b> ${tracker.withNames(summary)}</summary>
    ${section('Differences', differences)}
    ${section(isAccepted ? 'Effect on state' : 'Effect on state, once accepted', state_changes)}
    ${
      steps.length > 0 &&
      html`<h3>What to do</h3>
        <ol>
          ${steps.map(stepItem)}
        </ol>`
    }
  </details>`;
}
