/**
 * Time series chart. The axis starts at the first known value, and later unknown values leave a gap. A link covers the
 * plot, and leads to the tasks of the point that the pointer or the arrow keys have picked.
 */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { absolute, count, rate } from '../format.ts';
import { link } from '../route.ts';
import { axisStart } from '../series.ts';
import { counting } from './count.tsx';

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
  readonly format: (value: number) => string;
  readonly isWhole?: boolean;
  /** True if the values are sums over a step. The last one is still growing, so it is drawn apart from the line. */
  readonly isSum?: boolean;
}

const HEIGHT = 170;
/** Points can be closer together than a pointer is precise, so it picks among all within this many pixels. */
const REACH = 4;
const FONT = '11px Inter, system-ui, sans-serif';
const INTEGER_STEPS = [0, 1, 2, 3, 4, 5, 6, 7].flatMap((power) => [1, 2, 5].map((digit) => digit * 10 ** power));

export function Chart(props: ChartProps) {
  const start = axisStart(props.series.map(({ values }) => values));
  const series = props.series.map((line) => ({ ...line, values: line.values.slice(start) }));
  return <Plot key={props.step} {...props} times={props.times.slice(start)} series={series} />;
}

type RunEnd = 'succeeded' | 'retried' | 'failed';

interface RunsChartProps extends Pick<ChartProps, 'summary' | 'times' | 'step'> {
  readonly valuesOf: (end: RunEnd) => Series['values'];
  /** Limits the links to the tasks of this name. */
  readonly name?: string;
}

/** Draws how many runs have ended in each way. */
export function RunsChart(props: RunsChartProps) {
  const runs = (label: RunEnd, tone: string, step: string): Series => ({
    label,
    tone,
    values: props.valuesOf(label),
    linkTo: (interval, value) => counting(link('tasks', { name: props.name, step, ...interval }), value ?? 0),
  });
  const series = [
    runs('succeeded', 'good', 'SUCCESS'),
    runs('retried', 'warn', 'RETRY'),
    runs('failed', 'bad', 'FAILURE'),
  ];
  return <Chart {...props} format={count} isWhole isSum series={series} />;
}

function Plot(props: ChartProps) {
  const { summary, times, step, series, format, isSum = false } = props;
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
  const suffix = isSum && index === times.length - 1 ? ' so far' : '';
  const label = `${line?.label} at ${timeFormat(times)(point.time)}: ${value === null ? 'unknown' : format(value)}${suffix}`;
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
        {picked !== null && `Open ${label}`}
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

const spansDays = (times: ArrayLike<number>): boolean => (times[times.length - 1] ?? 0) - (times[0] ?? 0) > 86_400;

function timeFormat(times: ArrayLike<number>): (seconds: number) => string {
  const hasSeconds = (times[1] ?? Infinity) - (times[0] ?? 0) < 60;
  return (seconds) => absolute(seconds * 1000, { hasDay: spansDays(times), hasSeconds });
}

function optionsOf(props: ChartProps, element: HTMLElement): uPlot.Options {
  const { step, series, format, isWhole = false, isSum = false } = props;
  const color =
    (name: string, alpha = '') =>
    (): string =>
      getComputedStyle(element).getPropertyValue(`--${name}`).trim() + alpha;
  const axis = { stroke: color('quiet'), font: FONT, ticks: { show: false } };
  const line = uPlot.paths.linear?.();
  const unfinished = Number(isSum);
  return {
    width: element.clientWidth,
    height: HEIGHT,
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { drawAxes: isSum ? [(plot) => markLastStep(plot, step, color('line', '99')(), color('quiet')())] : [] },
    scales: {
      x: { range: ({ data: [times] }) => [times[0] ?? 0, (times.at(-1) ?? 0) + step / 2] },
      y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        // Labels are at least one step apart.
        space: ({ data: [times] }, _axis, _min, _max, width) =>
          Math.max(spansDays(times) ? 110 : 70, width / times.length),
        grid: { show: false },
        values: ({ data }, ticks) => ticks.map(timeFormat(data[0])),
      },
      {
        ...axis,
        size: format === rate ? 76 : 56,
        grid: { stroke: color('line'), width: 1 },
        values: (_plot, ticks) => ticks.map(format),
        ...(isWhole && { incrs: INTEGER_STEPS }),
      },
    ],
    series: [
      {
        label: 'at',
        value: ({ data }, seconds: number | null) => (seconds === null ? '' : timeFormat(data[0])(seconds)),
      },
      ...series.map(({ label, tone }): uPlot.Series => ({
        label,
        stroke: color(tone),
        fill: color(tone, '1c'),
        width: 1.5,
        paths: (plot, index, first, last) => line?.(plot, index, first, last - unfinished) ?? null,
        // A line cannot show a value whose neighbors are unknown, so such a value gets a dot.
        points: {
          show: false,
          size: 5,
          fill: color(tone),
          filter: (plot, index) => isolatedIndexes(plot, index, unfinished),
        },
        value: (_plot, value: number | null) => (value === null ? '' : format(value)),
      })),
    ],
  };
}

/** @param unfinished - the number of points at the end that the line leaves out */
function isolatedIndexes({ data }: uPlot, seriesIndex: number, unfinished: number): number[] {
  const isKnown = (at: number): boolean => typeof data[seriesIndex]?.[at] === 'number';
  const joinsNext = (at: number): boolean => isKnown(at) && isKnown(at + 1) && at + 1 < data[0].length - unfinished;
  return Array.from(data[0], (_time, at) => at).filter((at) => isKnown(at) && !joinsNext(at - 1) && !joinsNext(at));
}

/** Shades the unfinished step, and labels it. */
function markLastStep(plot: uPlot, step: number, shade: string, text: string): void {
  const { ctx, bbox, data } = plot;
  const left = plot.valToPos((data[0].at(-1) ?? 0) - step / 2, 'x', true);
  const right = bbox.left + bbox.width;
  ctx.save();
  ctx.fillStyle = shade;
  ctx.fillRect(left, bbox.top, right - left, bbox.height);
  ctx.font = FONT.replace(/^\d+/u, (size) => String(Number(size) * devicePixelRatio));
  [ctx.fillStyle, ctx.textAlign, ctx.textBaseline] = [text, 'center', 'bottom'];
  ctx.fillText('so far', (left + right) / 2, bbox.top);
  ctx.restore();
}
