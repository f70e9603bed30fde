/** Time series chart. Unknown values leave a gap. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';

export interface Series {
  readonly label: string;
  /** Name of a color defined in style.css, such as `good` or `warn`. */
  readonly tone: string;
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  /** Text description of the chart for screen readers. */
  readonly summary: string;
  /** Timestamps of the data points, in Unix seconds. */
  readonly times: readonly number[];
  readonly series: readonly Series[];
  /** For a label of the axis, it also gets the largest one. */
  readonly format: (value: number, largest?: number) => string;
  readonly isWhole?: boolean;
}

const HEIGHT = 170;
const FONT = '11px Inter, system-ui, sans-serif';
const DAY = { month: 'short', day: 'numeric' } as const;
const TIME = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' } as const;
const INTEGER_STEPS = [0, 1, 2, 3, 4, 5, 6, 7].flatMap((power) => [1, 2, 5].map((digit) => digit * 10 ** power));

export function Chart(props: ChartProps) {
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const data = [props.times, ...props.series.map(({ values }) => values)] as uPlot.AlignedData;

  useLayoutEffect(() => {
    const element = frame.current;
    if (element === null) return undefined;
    const chart = (plot.current = new uPlot(optionsOf(props, element), data, element));
    const resizeObserver = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    resizeObserver.observe(element);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    scheme.onchange = () => chart.redraw();
    return () => {
      scheme.onchange = null;
      resizeObserver.disconnect();
      chart.destroy();
    };
  }, []);
  useLayoutEffect(() => plot.current?.setData(data));

  return <div ref={frame} class="chart" role="img" aria-label={props.summary} />;
}

function optionsOf({ times, series, format, isWhole = false }: ChartProps, element: HTMLElement): uPlot.Options {
  const color =
    (name: string, alpha = '') =>
    (): string =>
      getComputedStyle(element).getPropertyValue(`--${name}`).trim() + alpha;
  const axis = { stroke: color('quiet'), font: FONT, ticks: { show: false } };
  const spansDays = (times.at(-1) ?? 0) - (times[0] ?? 0) > 2 * 86_400;
  const formatTime = (seconds: number): string =>
    new Date(seconds * 1000).toLocaleString([], { ...(spansDays && DAY), ...TIME });
  return {
    width: element.clientWidth,
    height: HEIGHT,
    cursor: { y: false, drag: { x: false, y: false } },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: spansDays ? 110 : 70,
        grid: { show: false },
        values: (_plot, ticks) => ticks.map(formatTime),
      },
      {
        ...axis,
        size: 56,
        grid: { stroke: color('line'), width: 1 },
        values: (_plot, ticks) => ticks.map((tick) => format(tick, ticks.at(-1))),
        ...(isWhole && { incrs: INTEGER_STEPS }),
      },
    ],
    series: [
      { label: 'at', value: (_plot, seconds: number | null) => (seconds === null ? '' : formatTime(seconds)) },
      ...series.map(({ label, tone }): uPlot.Series => ({
        label,
        stroke: color(tone),
        fill: color(tone, '1c'),
        width: 1.5,
        // A line cannot show a value whose neighbors are unknown, so such a value gets a dot.
        points: { show: false, size: 4, fill: color(tone), filter: isolatedIndexes },
        value: (_plot, value: number | null) => (value === null ? '' : format(value)),
      })),
    ],
  };
}

function isolatedIndexes({ data }: uPlot, seriesIndex: number): number[] {
  const isKnown = (at: number): boolean => typeof data[seriesIndex]?.[at] === 'number';
  return Array.from(data[0], (_time, at) => at).filter((at) => isKnown(at) && !isKnown(at - 1) && !isKnown(at + 1));
}
