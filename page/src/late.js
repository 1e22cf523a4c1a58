// Fetches the large libraries when a view needs them.

/** Set before any view but the list of groups is drawn. @type {typeof import('./libraries.js')} */
export let libraries;

/** @returns {Promise<void>} */
export async function loadLibraries() {
  libraries ??= await import('./libraries.js');
}
