/** A small line chart without axes, for a table cell. Unknown values leave a gap. A base line marks zero, if the data reaches it. */
import { fitted } from '../series.ts';

const WIDTH = 96;
const HEIGHT = 20;
const MARGIN = 2;

export function Sparkline({ values: all, label }: { values: readonly (number | null)[]; label: string }) {
  const { values, low, high } = fitted(all);
  const step = (WIDTH - 2 * MARGIN) / Math.max(1, values.length - 1);
  const start = values.length === 1 ? WIDTH / 2 : MARGIN;
  const segments = values.map((value, at) => {
    if (value === null) return '';
    const y = HEIGHT - MARGIN - ((value - low) / (high - low)) * (HEIGHT - 2 * MARGIN);
    const point = `${(start + at * step).toFixed(1)} ${y.toFixed(1)}`;
    // `h1` draws a dot, so that a value without neighbors is visible.
    return (values[at - 1] ?? null) === null ? `M${point}h1` : `L${point}`;
  });
  return (
    <svg class="sparkline" width={WIDTH} height={HEIGHT} role="img" aria-label={label}>
      {low === 0 && <path class="axis" d={`M0 ${HEIGHT - MARGIN}h${WIDTH}`} />}
      <path class={values.some(Boolean) ? undefined : 'zero'} d={segments.join('')} />
    </svg>
  );
}
