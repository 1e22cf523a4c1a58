// The frame around the views.

import { render } from 'preact';
import { useEffect, useErrorBoundary, useLayoutEffect, useState } from 'preact/hooks';
import { html } from './html.js';
import { loadLibraries } from './late.js';
import { pulse } from './live.js';
import { route } from './route.js';
import { useIsShown } from './shown.js';
import './style.css';
import { Groups } from './views/groups.js';

/** Views with plots or graphs are set up when they are opened. @type {Map<string, () => Promise<Function>>} */
const VIEWS = new Map(
  Object.entries({
    group: async () => (await import('./views/group.js')).Group,
    topics: async () => (await import('./views/topics.js')).Topics,
    topic: async () => (await import('./views/topics.js')).Topic,
    server: async () => (await import('./views/server.js')).Server,
  }),
);

const Unloaded = () =>
  html`<p class="notice bad" role="alert">The server did not send this view. Load the page again.</p>`;

/** @param {ReturnType<typeof route>} props */
function View({ view, parameters }) {
  const load = VIEWS.get(view);
  const [{ Shown }, show] = useState(/** @type {{ Shown?: Function }} */ (load ? {} : { Shown: Groups }));
  useLayoutEffect(() => {
    if (load)
      loadLibraries()
        .then(load, () => Unloaded)
        .then((Shown) => show({ Shown }));
    document.title = `${parameters.id ?? parameters.name ?? view} · Streamkeeper`;
  }, []);
  useEffect(() => {
    scrollTo(0, 0);
    if (document.activeElement === document.body) document.querySelector('main')?.focus({ preventScroll: true });
  }, []);
  const [error] = useErrorBoundary((error) => console.error(error));
  if (error) return html`<p class="notice bad" role="alert">This view could not be drawn: ${String(error)}</p>`;
  return Shown && html`<${Shown} parameters=${parameters} />`;
}

function Pulse() {
  const [isFresh, setFresh] = useState(true);
  const [isPaused, setPaused] = useState(false);
  Object.assign(pulse, { isPaused, onAnswer: setFresh });
  const [tone, text] = isPaused ? ['idle', 'Paused'] : isFresh ? ['good', 'Live'] : ['bad', 'No data'];
  return html`<button class="state ${tone}" title=${isPaused ? 'Go on' : 'Pause'} onClick=${() => setPaused(!isPaused)}>
    ${text}
  </button>`;
}

/** Without an argument, the one that was chosen last. @param {string} [theme] */
function setTheme(theme) {
  try {
    if (theme) localStorage.setItem('theme', theme);
    theme ??= localStorage.getItem('theme') ?? '';
  } catch {
    // A browser that stores nothing forgets the choice.
  }
  document.documentElement.style.colorScheme = theme ?? '';
}

function toggleTheme() {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  setTheme((document.documentElement.style.colorScheme || system) === 'dark' ? 'light' : 'dark');
}

function App() {
  const [{ view, parameters }, setRoute] = useState(route);
  useLayoutEffect(() => addEventListener('hashchange', () => setRoute(route())), []);
  // An image takes a browser long enough to hold up the first frame.
  const icon = useIsShown() ? 'src/icon.svg' : null;
  const tabs = ['Groups', 'Topics', 'Server'].map((title) => {
    const name = title.toLowerCase();
    return html`<a href="#/${name}" aria-current=${name.startsWith(view) ? 'page' : null}>${title}</a>`;
  });
  return html`
    <header class="top">
      <a class="brand" href="#/groups" aria-label="Streamkeeper"><img src=${icon} alt="" /><b>Streamkeeper</b></a>
      <nav>${tabs}</nav>
      <${Pulse} />
      <button class="theme" aria-label="Dark or light" title="Dark or light" onClick=${toggleTheme} />
    </header>
    <main tabindex="-1">
      <${View} key=${`${view}/${parameters.id ?? parameters.name}`} view=${view} parameters=${parameters} />
    </main>
  `;
}

addEventListener('keydown', (event) => {
  const search = document.querySelector('input');
  if (event.key !== '/' || !search || event.target instanceof HTMLInputElement) return;
  event.preventDefault();
  search.select();
});
setTheme();
render(html`<${App} />`, document.body);
