// The topology as a picture, with each task in the colour of the instance that runs it.

import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { html } from '../html.js';
import { count, number, short } from '../format.js';
import { card } from '../parts.js';
import { change, link } from '../route.js';
import { STORES_MAX, TASKS_MAX, connect, drawTopology } from './layout.js';
import { percent, within } from './model.js';
import { ROLES, instanceName, mark, status } from './tables.js';
/** @import { Application, Part, Task } from './model.js' */
/** @import { Drawing, Topic } from './layout.js' */
/** @import { ViewProps } from '../parts.js' */

/** Up to so many processors are shown without being asked for. */
const PROCESSORS_AT_FIRST = 30;
/** More arrows or processors would keep the browser busy for long. */
const DRAWN_MAX = 2000;
/** Below this, text cannot be read: rather scroll. */
const ZOOM_AT_FIRST_MIN = 0.7;
const HEIGHT_MAX = 720;
const LEGEND_MAX = 16;

/** @param {Drawing['boxes'][number]} box */
const placed = ({ x, y, width, height }) => ({
  left: `${x}px`,
  top: `${y}px`,
  width: `${width}px`,
  height: `${height}px`,
});

/** @param {ViewProps & { app: Application }} props */
export function Topology({ app, parameters }) {
  const { parts } = app;
  const viewport = useRef(/** @type {HTMLDivElement | null} */ (null));
  const [width, setWidth] = useState(0);
  const [chosenZoom, setZoom] = useState(0);
  useLayoutEffect(() => {
    const element = /** @type {HTMLDivElement} */ (viewport.current);
    const measure = () => setWidth(element.offsetWidth - 16);
    measure();
    addEventListener('resize', measure);
    return () => removeEventListener('resize', measure);
  }, []);

  const processorCount = parts.reduce((sum, part) => sum + part.processors.length, 0);
  const canOpen = processorCount > 0 && processorCount <= DRAWN_MAX;
  const isOpen =
    canOpen && (parameters.processors ? parameters.processors === 'yes' : processorCount <= PROCESSORS_AT_FIRST);
  const links = connect(parts);
  const isTooLarge = links.edges.length > DRAWN_MAX;
  // Tasks that move leave all boxes where they are.
  const shape = JSON.stringify([
    links,
    parts.map((part) => [part.tasks.length, part.stores, isOpen && part.processors]),
  ]);
  const drawing = useMemo(
    () => (width && !isTooLarge ? drawTopology(parts, isOpen, width) : undefined),
    [shape, Math.ceil(width / 200)],
  );
  const zoom = chosenZoom || Math.max(ZOOM_AT_FIRST_MIN, Math.min(1, width / (drawing?.width ?? 1)));

  const tools =
    drawing &&
    html`<div class="choices">
      ${canOpen && html`<button aria-pressed=${isOpen} onClick=${() => change({ processors: isOpen ? 'no' : 'yes' })}>Processors</button>`}
      <button aria-label="Zoom out" onClick=${() => setZoom(Math.max(0.05, zoom / 1.25))}>−</button>
      <button aria-label="Zoom in" onClick=${() => setZoom(Math.min(2, zoom * 1.25))}>+</button>
      <button onClick=${() => setZoom(Math.min(1, width / drawing.width, HEIGHT_MAX / drawing.height))}>Fit</button>
    </div>`;
  /** @param {PointerEvent} event */
  const drag = (event) =>
    event.buttons === 1 &&
    event.pointerType === 'mouse' &&
    viewport.current?.scrollBy(-event.movementX, -event.movementY);
  const picture =
    drawing &&
    html`<div class="drawing" style=${{ width: `${drawing.width}px`, height: `${drawing.height}px`, zoom }}>
      <svg aria-hidden="true">
        <marker id="tip" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="5" markerHeight="5" orient="auto">
          <path d="M0,0L8,4L0,8z" />
        </marker>
      </svg>
      ${arrows(drawing)}
      ${parts.map((part, place) => subtopology(part, drawing.boxes[place], drawing.insides[place], parameters.instance))}
      ${drawing.topics.map((one) => topic(app, one, drawing.boxes[one.place]))}
    </div>`;
  const body = html`<div
    class="viewport"
    ref=${viewport}
    tabindex="0"
    role="group"
    aria-label="Topology"
    onPointerMove=${drag}
  >
    ${isTooLarge ? html`<p class="nothing">Too large to draw: more than ${number(DRAWN_MAX)} arrows.</p>` : picture}
  </div>`;
  return card('Topology', [body, legend(app, parameters.instance)], tools);
}

/** @param {Drawing} drawing */
const arrows = ({ arrows }) =>
  html`<svg class="arrows" aria-hidden="true">
    ${arrows.map(({ path, kind }) => html`<path d=${path} class=${kind} marker-end="url(#tip)" />`)}
  </svg>`;

/** @type {(app: Application, topic: Topic, box: Drawing['boxes'][number]) => unknown} */
function topic(app, { name, kind }, box) {
  const [partitions, lag] = [app.partitionCounts.get(name), app.lags.get(name)];
  const isMissing = !partitions && kind === 'source';
  return html`<a
    class="box topic ${kind} ${isMissing ? 'bad' : ''}"
    style=${placed(box)}
    title=${name}
    href=${partitions && link('topic', { name })}
  >
    <small class="kind">${kind}</small>
    <b>${within(app.id, name)}</b>
    <small
      >${partitions ? count(partitions, 'partition') : isMissing ? 'does not exist' : 'not created yet'}${!!lag && html` · <em>lag ${short(lag)}</em>`}</small
    >
  </a>`;
}

/** @type {(part: Part, box: Drawing['boxes'][number], inside?: Drawing, chosen?: string) => unknown} */
function subtopology({ title, tasks, stores, processors }, box, inside, chosen) {
  const steps =
    inside &&
    processors.map(
      ({ name, stores, nodeType }, place) =>
        html`<span
          class="box processor ${nodeType === 2 ? '' : 'end'} ${stores.length ? 'store' : ''}"
          style=${placed(inside.boxes[place])}
          title=${[name, ...stores].join('\nuses ')}
          >${plain(name)}</span
        >`,
    );
  const named =
    stores.length > STORES_MAX
      ? [...stores.slice(0, STORES_MAX - 1), `and ${stores.length - STORES_MAX + 1} more`]
      : stores;
  return html`<div class="box part" style=${placed(box)}>
    <header>
      <b>${title}</b
      ><small
        >${tasks.length > TASKS_MAX && `${TASKS_MAX} of `}${tasks.length > 0 && count(tasks.length, 'task')}</small
      >
    </header>
    ${inside && html`<div class="drawing" style=${{ width: `${inside.width}px`, height: `${inside.height}px` }}>${arrows(inside)}${steps}</div>`}
    ${named.map((store) => html`<div class="store" title=${store}>${store}</div>`)}
    <div class="tasks">${tasks.slice(0, TASKS_MAX).map((task) => chip(task, chosen))}</div>
  </div>`;
}

/** `KSTREAM-MAP-0000000003` as `map 3`. @param {string} name */
const plain = (name) =>
  name.replace(/^K(?:STREAM|TABLE)-(.+)-(\d{10})$/, (_, kind, index) => `${kind.toLowerCase()} ${Number(index)}`);

/** @type {(task: Task, chosen?: string) => unknown} */
function chip(task, chosen) {
  const { active, replicas, next } = task;
  const copies = active ? [active, ...replicas] : replicas;
  const restore = copies.find((copy) => copy.role !== 'standby' && copy.restore?.lag)?.restore;
  const where = copies.map((copy) => `${ROLES[copy.role]} on ${copy.instance.name}`);
  const isDimmed = chosen && !copies.some((copy) => copy.instance.id === chosen);
  const classes = ['task', active && 'hued', next && 'moving', task.from && 'moved', isDimmed && 'dimmed'];
  const open = () => {
    change({ task: task.id, tasks: null });
    document.querySelector('input')?.focus();
  };
  return html`<button
    key=${`${task.id} ${active?.instance.id}`}
    class=${classes.filter(Boolean).join(' ')}
    style=${{ '--hue': active?.instance.hue }}
    tabindex="-1"
    title=${[`Task ${task.id}`, ...where, status(task)].join('\n').trim()}
    onClick=${open}
  >
    ${task.id}
    <span
      >${next ? [active && mark(active.instance), '›', mark(next)] : copies.slice(0, 3).map((copy) => mark(copy.instance, copy.role))}</span
    >
    ${restore && html`<progress max="100" value=${percent(restore)} />`}
  </button>`;
}

/** @type {(app: Application, chosen?: string) => unknown} */
function legend({ instances, streams }, chosen) {
  const buttons = instances
    .slice(0, LEGEND_MAX)
    .map(
      (instance) =>
        html`<button
          aria-pressed=${instance.id === chosen}
          title="Highlight its tasks"
          onClick=${() => change({ instance: instance.id === chosen ? null : instance.id })}
        >
          ${instanceName(instance)}
        </button>`,
    );
  const hint = streams.takes_descriptions
    ? 'use Kafka Streams 4.4 or later, which describes them'
    : html`start the server with <code>--override group.streams.topology.description.plugin.class=embedded</code>`;
  return html`<footer>
      <div class="choices">${buttons}</div>
      <div class="roles">
        ${Object.entries(ROLES).map(([role, name]) => html`<span class="instance"><span class="mark ${role}" />${name}</span>`)}<span
          class="instance"
          ><progress value="0.6" aria-hidden="true" />restoring</span
        >
      </div>
    </footer>
    ${!streams.description && html`<footer><span>To see processors and sink topics too, ${hint}.</span></footer>`}`;
}
