// The application shell: header, navigation, theme and the current view.

import { render } from 'preact';
import { useEffect, useErrorBoundary, useLayoutEffect, useState } from 'preact/hooks';
import { DialogHost } from './actions/dialog.js';
import { html } from './html.js';
import { polling, useLive } from './live.js';
import { RecordView } from './records/detail.js';
import { route } from './route.js';
import './style.css';
import { Group } from './views/group.js';
import { Groups } from './views/groups.js';
import { Schema, Subject, Subjects } from './views/schemas.js';
import { Server } from './views/server.js';
import { Topic, Topics } from './views/topics.js';

const VIEWS = new Map(
  Object.entries({
    groups: Groups,
    group: Group,
    topics: Topics,
    topic: Topic,
    record: RecordView,
    subjects: Subjects,
    subject: Subject,
    schema: Schema,
    server: Server,
  }),
);
/** The tab of each view that does not have its own. @type {Record<string, string | undefined>} */
const PARENTS = { group: 'groups', topic: 'topics', record: 'topics', subject: 'subjects', schema: 'subjects' };

/** @param {{ view: string } & import('./components.js').ViewProps} props */
function View({ view, parameters, features }) {
  useEffect(() => {
    document.title = `${parameters.id ?? parameters.name ?? view} · Streamkeeper`;
    scrollTo(0, 0);
    if (document.activeElement === document.body) document.querySelector('main')?.focus({ preventScroll: true });
  }, []);
  const [error] = useErrorBoundary((error) => console.error(error));
  if (error) return html`<p class="notice bad" role="alert">Failed to render this view: ${String(error)}</p>`;
  return html`<${DialogHost}><${VIEWS.get(view) ?? Groups} parameters=${parameters} features=${features} /><//>`;
}

/** Shows whether the data is live. Clicking pauses or resumes polling. */
function LiveStatus() {
  const [isFresh, setFresh] = useState(true);
  const [isPaused, setPaused] = useState(false);
  Object.assign(polling, { isPaused, onResult: setFresh });
  const [tone, text] = isPaused ? ['idle', 'Paused'] : isFresh ? ['good', 'Live'] : ['bad', 'No data'];
  return html`<button
    class="state ${tone}"
    title=${isPaused ? 'Resume' : 'Pause'}
    onClick=${() => setPaused(!isPaused)}
  >
    ${text}
  </button>`;
}

/** Applies and saves a theme. Without an argument, applies the saved theme. @param {string} [theme] */
function setTheme(theme) {
  try {
    if (theme) localStorage.setItem('theme', theme);
    theme ??= localStorage.getItem('theme') ?? '';
  } catch {
    // Local storage is unavailable, so the theme lasts only until the next reload.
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
  const features = useLive('features').data;
  const tabs = ['Groups', 'Topics', ...(features?.has_registry ? ['Subjects'] : []), 'Server'].map((title) => {
    const name = title.toLowerCase();
    return html`<a href="#/${name}" aria-current=${name === (PARENTS[view] ?? view) ? 'page' : null}>${title}</a>`;
  });
  return html`
    <header class="top">
      <a class="brand" href="#/groups" aria-label="Streamkeeper"
        ><img src="src/icon.svg" alt="" /><b>Streamkeeper</b></a
      >
      <nav>${tabs}</nav>
      <${LiveStatus} />
      <button class="theme" aria-label="Toggle theme" title="Toggle theme" onClick=${toggleTheme} />
    </header>
    <main tabindex="-1">
      <${View}
        key=${`${view}/${parameters.id ?? parameters.name}`}
        view=${view}
        parameters=${parameters}
        features=${features}
      />
    </main>
    <footer class="zone muted">Times are in ${Intl.DateTimeFormat().resolvedOptions().timeZone}.</footer>
  `;
}

addEventListener('keydown', (event) => {
  const search = /** @type {HTMLInputElement | null} */ (document.querySelector('input[type=search]'));
  if (event.key !== '/' || !search || /** @type {Element} */ (event.target).closest('input, dialog')) return;
  event.preventDefault();
  search.select();
});
setTheme();
render(html`<${App} />`, document.body);
