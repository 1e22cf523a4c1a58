// Where the boxes and arrows of a topology lie. Dagre places them: the processors in each subtopology, then the whole.

import { libraries } from '../late.js';
/** @import { Part } from './model.js' */

/** @typedef {{ width: number, height: number }} Size */
/** @typedef {{ from: number, to: number, kind?: string }} Edge Between places in a list of boxes. */
/** @typedef {Size & { boxes: (Size & { x: number, y: number })[], arrows: { path: string, kind?: string }[] }} Drawing */
/** @typedef {{ name: string, kind: 'source' | 'repartition' | 'changelog' | 'sink' }} Topic */

/** A subtopology shows so many tasks and stores; the table below has all. */
export const TASKS_MAX = 32;
export const STORES_MAX = 4;

// These agree with the style sheet.
const TOPIC = { width: 176, height: 58 };
const PROCESSOR = { width: 176, height: 22 };
const PART = { width: 236, head: 46, store: 24, taskRow: 42, tasksInRow: 4, padding: 12 };

/** A line that is rounded at its inner points. @param {{ x: number, y: number }[]} points */
function curve([first, ...points]) {
  const bends = points.slice(0, -1).map(({ x, y }, index) => {
    const next = points[index + 1];
    return index === points.length - 2
      ? `Q${x},${y} ${next.x},${next.y}`
      : `Q${x},${y} ${(x + next.x) / 2},${(y + next.y) / 2}`;
  });
  return `M${first.x},${first.y}${bends.join('')}`;
}

/** @type {(sizes: Size[], edges: Edge[], options: object) => Drawing} */
function draw(sizes, edges, options) {
  const graph = new libraries.Graph().setGraph(options);
  sizes.forEach((size, place) => graph.setNode(`n${place}`, { ...size }));
  for (const { from, to, kind } of edges) graph.setEdge(`n${from}`, `n${to}`, { kind, weight: kind ? 1 : 2 });
  libraries.layout(graph);
  const boxes = sizes.map((size, place) => {
    const { x, y } = graph.node(`n${place}`);
    return { ...size, x: x - size.width / 2, y: y - size.height / 2 };
  });
  const arrows = graph.edges().map((edge) => ({ path: curve(graph.edge(edge).points), kind: graph.edge(edge).kind }));
  return { width: graph.graph().width, height: graph.graph().height, boxes, arrows };
}

/** @param {Part} part */
function drawProcessors({ processors }) {
  const places = new Map(processors.map(({ name }, place) => [name, place]));
  const edges = processors.flatMap(({ successors }, from) =>
    successors.flatMap((name) => places.get(name) ?? []).map((to) => ({ from, to })),
  );
  return draw(
    processors.map(() => PROCESSOR),
    edges,
    { ranksep: 12, nodesep: 10 },
  );
}

/** The topics of a topology, and the edges between parts and topics, which come behind the parts. @param {Part[]} parts */
export function connect(parts) {
  /** @type {Map<string, Topic & { place: number }>} */
  const topics = new Map();
  /** @type {Edge[]} */
  const edges = [];
  for (const [list, kind, isRead] of /** @type {const} */ ([
    ['sources', 'source', true],
    ['repartition_sources', 'repartition', true],
    ['repartition_sinks', 'repartition', false],
    ['sinks', 'sink', false],
    ['changelogs', 'changelog', false],
  ])) {
    parts.forEach((part, own) => {
      for (const name of part[list]) {
        const topic = topics.get(name) ?? { name, kind, place: parts.length + topics.size };
        topics.set(name, topic);
        edges.push(
          isRead
            ? { from: topic.place, to: own }
            : { from: own, to: topic.place, kind: kind === 'changelog' ? kind : undefined },
        );
      }
    });
  }
  return { topics: [...topics.values()], edges };
}

/**
 * From left to right if that fits into `width`, else in the direction that needs less of it.
 * @param {Part[]} parts
 * @param {boolean} hasProcessors
 * @param {number} width
 */
export function drawTopology(parts, hasProcessors, width) {
  const { topics, edges } = connect(parts);
  const insides = parts.map((part) => (hasProcessors && part.processors.length ? drawProcessors(part) : undefined));
  const sizes = parts.map(({ tasks, stores }, place) => {
    const inside = insides[place];
    const taskRows = Math.ceil(Math.min(tasks.length, TASKS_MAX) / PART.tasksInRow);
    const height = PART.head + PART.store * Math.min(stores.length, STORES_MAX) + PART.taskRow * taskRows;
    return {
      width: Math.max(PART.width, (inside?.width ?? 0) + 2 * PART.padding),
      height: height + (inside ? inside.height + PART.padding : 0),
    };
  });
  /** @param {'LR' | 'TB'} rankdir */
  const towards = (rankdir) =>
    draw([...sizes, ...topics.map(() => TOPIC)], edges, {
      rankdir,
      ranksep: rankdir === 'LR' ? 52 : 32,
      nodesep: 22,
      marginx: 20,
      marginy: 20,
    });
  const across = towards('LR');
  const down = across.width * 0.8 > width ? towards('TB') : across;
  return { ...(down.width < across.width ? down : across), topics, insides };
}
