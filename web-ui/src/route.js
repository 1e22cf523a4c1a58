// Routing. The URL fragment (#/VIEW?NAME=VALUE) selects the view and its parameters, so every view can be linked to.

/** @typedef {Record<string, string | number | null | undefined>} Parameters */

/** @returns {{ view: string, parameters: Record<string, string> }} */
export function route() {
  const [, view, search] = /^#?\/?([^?]*)(.*)/.exec(location.hash) ?? [];
  return { view: view || 'groups', parameters: Object.fromEntries(new URLSearchParams(search)) };
}

/** @param {Parameters} parameters */
export function query(parameters) {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    value == null ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return pairs.length ? `?${pairs.join('&')}` : '';
}

/** @type {(view: string, parameters: Parameters) => string} */
export const link = (view, parameters) => `#/${view}${query(parameters)}`;

/** Updates the current view's parameters without adding a history entry. @param {Parameters} changes */
export function change(changes) {
  const { view, parameters } = route();
  history.replaceState(null, '', link(view, { ...parameters, ...changes }));
  dispatchEvent(new Event('hashchange'));
}
