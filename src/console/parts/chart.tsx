/**
 * Time series chart. Unknown values leave a gap. A link covers the plot, and leads to the tasks of the point that the
 * pointer or the arrow keys have picked.
 */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';

export interface Series {
  readonly label: string;
  /** Name of a color defined in style.css, such as `good` or `warn`. */
  readonly tone: string;
  readonly values: readonly (number | null)[];
  /** Returns the address of the tasks of a point. The interval is in ISO 8601, and includes both ends. */
  readonly linkTo: (interval: { since: string; until: string }, value: number | null) => string;
}

/** A point is identified by its time, because its index changes as the period moves on. */
interface Point {
  readonly time: number;
  readonly line: number;
}

interface ChartProps {
  /** Text description of the chart for screen readers. */
  readonly summary: string;
  /** Timestamps of the data points, in Unix seconds. */
  readonly times: readonly number[];
  /** Seconds that each point covers. */
  readonly step: number;
  readonly series: readonly Series[];
  /** For a label of the axis, it also gets the largest one. */
  readonly format: (value: number, largest?: number) => string;
  readonly isWhole?: boolean;
}

const HEIGHT = 170;
/** Points can be closer together than a pointer is precise, so it picks among all within this many pixels. */
const REACH = 4;
const FONT = '11px Inter, system-ui, sans-serif';
const DAY = { month: 'short', day: 'numeric' } as const;
const TIME = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' } as const;
const INTEGER_STEPS = [0, 1, 2, 3, 4, 5, 6, 7].flatMap((power) => [1, 2, 5].map((digit) => digit * 10 ** power));

export function Chart(props: ChartProps) {
  const { summary, times, step, series, format } = props;
  const [picked, pick] = useState<Point | null>(null);
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const data = [times, ...series.map(({ values }) => values)] as uPlot.AlignedData;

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

  const point = picked !== null && times.includes(picked.time) ? picked : latestPoint(props);
  const [index, line] = [times.indexOf(point.time), series[point.line]];
  const value = line?.values[index] ?? null;
  useLayoutEffect(() => {
    const chart = plot.current;
    chart?.setData(data);
    chart?.setCursor({ left: picked === null ? -10 : chart.valToPos(point.time, 'x'), top: picked === null ? -10 : 0 });
  });

  const follow = ({ clientX, clientY }: PointerEvent): void => {
    if (plot.current !== null) pick(nearestPoint(plot.current, clientX, clientY));
  };
  const move = (event: KeyboardEvent): void => {
    const moves: Readonly<Record<string, readonly [right: number, down: number]>> = {
      ArrowLeft: [-1, 0],
      ArrowRight: [1, 0],
      ArrowUp: [0, -1],
      ArrowDown: [0, 1],
      Home: [-Infinity, 0],
      End: [Infinity, 0],
    };
    const [right, down = 0] = moves[event.key] ?? [];
    // With Alt, the arrow keys are the browser's Back and Forward.
    if (right === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    const time = times[Math.max(0, Math.min(times.length - 1, index + right))] ?? point.time;
    pick({ time, line: (point.line + down + series.length) % series.length });
  };
  const iso = (ms: number): string => new Date(ms).toISOString();
  const interval = { since: iso(point.time * 1000), until: iso((point.time + step) * 1000 - 1) };
  const label = `${line?.label} at ${timeFormat(times)(point.time)}: ${value === null ? 'unknown' : format(value)}`;
  return (
    <div class="plot">
      <div ref={frame} class="chart" role="img" aria-label={summary} />
      <a
        href={line?.linkTo(interval, value) ?? ''}
        aria-label={`Open the tasks of the point ${label}. The arrow keys pick another point`}
        onPointerDown={follow}
        onPointerMove={follow}
        onPointerLeave={({ pointerType }) => pointerType !== 'touch' && pick(null)}
        onKeyDown={move}
        onFocus={() => pick((current) => current ?? point)}
        onBlur={() => pick(null)}
      />
      <p class="quiet" aria-live="polite">
        {picked === null ? 'Each point opens its tasks.' : `Open ${label}`}
      </p>
    </div>
  );
}

/** Returns the last point that is above zero, which is where the keyboard starts. */
function latestPoint({ times, series }: ChartProps): Point {
  const index = times.findLastIndex((_time, at) => series.some(({ values }) => values[at]));
  return {
    time: times.at(index) ?? 0,
    line: Math.max(
      0,
      series.findIndex(({ values }) => values.at(index)),
    ),
  };
}

/** Among the points in the pointer's reach, prefers those above zero, because only they have tasks. */
function nearestPoint(chart: uPlot, clientX: number, clientY: number): Point {
  const { left, top } = chart.over.getBoundingClientRect();
  const [x, y] = [clientX - left, clientY - top];
  const [times, ...lines] = chart.data;
  let nearest = { time: 0, line: 0, distance: Infinity };
  for (let at = chart.posToIdx(x - REACH); at <= chart.posToIdx(x + REACH); at += 1) {
    const time = times[at] ?? 0;
    for (const [line, values] of lines.entries()) {
      if (chart.series[line + 1]?.show === false) continue;
      const value = values[at];
      const height = value ? Math.abs(chart.valToPos(value, 'y') - y) : 2 * HEIGHT;
      const distance = Math.abs(chart.valToPos(time, 'x') - x) + height;
      if (distance < nearest.distance) nearest = { time, line, distance };
    }
  }
  return nearest;
}

const spansDays = (times: readonly number[]): boolean => (times.at(-1) ?? 0) - (times[0] ?? 0) > 2 * 86_400;

function timeFormat(times: readonly number[]): (seconds: number) => string {
  const options = { ...(spansDays(times) && DAY), ...TIME };
  return (seconds) =>
    new Date(seconds * 1000).toLocaleString([], { ...options, ...(seconds % 60 !== 0 && { second: '2-digit' }) });
}

function optionsOf({ times, series, format, isWhole = false }: ChartProps, element: HTMLElement): uPlot.Options {
  const color =
    (name: string, alpha = '') =>
    (): string =>
      getComputedStyle(element).getPropertyValue(`--${name}`).trim() + alpha;
  const axis = { stroke: color('quiet'), font: FONT, ticks: { show: false } };
  const formatTime = timeFormat(times);
  return {
    width: element.clientWidth,
    height: HEIGHT,
    cursor: { y: false, drag: { x: false, y: false } },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: spansDays(times) ? 110 : 70,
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
