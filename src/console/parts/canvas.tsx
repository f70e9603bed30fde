/**
 * Draws the tasks of a Celery canvas as a graph. An arrow points from a task to each task that it sent or that waits
 * for it.
 */
import dagre from '@dagrejs/dagre';
import { useMemo } from 'preact/hooks';
import type { RelatedTask } from '../documents.ts';
import { shortId } from '../format.ts';
import { link } from '../route.ts';
import { toneOf } from './basics.tsx';

export interface CanvasTask extends Omit<RelatedTask, 'state'> {
  /**
   * The task's Celery state. If the history has no events for the task, this is where its message is now, such as
   * `queued`.
   */
  readonly state: string;
  /** Ids of the tasks that must finish before this task is sent. */
  readonly waitsFor?: readonly string[];
}

const WIDTH = 176;
const HEIGHT = 44;
const MAX_NAME_LENGTH = 21;

/**
 * True if the task blocks the rest of the canvas, meaning that it has not succeeded and is not waiting for another
 * task.
 */
const isBlocking = ({ state, waitsFor = [] }: CanvasTask): boolean => state !== 'SUCCESS' && waitsFor.length === 0;

export function Canvas({ tasks, current }: { tasks: readonly CanvasTask[]; current: string }) {
  const { width, height, positions, arrows } = useMemo(() => computeLayout(tasks), [JSON.stringify(tasks)]);
  return (
    <div class="scrolls canvas">
      <svg width={width} height={height} role="group" aria-label="The tasks of this canvas">
        <marker id="tip" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto">
          <path d="M0 0 8 4 0 8z" />
        </marker>
        {arrows.map((points) => (
          <polyline points={points} marker-end="url(#tip)" />
        ))}
        {tasks.map((task, index) => {
          const { x, y } = positions[index] ?? { x: 0, y: 0 };
          const name = task.name ?? shortId(task.id);
          const status = `${task.state.toLowerCase()}${isBlocking(task) ? ' · holds up the rest' : ''}`;
          return (
            <a
              key={task.id}
              href={link('tasks', task.id)}
              aria-label={`${name} ${status}`}
              aria-current={task.id === current}
            >
              <g
                class={`${toneOf(task.state)} ${isBlocking(task) ? 'holds-up' : ''}`}
                transform={`translate(${x - WIDTH / 2} ${y - HEIGHT / 2})`}
              >
                <rect width={WIDTH} height={HEIGHT} rx="6" />
                <text x="10" y="18">
                  {name.length > MAX_NAME_LENGTH ? `…${name.slice(1 - MAX_NAME_LENGTH)}` : name}
                </text>{' '}
                <text x="10" y="34" class="status">
                  {status}
                </text>
              </g>
            </a>
          );
        })}
      </svg>
    </div>
  );
}

interface Point {
  readonly x: number;
  readonly y: number;
}

function computeLayout(tasks: readonly CanvasTask[]): {
  width: number;
  height: number;
  positions: Point[];
  arrows: string[];
} {
  // Identify the graph's nodes by array index instead of task id. The layout library dagre uses node names as object
  // keys, and a task id can be any string, even `__proto__`.
  const indexes = new Map(tasks.map(({ id }, index) => [id, String(index)]));
  const graph = new dagre.graphlib.Graph().setGraph({
    rankdir: 'LR',
    nodesep: 10,
    ranksep: 36,
    marginx: 12,
    marginy: 12,
  });
  for (const index of indexes.values()) graph.setNode(index, { width: WIDTH, height: HEIGHT });
  for (const [index, { parent_id: parent, waitsFor = [] }] of tasks.entries()) {
    for (const before of [parent ?? '', ...waitsFor]) {
      const from = indexes.get(before);
      if (from !== undefined && from !== String(index)) graph.setEdge(from, String(index), {});
    }
  }
  dagre.layout(graph);
  const { width = 0, height = 0 } = graph.graph() as { width?: number; height?: number };
  return {
    width,
    height,
    positions: tasks.map((_task, index) => graph.node(String(index)) as Point),
    arrows: graph
      .edges()
      .map((edge) => (graph.edge(edge) as { points: Point[] }).points.map(({ x, y }) => `${x},${y}`).join(' ')),
  };
}
