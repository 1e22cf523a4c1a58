// The dialog that all actions share. Actions are available only if the server has test control enabled.

import { createContext } from 'preact';
import { useContext, useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { html } from '../html.js';
import { number } from '../format.js';
import { fetchJson } from '../live.js';
/** @import { Features } from '../api' */

/** @type {(action: string, body: unknown) => Promise<any>} */
export const post = (action, body) =>
  fetchJson(`api/actions/${action}`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  });

/** @typedef {(onClose: () => void) => unknown} Form */

const OpenDialog = createContext(/** @type {(dialog: { form: Form }) => void} */ (() => {}));

/**
 * Holds the open dialog of a view. A dialog must outlive its button, which an update of the view can remove.
 * @param {{ children: unknown }} props
 */
export function DialogHost({ children }) {
  const [dialog, setDialog] = useState(/** @type {{ form: Form } | null} */ (null));
  return html`<${OpenDialog.Provider} value=${setDialog}>${children}<//>${dialog?.form(() => setDialog(null))}`;
}

/**
 * A button that opens a dialog. `form` renders the dialog, so the form's state starts afresh each time. If
 * actions are disabled, the dialog says how to enable them instead.
 * @param {{ label: string, features?: Features, form: Form, disabledReason?: string | false }} props
 */
export function ActionButton({ label, features, form, disabledReason }) {
  const open = useContext(OpenDialog);
  const reasonId = useId();
  if (!features || features.is_gateway) return null;
  if (disabledReason)
    return html`<span class="unavailable">
      <button disabled aria-describedby=${reasonId}>${label}</button><small id=${reasonId}>${disabledReason}</small>
    </span>`;
  /** @type {Form} */
  const help = (onClose) =>
    html`<${Dialog} title="Actions are disabled" onClose=${onClose}>${actionsHelp(features)}<//>`;
  return html`<button onClick=${() => open({ form: features.has_actions ? form : help })}>${label}</button>`;
}

/** Names the actions, and says how to enable them if they are disabled. @param {Features} features */
export function actionsHelp({ has_actions, has_test_control, no_records }) {
  const actions = 'create topics, produce and resend records, and reset a group’s offsets';
  if (has_actions) return html`<p>The web UI can also ${actions}, on the pages of topics and groups.</p>`;
  return [
    html`<p>The web UI is read-only. With actions enabled, it can ${actions}.</p>`,
    !has_test_control &&
      html`<p>
        To enable actions, start the broker with <code>--test-control</code>, which <code>--dev</code> does not include.
        Then reload this page. Test control requires HTTP on a loopback address or with authentication, and lets its
        clients delete all data.
      </p>`,
    no_records && html`<p>Actions require access to records, and ${no_records}.</p>`,
  ];
}

/**
 * A request can finish between the clicks of a double click, or while Enter is held down. Neither submits twice.
 * @param {MouseEvent | KeyboardEvent} event
 */
function ignoreRepeat(event) {
  if ('key' in event ? event.repeat && event.key === 'Enter' : event.detail > 1) event.preventDefault();
}

/**
 * A modal form. It stays open to show the error of `onSubmit`, or the message that it returns. Without
 * `action`, it can only be closed.
 * @param {{ title: string, action?: string, onSubmit?: () => Promise<unknown>, onClose: () => void, children: unknown }} props
 */
export function Dialog({ title, action, onSubmit, onClose, children }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const [{ isBusy, message, error }, setState] = useState(
    /** @type {{ isBusy?: boolean, message?: unknown, error?: string }} */ ({}),
  );
  useLayoutEffect(() => dialog.current?.showModal(), []);
  /** @param {Event} event */
  const submit = (event) => {
    event.preventDefault();
    if (isBusy) return;
    setState({ isBusy: true });
    onSubmit?.().then(
      (message) => setState({ message }),
      (error) => setState({ error: error.message }),
    );
  };
  return html`<dialog ref=${dialog} aria-label=${title} onClose=${onClose}>
    <form onSubmit=${submit} onKeyDown=${ignoreRepeat}>
      <h2>${title}</h2>
      ${children} ${error && html`<p class="notice bad" role="alert">${error}</p>`}
      ${message && html`<p class="notice good" role="status">${message}</p>`}
      <div class="button-group end">
        <button type="button" onClick=${() => dialog.current?.close()}>Close</button>
        ${action && html`<button class="primary" onClick=${ignoreRepeat}>${action}</button>`}
      </div>
    </form>
  </dialog>`;
}

/**
 * Parses a field of a form, or returns null if it is empty. The error names the field by its label.
 * @type {(label: string, text: string, range?: { min?: number, max?: number }) => number | null}
 */
export function wholeNumber(label, text, { min = 0, max = 2 ** 31 - 1 } = {}) {
  if (!text) return null;
  const value = /^\s*\d+\s*$/.test(text) ? Number(text) : NaN;
  if (value >= min && value <= max) return value;
  throw new Error(
    value > max
      ? `${label} must be at most ${number(max)}.`
      : `${label} must be a whole number of ${min} or more, in digits only.`,
  );
}

/** The attributes that bind an input to a value. @type {(value: string, set: (value: string) => void) => object} */
export const bind = (value, set) => ({
  value,
  spellcheck: false,
  onInput: (/** @type {{ target: HTMLInputElement }} */ { target }) => set(target.value),
});
