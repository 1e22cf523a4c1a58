// A time series chart of the last few minutes. Its header shows the latest value, or the value under the pointer.

import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { html } from './html.js';
import 'uplot/dist/uPlot.min.css';
import { bytes, short } from './format.js';

const STEP_SECONDS = 5;
const HEIGHT = 140;

/** @param {number} seconds */
const relativeTime = (seconds) => (seconds === 0 ? 'now' : seconds % 60 ? `${seconds} s` : `${seconds / 60} min`);

/** @param {{ values: number[], label: string, format?: (value: number) => string }} props */
export function Plot({ values, label, format = short }) {
  const container = useRef(/** @type {HTMLDivElement | null} */ (null));
  const plot = useRef(/** @type {import('uplot') | null} */ (null));
  const [hovered, setHovered] = useState(/** @type {number | null | undefined} */ (null));
  useEffect(() => {
    const element = /** @type {HTMLDivElement} */ (container.current);
    // CSS does not apply inside a canvas, so read the theme's colours from the container's computed style.
    const style = getComputedStyle(element);
    const axis = { stroke: () => style.color, font: `11px ${style.fontFamily}`, ticks: { show: false } };
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        padding: [10, 16, 0, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false } },
        hooks: { setCursor: [({ cursor }) => setHovered(cursor.idx)] },
        scales: {
          x: { time: false, range: (_, first) => [Math.min(first, -60), 0] },
          y: { range: (_, _min, max) => [0, max * 1.1 || 1] },
        },
        axes: [
          {
            ...axis,
            size: 24,
            incrs: [30, 60, 120],
            grid: { show: false },
            values: (_, ticks) => ticks.map(relativeTime),
          },
          {
            ...axis,
            size: 62,
            ...(format === bytes && { incrs: Array.from({ length: 50 }, (_, power) => 2 ** power) }),
            grid: { stroke: () => style.borderTopColor, width: 1 },
            values: (_, ticks) => ticks.map(format),
          },
        ],
        series: [{}, { stroke: () => style.stroke, fill: () => style.fill, width: 2, points: { show: false } }],
      },
      [[], []],
      element,
    );
    plot.current = chart;
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  const times = values.map((_, index) => (index + 1 - values.length) * STEP_SECONDS);
  useEffect(() => plot.current?.setData([times, values]), [values]);
  const at = hovered ?? values.length - 1;
  return html`<section class="card">
    <header>
      <h2>${label}</h2>
      ${at in values && html`<span>${format(values[at])} <small>${times[at] ? relativeTime(times[at]) : ''}</small></span>`}
    </header>
    <div class="plot" ref=${container} role="img" aria-label="${label}, over the last few minutes" />
  </section>`;
}
