// A plot of the last minutes, with axes and the value under the pointer.

import { useEffect, useRef, useState } from 'preact/hooks';
import { html } from './html.js';
import { libraries } from './late.js';
import 'uplot/dist/uPlot.min.css';
import { bytes, short } from './format.js';

const STEP_SECONDS = 5;
const HEIGHT = 140;

/** @param {number} seconds */
const before = (seconds) => (seconds === 0 ? 'now' : seconds % 60 ? `${seconds} s` : `${seconds / 60} min`);

/** @param {{ values: number[], label: string, format?: (value: number) => string }} props */
export function Plot({ values, label, format = short }) {
  const place = useRef(/** @type {HTMLDivElement | null} */ (null));
  const plot = useRef(/** @type {import('uplot') | null} */ (null));
  const [pointed, setPointed] = useState(/** @type {number | null | undefined} */ (null));
  useEffect(() => {
    const element = /** @type {HTMLDivElement} */ (place.current);
    // A canvas knows no CSS, so the style sheet lends it the colours of the theme through these properties.
    const style = getComputedStyle(element);
    const axis = { stroke: () => style.color, font: `11px ${style.fontFamily}`, ticks: { show: false } };
    const made = new libraries.uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        padding: [10, 16, 0, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false } },
        hooks: { setCursor: [({ cursor }) => setPointed(cursor.idx)] },
        scales: {
          x: { time: false, range: (_, first) => [Math.min(first, -60), 0] },
          y: { range: (_, _least, most) => [0, most * 1.1 || 1] },
        },
        axes: [
          { ...axis, size: 24, incrs: [30, 60, 120], grid: { show: false }, values: (_, ticks) => ticks.map(before) },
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
    plot.current = made;
    const sizes = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }));
    sizes.observe(element);
    return () => {
      sizes.disconnect();
      made.destroy();
    };
  }, []);
  const times = values.map((_, index) => (index + 1 - values.length) * STEP_SECONDS);
  useEffect(() => plot.current?.setData([times, values]), [values]);
  const at = pointed ?? values.length - 1;
  return html`<section class="card">
    <header>
      <h2>${label}</h2>
      ${at in values && html`<span>${format(values[at])} <small>${times[at] ? before(times[at]) : ''}</small></span>`}
    </header>
    <div class="plot" ref=${place} role="img" aria-label="${label}, over the last minutes" />
  </section>`;
}
