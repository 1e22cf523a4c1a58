// The dialog that all actions share. Actions are available only if the server has test control enabled.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { html } from '../html.js';
import { fetchJson } from '../live.js';
/** @import { Features } from '../api' */

/** @type {(action: string, body: unknown) => Promise<any>} */
export const post = (action, body) =>
  fetchJson(`api/actions/${action}`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  });

/**
 * A button that opens a dialog. `form` renders the dialog, so the form's state starts afresh each time. If
 * actions are disabled, the dialog says how to enable them instead.
 * @param {{ label: string, features?: Features, form: (onClose: () => void) => unknown, disabledReason?: string | false }} props
 */
export function ActionButton({ label, features, form, disabledReason }) {
  const [isOpen, setOpen] = useState(false);
  if (!features || features.is_gateway) return null;
  const close = () => setOpen(false);
  return html`<button disabled=${!!disabledReason} title=${disabledReason || null} onClick=${() => setOpen(true)}>
      ${label}
    </button>
    ${isOpen && (features.has_actions ? form(close) : html`<${Dialog} title="Actions are disabled" onClose=${close}>${actionsHelp(features)}<//>`)}`;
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
    <form onSubmit=${submit}>
      <h2>${title}</h2>
      ${children} ${error && html`<p class="notice bad" role="alert">${error}</p>`}
      ${message && html`<p class="notice good" role="status">${message}</p>`}
      <div class="button-group end">
        <button type="button" onClick=${() => dialog.current?.close()}>Close</button>
        ${action && html`<button class="primary">${action}</button>`}
      </div>
    </form>
  </dialog>`;
}

/** The attributes that bind an input to a value. @type {(value: string, set: (value: string) => void) => object} */
export const bind = (value, set) => ({
  value,
  spellcheck: false,
  onInput: (/** @type {{ target: HTMLInputElement }} */ { target }) => set(target.value),
});
