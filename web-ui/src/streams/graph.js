// The topology graph. Each task has the colour of the instance that runs it.

import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { html } from '../html.js';
import { count, number, short } from '../format.js';
import { card } from '../components.js';
import { change, link } from '../route.js';
import { STORES_MAX, TASKS_MAX, buildGraph, drawTopology } from './layout.js';
import { percent, shortTopicName } from './model.js';
import { REVOKING, ROLES, instanceName, badge, status } from './tables.js';
/** @import { Application, Subtopology, Task } from './model.js' */
/** @import { Drawing, Topic } from './layout.js' */
/** @import { ViewProps } from '../components.js' */

/** Processors are shown by default if there are at most this many. */
const EXPANDED_PROCESSORS_MAX = 30;
/** Maximum number of edges or processors to draw. Larger graphs would freeze the browser. */
const DRAWN_MAX = 2000;
/** Text is unreadable below this zoom level, so a wider graph scrolls instead. */
const INITIAL_ZOOM_MIN = 0.7;
const HEIGHT_MAX = 720;
const LEGEND_MAX = 16;

/** @param {Drawing['boxes'][number]} box */
const boxStyle = ({ x, y, width, height }) => ({
  left: `${x}px`,
  top: `${y}px`,
  width: `${width}px`,
  height: `${height}px`,
});

/** @param {ViewProps & { app: Application }} props */
export function Topology({ app, parameters }) {
  const { subtopologies } = app;
  const viewport = useRef(/** @type {HTMLDivElement | null} */ (null));
  const [width, setWidth] = useState(0);
  const [userZoom, setZoom] = useState(0);
  useLayoutEffect(() => {
    const element = /** @type {HTMLDivElement} */ (viewport.current);
    const measure = () => setWidth(element.offsetWidth - 16);
    measure();
    addEventListener('resize', measure);
    return () => removeEventListener('resize', measure);
  }, []);

  const processorCount = subtopologies.reduce((sum, subtopology) => sum + subtopology.processors.length, 0);
  const canExpand = processorCount > 0 && processorCount <= DRAWN_MAX;
  const isExpanded =
    canExpand && (parameters.processors ? parameters.processors === 'yes' : processorCount <= EXPANDED_PROCESSORS_MAX);
  const links = buildGraph(subtopologies);
  const isTooLarge = links.edges.length > DRAWN_MAX;
  // The layout does not depend on the assignment, so boxes stay in place when tasks move.
  const layoutKey = JSON.stringify([
    links,
    subtopologies.map((subtopology) => [
      subtopology.tasks.length,
      subtopology.stores,
      isExpanded && subtopology.processors,
    ]),
  ]);
  const drawing = useMemo(
    () => (width && !isTooLarge ? drawTopology(subtopologies, isExpanded, width) : undefined),
    [layoutKey, Math.ceil(width / 200)],
  );
  const zoom = userZoom || Math.max(INITIAL_ZOOM_MIN, Math.min(1, width / (drawing?.width ?? 1)));

  const tools =
    drawing &&
    html`<div class="button-group">
      ${canExpand && html`<button aria-pressed=${isExpanded} onClick=${() => change({ processors: isExpanded ? 'no' : 'yes' })}>Processors</button>`}
      <button aria-label="Zoom out" onClick=${() => setZoom(Math.max(0.05, zoom / 1.25))}>−</button>
      <button aria-label="Zoom in" onClick=${() => setZoom(Math.min(2, zoom * 1.25))}>+</button>
      <button onClick=${() => setZoom(Math.min(1, width / drawing.width, HEIGHT_MAX / drawing.height))}>Fit</button>
    </div>`;
  /** @param {PointerEvent} event */
  const drag = (event) =>
    event.buttons === 1 &&
    event.pointerType === 'mouse' &&
    viewport.current?.scrollBy(-event.movementX, -event.movementY);
  const graph =
    drawing &&
    html`<div class="drawing" style=${{ width: `${drawing.width}px`, height: `${drawing.height}px`, zoom }}>
      <svg aria-hidden="true">
        <marker id="tip" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="5" markerHeight="5" orient="auto">
          <path d="M0,0L8,4L0,8z" />
        </marker>
      </svg>
      ${arrows(drawing)}
      ${subtopologies.map((subtopology, index) => subtopologyBox(subtopology, drawing.boxes[index], drawing.innerDrawings[index], parameters.instance))}
      ${drawing.topics.map((node) => topicBox(app, node, drawing.boxes[node.index]))}
    </div>`;
  const body = html`<div
    class="viewport"
    ref=${viewport}
    tabindex="0"
    role="group"
    aria-label="Topology"
    onPointerMove=${drag}
  >
    ${isTooLarge ? html`<p class="placeholder">Too large to draw: more than ${number(DRAWN_MAX)} edges.</p>` : graph}
  </div>`;
  return card('Topology', [body, legend(app, parameters.instance)], tools);
}

/** @param {Drawing} drawing */
const arrows = ({ arrows }) =>
  html`<svg class="arrows" aria-hidden="true">
    ${arrows.map(({ path, kind }) => html`<path d=${path} class=${kind} marker-end="url(#tip)" />`)}
  </svg>`;

/** @type {(app: Application, topic: Topic, box: Drawing['boxes'][number]) => unknown} */
function topicBox(app, { name, kind }, box) {
  const [partitions, lag] = [app.partitionCounts.get(name), app.lags.get(name)];
  const isMissing = !partitions && kind === 'source' && !app.streams.may_omit_topics;
  const absence = isMissing ? 'does not exist' : !app.streams.may_omit_topics && 'not created yet';
  return html`<a
    class="box topic ${kind} ${isMissing ? 'bad' : ''}"
    style=${boxStyle(box)}
    title=${name}
    href=${partitions && link('topic', { name })}
  >
    <small class="kind">${kind}</small>
    <b>${shortTopicName(app.id, name)}</b>
    <small
      >${partitions ? count(partitions, 'partition') : absence}${!!lag && html` · <em>lag ${short(lag)}</em>`}</small
    >
  </a>`;
}

/** @type {(subtopology: Subtopology, box: Drawing['boxes'][number], inner?: Drawing, selectedInstance?: string) => unknown} */
function subtopologyBox({ title, tasks, stores, processors }, box, inner, selectedInstance) {
  const processorBoxes =
    inner &&
    processors.map(
      ({ name, stores, nodeType }, index) =>
        html`<span
          class="box processor ${nodeType === 2 ? '' : 'end'} ${stores.length ? 'store' : ''}"
          style=${boxStyle(inner.boxes[index])}
          title=${[name, ...stores].join('\nuses ')}
          >${shortName(name)}</span
        >`,
    );
  const storeLabels =
    stores.length > STORES_MAX
      ? [...stores.slice(0, STORES_MAX - 1), `and ${stores.length - STORES_MAX + 1} more`]
      : stores;
  return html`<div class="box subtopology" style=${boxStyle(box)}>
    <header>
      <b>${title}</b
      ><small
        >${tasks.length > TASKS_MAX && `${TASKS_MAX} of `}${tasks.length > 0 && count(tasks.length, 'task')}</small
      >
    </header>
    ${inner && html`<div class="drawing" style=${{ width: `${inner.width}px`, height: `${inner.height}px` }}>${arrows(inner)}${processorBoxes}</div>`}
    ${storeLabels.map((store) => html`<div class="store" title=${store}>${store}</div>`)}
    <div class="tasks">${tasks.slice(0, TASKS_MAX).map((task) => chip(task, selectedInstance))}</div>
  </div>`;
}

/** Shortens a generated name: `KSTREAM-MAP-0000000003` becomes `map 3`. @param {string} name */
const shortName = (name) =>
  name.replace(/^K(?:STREAM|TABLE)-(.+)-(\d{10})$/, (_, kind, index) => `${kind.toLowerCase()} ${Number(index)}`);

/** @type {(task: Task, selectedInstance?: string) => unknown} */
function chip(task, selectedInstance) {
  const { active, replicas, next } = task;
  const allReplicas = active ? [active, ...replicas] : replicas;
  const restore = allReplicas.find((replica) => replica.role !== 'standby' && replica.restore?.lag)?.restore;
  const locations = allReplicas.map(
    ({ role, instance, phase }) => `${ROLES[role]} on ${instance.name}${phase === 'revoking' ? `, ${REVOKING}` : ''}`,
  );
  const isDimmed = selectedInstance && !allReplicas.some((replica) => replica.instance.id === selectedInstance);
  const classes = ['task', active && 'instance-color', next && 'moving', task.from && 'moved', isDimmed && 'dimmed'];
  const showInTable = () => {
    change({ task: task.id, tasks: null });
    document.querySelector('input')?.focus();
  };
  return html`<button
    key=${`${task.id} ${active?.instance.id}`}
    class=${classes.filter(Boolean).join(' ')}
    style=${{ '--hue': active?.instance.hue }}
    tabindex="-1"
    title=${[`Task ${task.id}`, ...locations, status(task)].join('\n').trim()}
    onClick=${showInTable}
  >
    ${task.id}
    <span
      >${next ? [active && badge(active.instance, active), '›', badge(next)] : allReplicas.slice(0, 3).map((replica) => badge(replica.instance, replica))}</span
    >
    ${restore && html`<progress max="100" value=${percent(restore)} />`}
  </button>`;
}

/** @type {(app: Application, selectedInstance?: string) => unknown} */
function legend({ instances, streams }, selectedInstance) {
  const buttons = instances
    .slice(0, LEGEND_MAX)
    .map(
      (instance) =>
        html`<button
          aria-pressed=${instance.id === selectedInstance}
          title="Highlight this instance's tasks"
          onClick=${() => change({ instance: instance.id === selectedInstance ? null : instance.id })}
        >
          ${instanceName(instance)}
        </button>`,
    );
  const hint = streams.takes_descriptions
    ? 'use Kafka Streams 4.4 or later, which sends a topology description'
    : html`start the server with <code>--override group.streams.topology.description.plugin.class=embedded</code>`;
  return html`<footer>
      <div class="button-group">${buttons}</div>
      <div class="roles">
        ${Object.entries({ ...ROLES, revoking: REVOKING }).map(([role, name]) => html`<span class="instance"><span class="badge ${role}" />${name}</span>`)}<span
          class="instance"
          ><progress value="0.6" aria-hidden="true" />restoring</span
        >
      </div>
    </footer>
    ${!streams.description && html`<footer><span>To see processors and sink topics, ${hint}.</span></footer>`}`;
}
