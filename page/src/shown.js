// Puts off what the first frame does not need. An effect is too early: it runs while the browser still rasters that frame.

import { useEffect, useState } from 'preact/hooks';

/** A tab in the background draws nothing, and is not to wait for ever. */
const PATIENCE_MS = 500;

const shown = new Promise((done) => {
  new PerformanceObserver(done).observe({ type: 'paint', buffered: true });
  setTimeout(done, PATIENCE_MS);
});

/** Whether the page is on the screen. @returns {boolean} */
export function useIsShown() {
  const [isShown, set] = useState(false);
  useEffect(() => void shown.then(() => set(true)), []);
  return isShown;
}
