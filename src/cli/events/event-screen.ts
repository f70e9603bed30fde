/**
 * Renders the live view of `celeriac events`. These pure functions turn the state of workers and tasks into lines of
 * text. Counterpart: CursesMonitor in celery/events/cursesmon.py, 5.6.3, which has the same key bindings.
 */
import { styleText } from 'node:util';
import type { MonitoredTask } from '../../events/monitored-task.ts';
import type { MonitoredWorker } from '../../events/monitored-worker.ts';
import type { EventRates } from '../../events/rates.ts';
import type { ClusterState } from '../../events/state.ts';
import { pythonStr } from '../base/wire-json.ts';

/** A full-screen page that replaces the tables. It shows the details of one task, or the replies of workers. */
export interface Page {
  readonly title: string;
  readonly lines: readonly string[];
}

export interface ScreenModel {
  readonly version: string;
  readonly state: ClusterState;
  readonly rates: EventRates;
  readonly selected: string | null;
  readonly page: Page | null;
  /** The input line, consisting of the prompt and the text typed so far. Null if no prompt is open. */
  readonly prompt: string | null;
  readonly width: number;
  readonly height: number;
  readonly hasColor: boolean;
  /** The current time in Unix seconds. */
  readonly now: number;
}

type Style = Parameters<typeof styleText>[0];

const KEYS = 'j:down k:up i:info t:traceback r:result c:revoke l:rate limit q:quit';
const MAX_WORKERS = 8;
const RATES = ['received', 'started', 'succeeded', 'failed', 'retried', 'revoked'];
const STATE_STYLES: Readonly<Record<string, Style>> = {
  SUCCESS: 'green',
  FAILURE: 'red',
  RETRY: 'red',
  REVOKED: 'magenta',
  STARTED: 'yellow',
};

/** Returns one string per terminal row, each padded or truncated to the terminal's width. */
export function renderScreen(model: ScreenModel): string[] {
  const { width, height } = model;
  const lines = model.page === null ? tables(model) : page(model, model.page);
  const rows = Array.from({ length: height }, (_, at) => lines[at] ?? '');
  return rows.map((row) => row.padEnd(width).slice(0, width)).map((row, at) => paint(model, row, at));
}

/** Returns the number of task rows that fit on the screen. */
export function maxTaskRows({ height, state }: Pick<ScreenModel, 'height' | 'state'>): number {
  return Math.max(1, height - 9 - Math.min(MAX_WORKERS, Math.max(1, state.workers.size)));
}

function tables(model: ScreenModel): string[] {
  const { state, rates, width, now, version, prompt } = model;
  const alive = state.aliveWorkers(now).length;
  const counts = `events: ${state.eventCount} (${rates.perSecond(undefined, now).toFixed(1)}/s) tasks: ${state.taskCount} workers: ${alive}/${state.workers.size}`;
  const title = `celeriac events ${version}`;
  const workers = [...state.workers.values()].sort((a, b) => (a.hostname < b.hostname ? -1 : 1));
  const tasks = state.tasksByTime(maxTaskRows(model));
  const perSecond = RATES.map((name) => `${name} ${rates.perSecond(`task-${name}`, now).toFixed(1)}`).join('  ');
  const taskRows = maxTaskRows(model);
  return [
    `${title}${counts.padStart(Math.max(counts.length + 2, width - title.length))}`,
    '',
    workerRow(width, ['WORKER', 'STATUS', 'ACTIVE', 'PROCESSED', 'LOAD', 'HEARD']),
    ...(workers.length === 0
      ? ['No workers discovered.']
      : workers.slice(0, MAX_WORKERS).map((worker) => workerRow(width, workerCells(worker, now)))),
    '',
    taskRow(width, ['UUID', 'WORKER', 'TASK', 'TIME', 'STATE']),
    ...Array.from({ length: taskRows }, (_, at) => (tasks[at] === undefined ? '' : taskLine(width, tasks[at]))),
    '',
    `Selected: ${selectedInfo(model)}`,
    `Per second: ${perSecond}`,
    prompt ?? `Keys: ${KEYS}`,
  ];
}

function page({ height }: ScreenModel, { title, lines }: Page): string[] {
  const shown = lines.flatMap((line) => line.split('\n')).slice(0, height - 4);
  const filler = Array.from({ length: Math.max(0, height - 3 - shown.length) }, () => '');
  return [title, '', ...shown, ...filler, 'Press any key to continue...'];
}

function workerRow(width: number, cells: readonly string[]): string {
  const [name = '', status = '', active = '', processed = '', load = '', lastSeen = ''] = cells;
  const nameWidth = Math.max(15, width - 60);
  return `${abbreviate(name, nameWidth).padEnd(nameWidth)} ${status.padEnd(8)}${active.padStart(7)} ${processed.padStart(10)}  ${load.padEnd(18)} ${lastSeen}`;
}

function workerCells(worker: MonitoredWorker, now: number): string[] {
  const last = worker.heartbeats.at(-1);
  return [
    worker.hostname,
    worker.isAlive(now) ? 'online' : 'OFFLINE',
    worker.active === null ? '-' : String(worker.active),
    worker.processed === null ? '-' : String(worker.processed),
    (worker.loadavg ?? []).map((load) => load.toFixed(2)).join(' '),
    last === undefined ? '-' : `${Math.max(0, Math.round(now - last))} s ago`,
  ];
}

function taskRow(width: number, cells: readonly string[]): string {
  const [uuid = '', worker = '', task = '', time = '', state = ''] = cells;
  const details = width - 9 - 9 - 3;
  const uuidWidth = Math.max(8, Math.min(36, details - 33));
  const taskWidth = Math.max(8, Math.ceil((details - uuidWidth) / 2));
  const workerWidth = Math.max(8, details - uuidWidth - taskWidth);
  const parts = [
    abbreviate(uuid, uuidWidth).padEnd(uuidWidth),
    abbreviate(worker, workerWidth).padEnd(workerWidth),
    abbreviateTask(task, taskWidth).padEnd(taskWidth),
    time.padEnd(8),
    state,
  ];
  return parts.join(' ');
}

function taskLine(width: number, task: MonitoredTask): string {
  const time = task.timestamp === null ? '' : new Date(task.timestamp * 1000).toISOString().slice(11, 19);
  return taskRow(width, [task.uuid, task.worker?.hostname ?? '*NONE*', task.name ?? '???', time, task.state]);
}

function selectedInfo({ state, selected }: ScreenModel): string {
  if (selected === null) return 'none';
  const task = state.tasks.get(selected);
  if (task === undefined) return `${selected} is no longer tracked`;
  return task
    .info()
    .filter(([field]) => field !== 'traceback')
    .map(([field, value]) => `${field}=${pythonStr(value)}`)
    .join(' ');
}

/** Applies colors to a row. This is the last step, because escape codes would distort the width calculations. */
function paint({ hasColor, selected, page: shown, height }: ScreenModel, row: string, at: number): string {
  // Replace control characters with spaces. The row contains text from events, such as task names and arguments, and
  // the terminal would execute any escape sequence in that text.
  const text = row.replace(/[^ -~\xa0-\uffff]/g, ' ');
  if (!hasColor) return text;
  if (at === 0 || (at === height - 1 && shown !== null)) return styleText('bold', text);
  if (shown !== null) return text;
  if (/^(WORKER|UUID) /u.test(text)) return styleText(['bold', 'underline'], text);
  if (selected !== null && text.startsWith(selected.slice(0, 8))) return styleText('inverse', text);
  const word = /\s([A-Z]{4,})\s*$/u.exec(text)?.[1] ?? '';
  const style = STATE_STYLES[word];
  if (style !== undefined) return text.replace(word, styleText(style, word));
  return text.replace(' OFFLINE ', ` ${styleText('red', 'OFFLINE')} `);
}

function abbreviate(text: string, width: number): string {
  return text.length > width ? `${text.slice(0, Math.max(0, width - 3))}...` : text;
}

/** Shortens a task name while keeping its last component. Celery: abbrtask in celery/utils/text.py. */
function abbreviateTask(name: string, width: number): string {
  if (name.length <= width) return name;
  const dot = name.lastIndexOf('.');
  const last = name.slice(dot + 1);
  return abbreviate(`${name.slice(0, Math.max(0, width - last.length - 3))}[.]${last}`, width);
}
