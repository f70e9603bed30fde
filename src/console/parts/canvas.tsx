/**
 * Draws the tasks of a Celery canvas as a graph. An arrow points from a task to each task that it sent or that waits
 * for it.
 */
import dagre from '@dagrejs/dagre';
import { useMemo } from 'preact/hooks';
import type { Api } from '../documents.ts';
import { pluralize, shortId } from '../format.ts';
import { link } from '../route.ts';
import { toneOf } from './basics.tsx';

type Workflow = Api<'WorkflowDocument'>;

interface Node {
  /** The task's id. For the parts of a chord that cannot be identified, it is the id of their group. */
  readonly id: string;
  readonly title: string;
  readonly status: string;
  readonly tone: string;
  readonly isBlocking: boolean;
  readonly isTask: boolean;
  readonly after: readonly string[];
}

const WIDTH = 190;
const HEIGHT = 44;
/** On a narrow screen the graph shrinks down to this scale, and then scrolls. */
const MIN_SCALE = 0.7;
const MAX_NAME_LENGTH = 23;

/** A task that was never sent still has an outcome if a failure or a revoke before it has ended it. */
function statusOf(
  { state, is_sent, has_failed_chord }: Workflow['tasks'][number],
  hasFailed: boolean,
): Pick<Node, 'status' | 'tone'> {
  const [status, tone] = [state?.toLowerCase() ?? 'unknown', toneOf(state ?? 'unknown')];
  if (has_failed_chord) return { status: `${status} · first run lost`, tone: 'bad' };
  if (is_sent) return { status, tone };
  if (state === 'FAILURE' || state === 'REVOKED') return { status: `${status} · did not run`, tone };
  return { status: hasFailed ? 'not sent' : 'not sent yet', tone: 'quiet' };
}

function nodesOf({ tasks, chords }: Workflow): Node[] {
  const incomplete = chords.filter(({ unidentified }) => unidentified > 0);
  const hasFailed = tasks.some(({ state, has_failed_chord }) => state === 'FAILURE' || has_failed_chord);
  return [
    ...tasks.map((task) => ({
      id: task.id,
      title: task.name ?? shortId(task.id),
      ...statusOf(task, hasFailed),
      isBlocking: task.is_blocking && !hasFailed,
      isTask: true,
      after: [
        ...task.after,
        ...incomplete.filter(({ body_id }) => body_id === task.id).map(({ group_id }) => group_id),
      ],
    })),
    ...incomplete.map(({ group_id, unidentified }) => ({
      id: group_id,
      title: pluralize(unidentified, 'more part'),
      status: 'unknown',
      tone: 'warn',
      isBlocking: false,
      isTask: false,
      after: [],
    })),
  ];
}

export function Canvas({ workflow, current }: { workflow: Workflow; current: string }) {
  const tasks = nodesOf(workflow);
  const { width, height, positions, arrows } = useMemo(
    () => computeLayout(tasks),
    [JSON.stringify(tasks.map(({ id, after }) => [id, after]))],
  );
  return (
    <div class="scrolls canvas">
      <svg
        width={width}
        height={height}
        viewBox={`0 0 ${width} ${height}`}
        style={{ minWidth: `${width * MIN_SCALE}px` }}
        role="group"
        aria-label="The tasks of this canvas"
      >
        <marker id="tip" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto">
          <path d="M0 0 8 4 0 8z" />
        </marker>
        {arrows.map((points) => (
          <polyline points={points} marker-end="url(#tip)" />
        ))}
        {tasks.map((task, index) => {
          const { x, y } = positions[index] ?? { x: 0, y: 0 };
          const { title: name, tone, isBlocking } = task;
          const status = `${task.status}${isBlocking ? ' · holds up the rest' : ''}`;
          const box = (
            <g
              class={`${tone} ${isBlocking ? 'holds-up' : ''}`}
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
          );
          if (!task.isTask) return box;
          return (
            <a
              key={task.id}
              href={link('tasks', task.id)}
              aria-label={`${name} ${status}`}
              aria-current={task.id === current}
            >
              {box}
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

function computeLayout(tasks: readonly Node[]): {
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
  for (const [index, { after }] of tasks.entries()) {
    for (const before of after) {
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
