// How to connect: the bootstrap address, and the first commands for an empty broker.

import { html } from './html.js';
import { CopyButton, card, commandLine } from './components.js';
import { actionsHelp } from './actions/dialog.js';
/** @import { Features } from './api' */

/** Quotes a word for a POSIX shell, such as an IPv6 address in brackets. @param {string} word */
const quoted = (word) => (/^[\w.:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** @param {Features} [features] */
export const bootstrapAddress = (features) =>
  features?.bootstrap &&
  html`<div class="bootstrap end">
    <span class="muted">Bootstrap address</span> <code>${features.bootstrap}</code>
    <${CopyButton} label="Copy" text=${() => features.bootstrap} />
  </div>`;

/** @param {Features} [features] */
export const getStarted = (features) =>
  features?.bootstrap &&
  card('Get started', html`<div class="guide">${(features.is_gateway ? gatewaySteps : brokerSteps)(features)}</div>`);

/** @param {Features} features */
const gatewaySteps = ({ bootstrap }) =>
  html`<p>Add these properties to a Kafka Streams application, with any TLS and SASL settings that it needs:</p>
    ${commandLine(`bootstrap.servers=${bootstrap}\ngroup.protocol=streams`)}`;

/** @param {Features} features */
function brokerSteps(features) {
  const { bootstrap, is_bootstrap_secured } = features;
  const options = `-b ${quoted(bootstrap)}${is_bootstrap_secured ? ' --command-config client.properties' : ''}`;
  return [
    is_bootstrap_secured &&
      html`<p>
        This listener uses TLS or SASL. First save your client’s <code>security.protocol</code>, trust store and
        credentials in <code>client.properties</code>. If the broker enforces ACLs, they must allow these steps.
      </p>`,
    html`<p>Create a topic, produce a record, and consume it in a group:</p>`,
    commandLine(`streamkeeper topics create greetings --if-not-exists ${options}`),
    commandLine(`echo hello | streamkeeper produce greetings ${options}`),
    commandLine(`streamkeeper consume greetings --group demo ${options}`),
    html`<p>In an application, set <code>bootstrap.servers=${bootstrap}</code>.</p>`,
    actionsHelp(features),
  ];
}
