// Lays out the topology graph with dagre: first the processors inside each subtopology, then the whole graph.

import { Graph, layout } from '@dagrejs/dagre';
/** @import { Subtopology } from './model.js' */

/** @typedef {{ width: number, height: number }} Size */
/** @typedef {{ from: number, to: number, kind?: string }} Edge `from` and `to` are indexes into the list of boxes. */
/** @typedef {Size & { boxes: (Size & { x: number, y: number })[], arrows: { path: string, kind?: string }[] }} Drawing */
/** @typedef {{ name: string, kind: 'source' | 'repartition' | 'changelog' | 'sink' }} Topic */

/** Maximum number of tasks and stores in a subtopology's box. The task table lists all of them. */
export const TASKS_MAX = 32;
export const STORES_MAX = 4;

// These sizes must match style.css.
const TOPIC = { width: 176, height: 58 };
const PROCESSOR = { width: 176, height: 22 };
const SUBTOPOLOGY = { width: 236, head: 46, store: 24, taskRow: 42, tasksInRow: 4, padding: 12 };

/** Returns an SVG path through the points, with rounded corners. @param {{ x: number, y: number }[]} points */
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
  const graph = new Graph().setGraph(options);
  sizes.forEach((size, index) => graph.setNode(`n${index}`, { ...size }));
  for (const { from, to, kind } of edges) graph.setEdge(`n${from}`, `n${to}`, { kind, weight: kind ? 1 : 2 });
  layout(graph);
  const boxes = sizes.map((size, index) => {
    const { x, y } = graph.node(`n${index}`);
    return { ...size, x: x - size.width / 2, y: y - size.height / 2 };
  });
  const arrows = graph.edges().map((edge) => ({ path: curve(graph.edge(edge).points), kind: graph.edge(edge).kind }));
  return { width: graph.graph().width, height: graph.graph().height, boxes, arrows };
}

/** @param {Subtopology} subtopology */
function drawProcessors({ processors }) {
  const indexes = new Map(processors.map(({ name }, index) => [name, index]));
  const edges = processors.flatMap(({ successors }, from) =>
    successors.flatMap((name) => indexes.get(name) ?? []).map((to) => ({ from, to })),
  );
  return draw(
    processors.map(() => PROCESSOR),
    edges,
    { ranksep: 12, nodesep: 10 },
  );
}

/**
 * Returns the topic nodes, and the edges between topics and subtopologies. Topics are indexed after the subtopologies.
 * @param {Subtopology[]} subtopologies
 */
export function buildGraph(subtopologies) {
  /** @type {Map<string, Topic & { index: number }>} */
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
    subtopologies.forEach((subtopology, subtopologyIndex) => {
      for (const name of subtopology[list]) {
        const topic = topics.get(name) ?? { name, kind, index: subtopologies.length + topics.size };
        topics.set(name, topic);
        edges.push(
          isRead
            ? { from: topic.index, to: subtopologyIndex }
            : { from: subtopologyIndex, to: topic.index, kind: kind === 'changelog' ? kind : undefined },
        );
      }
    });
  }
  return { topics: [...topics.values()], edges };
}

/**
 * Lays out the graph from left to right if it roughly fits into `width`, otherwise in the narrower orientation.
 * @param {Subtopology[]} subtopologies
 * @param {boolean} hasProcessors
 * @param {number} width
 */
export function drawTopology(subtopologies, hasProcessors, width) {
  const { topics, edges } = buildGraph(subtopologies);
  const innerDrawings = subtopologies.map((subtopology) =>
    hasProcessors && subtopology.processors.length ? drawProcessors(subtopology) : undefined,
  );
  const sizes = subtopologies.map(({ tasks, stores }, index) => {
    const inner = innerDrawings[index];
    const taskRows = Math.ceil(Math.min(tasks.length, TASKS_MAX) / SUBTOPOLOGY.tasksInRow);
    const height =
      SUBTOPOLOGY.head + SUBTOPOLOGY.store * Math.min(stores.length, STORES_MAX) + SUBTOPOLOGY.taskRow * taskRows;
    return {
      width: Math.max(SUBTOPOLOGY.width, (inner?.width ?? 0) + 2 * SUBTOPOLOGY.padding),
      height: height + (inner ? inner.height + SUBTOPOLOGY.padding : 0),
    };
  });
  /** @param {'LR' | 'TB'} rankdir */
  const drawOriented = (rankdir) =>
    draw([...sizes, ...topics.map(() => TOPIC)], edges, {
      rankdir,
      ranksep: rankdir === 'LR' ? 52 : 32,
      nodesep: 22,
      marginx: 20,
      marginy: 20,
    });
  const horizontal = drawOriented('LR');
  const vertical = horizontal.width * 0.8 > width ? drawOriented('TB') : horizontal;
  return { ...(vertical.width < horizontal.width ? vertical : horizontal), topics, innerDrawings };
}
