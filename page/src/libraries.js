// The large libraries. They are a file of their own, which the list of groups does not wait for.

export { Graph, layout } from '@dagrejs/dagre';
export { default as uPlot } from 'uplot';
