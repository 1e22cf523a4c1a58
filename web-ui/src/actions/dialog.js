// The dialog that all actions share. Actions are available only if the server has test control enabled.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { html } from '../html.js';
import { fetchJson } from '../live.js';

/** @type {(action: string, body: unknown) => Promise<any>} */
export const post = (action, body) =>
  fetchJson(`api/actions/${action}`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  });

/**
 * A button that opens a dialog. `form` renders the dialog, so the form's state starts afresh each time.
 * @param {{ label: string, form: (onClose: () => void) => unknown, disabledReason?: string | false }} props
 */
export function ActionButton({ label, form, disabledReason }) {
  const [isOpen, setOpen] = useState(false);
  return html`<button disabled=${!!disabledReason} title=${disabledReason || null} onClick=${() => setOpen(true)}>
      ${label}
    </button>
    ${isOpen && form(() => setOpen(false))}`;
}

/**
 * A modal form. It stays open to show the error of `onSubmit`, or the message that it returns.
 * @param {{ title: string, action: string, onSubmit: () => Promise<unknown>, onClose: () => void, children: unknown }} props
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
    onSubmit().then(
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
        <button class="primary">${action}</button>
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
