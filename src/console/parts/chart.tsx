/** Time series chart with one data point per minute. */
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
  readonly format: (value: number) => string;
  readonly isWhole?: boolean;
}

const HEIGHT = 170;
const FONT = '11px Inter, system-ui, sans-serif';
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

function optionsOf({ series, format, isWhole = false }: ChartProps, element: HTMLElement): uPlot.Options {
  const color =
    (name: string, alpha = '') =>
    (): string =>
      getComputedStyle(element).getPropertyValue(`--${name}`).trim() + alpha;
  const axis = { stroke: color('quiet'), font: FONT, ticks: { show: false } };
  const formatTime = (seconds: number): string =>
    new Date(seconds * 1000).toLocaleTimeString([], { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
  return {
    width: element.clientWidth,
    height: HEIGHT,
    cursor: { y: false, drag: { x: false, y: false } },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] } },
    axes: [
      { ...axis, size: 26, space: 70, grid: { show: false }, values: (_plot, ticks) => ticks.map(formatTime) },
      {
        ...axis,
        size: 56,
        grid: { stroke: color('line'), width: 1 },
        values: (_plot, ticks) => ticks.map(format),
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
        points: { show: !isWhole, size: 3, fill: color(tone) },
        value: (_plot, value: number | null) => (value === null ? '' : format(value)),
      })),
    ],
  };
}
