/** A small line chart without axes, for a table cell. Unknown values leave a gap. */
import { axisStart } from '../series.ts';

const WIDTH = 96;
const HEIGHT = 20;
const MARGIN = 2;

export function Sparkline({ values: all, label }: { values: readonly (number | null)[]; label: string }) {
  const values = all.slice(axisStart([all]));
  const max = Math.max(...values.map((value) => value ?? 0)) || 1;
  const step = (WIDTH - 2 * MARGIN) / Math.max(1, values.length - 1);
  const segments = values.map((value, at) => {
    if (value === null) return '';
    const point = `${(MARGIN + at * step).toFixed(1)} ${(HEIGHT - MARGIN - (value / max) * (HEIGHT - 2 * MARGIN)).toFixed(1)}`;
    // `h1` draws a dot, so that a value without neighbors is visible.
    return (values[at - 1] ?? null) === null ? `M${point}h1` : `L${point}`;
  });
  return (
    <svg class="sparkline" width={WIDTH} height={HEIGHT} role="img" aria-label={label}>
      <path class="axis" d={`M0 ${HEIGHT - MARGIN}h${WIDTH}`} />
      <path d={segments.join('')} />
    </svg>
  );
}
