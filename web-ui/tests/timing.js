// Helpers for the benchmarks.

/** @type {(values: number[], percentiles: number[]) => string} */
export const quantiles = (values, percentiles) =>
  percentiles
    .map(
      (percentile) =>
        `p${percentile} ${values.toSorted((a, b) => a - b)[Math.ceil((values.length * percentile) / 100) - 1].toFixed(2)} ms`,
    )
    .join(', ');

/** @type {(work: () => Promise<unknown>) => Promise<number>} */
export async function timed(work) {
  const start = performance.now();
  await work();
  return performance.now() - start;
}
