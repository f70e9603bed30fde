/** Formats the figures as progress lines and as the Markdown report. */

/** Formats a turn as one line. */
export function describeTurn(turn) {
  if (turn.wrong !== undefined) return `FAILED: ${turn.wrong}`;
  return `${number(turn.tasksPerSecond)} tasks/s, CPU ${number(turn.cpuMicroseconds)} us/task`;
}

/** Formats one measurement of a scenario as one line. */
export function describePoint({ queued, kind, label, wrong, cpuMicroseconds, seconds }) {
  const what = kind === undefined ? `${number(queued)} queued` : `${kind}, ${label}`;
  const figures = [`CPU ${number(cpuMicroseconds, 1)} us/task`, ...(seconds ? [`${number(seconds, 2)} s`] : [])];
  return `${what}: ${wrong === undefined ? figures.join(', ') : `FAILED: ${wrong}`}`;
}

/** Formats the status reads as one line. */
export function describeReads({ wrong, reads, p50Ms, p99Ms, cpuMicroseconds }) {
  if (wrong !== undefined) return `status reads: FAILED: ${wrong}`;
  const times = `median ${number(p50Ms, 1)} ms, p99 ${number(p99Ms, 1)} ms`;
  return `${number(reads)} status reads at 200/s next to a busy worker: ${times}, CPU ${number(cpuMicroseconds)} us each in the job manager`;
}

/** Formats import time and idle memory as one line. */
export function describeLightness({ wrong, ...light }) {
  if (wrong !== undefined) return `footprint: FAILED: ${wrong}`;
  const mebibytes = (name) => number(light[`${name}Mebibytes`], 1);
  return [
    `import 'celeriac' takes ${number(light.importMs)} ms of CPU, import 'ioredis' ${number(light.clientImportMs)}`,
    `an idle worker uses ${mebibytes('idle')} MiB of private memory, the bare loop ${mebibytes('loop')}`,
    `30 s after a backlog the worker uses ${mebibytes('rested')}, the bare loop ${mebibytes('restedLoop')}`,
    `a prefork child uses ${mebibytes('child')}`,
  ].join('; ');
}

const number = (value, digits = 0) =>
  Number.isFinite(value)
    ? value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits })
    : '-';

const labelOf = ({ label, wrong }) => [label, ...wrong].join(' (!) ').replaceAll('\n', ' ');

/** Returns one sentence for each server, which says how it stores the data of which contenders. */
function describePersistence(rows) {
  const servers = new Set(rows.map(({ persistence }) => persistence).filter(Boolean));
  return [...servers].map((server) => {
    const ids = rows.filter(({ persistence }) => persistence === server).map(({ id }) => id.split(':')[0]);
    return `Server of ${[...new Set(ids)].join(', ')}: ${server}.`;
  });
}

function table(head, lines) {
  const all = [head, ...lines];
  const widths = head.map((_, column) => Math.max(...all.map((line) => line[column].length), 3));
  const write = (line) =>
    `| ${line.map((cell, at) => (at === 0 ? cell.padEnd(widths[at]) : cell.padStart(widths[at]))).join(' | ')} |`;
  const rule = `| ${widths.map((width, at) => (at === 0 ? '-'.repeat(width) : `${'-'.repeat(width - 1)}:`)).join(' | ')} |`;
  return [write(head), rule, ...lines.map(write)].join('\n');
}

const figure = (name, digits) => (row) => number(row[name], digits);

/**
 * Returns a title and a table, or nothing if there are no rows.
 * @param columns - maps each heading to the function that formats a row's cell
 */
function medians(subject, rounds, rows, columns) {
  if (rows.length === 0) return [];
  const lines = rows.map((row) => Object.values(columns).map((cellOf) => cellOf(row)));
  return [`${subject}, medians of ${rounds} round(s):`, table(Object.keys(columns), lines)];
}

/** @returns {string} markdown */
export function markdown(report) {
  const { machine, options, traffic, rows, flat, kinds, sending, jobs, distant, reads, light, idle, goals } = report;
  const { loops = [], bulk = [] } = report;
  const parts = [`${machine}.`];
  const contenders = [
    `Medians of ${options.rounds} round(s) of ${traffic}:`,
    table(
      [
        'contender',
        'tasks',
        'tasks/s',
        'CPU us/task',
        '± %',
        'x below prefork',
        'x baseline',
        'x scripts',
        'Redis us/task',
        'trip p50 ms',
        'p99 ms',
        'peak MiB',
        'promoted B/task',
        'processes',
        'start-up s',
      ],
      rows.map((row) => [
        row.label + (row.wrong.length > 0 ? ' (!)' : ''),
        number(row.tasks),
        number(row.tasksPerSecond),
        number(row.cpuMicroseconds),
        number(row.cpuSpreadPercent),
        number(row.timesBelowPrefork, 1),
        number(row.timesBaseline, 2),
        number(row.timesBaselineLua, 2),
        number(row.redisMicroseconds),
        number(row.tripP50Ms, 2),
        number(row.tripP99Ms, 2),
        number(row.peakMebibytes),
        number(row.promotedBytes),
        number(row.processes),
        number(row.startUpMs / 1000, 2),
      ]),
    ),
  ];
  if (rows.length > 0) parts.push(...contenders);
  for (const row of rows) for (const wrong of row.wrong) parts.push(`(!) ${row.label}: ${wrong.replaceAll('\n', ' ')}`);
  parts.push(
    ...medians('Sending realistic arguments', options.rounds, sending, {
      sender: labelOf,
      'tasks/s': figure('tasksPerSecond'),
      'CPU us/task': figure('cpuMicroseconds'),
      '± %': figure('cpuSpreadPercent'),
    }),
    ...medians('Jobs that do nothing', options.rounds, jobs, {
      'kind, contender': labelOf,
      'jobs/s': figure('tasksPerSecond'),
      'CPU us/job': figure('cpuMicroseconds'),
      '± %': figure('cpuSpreadPercent'),
      'server us/job': figure('redisMicroseconds'),
    }),
    ...describePersistence(jobs),
    ...medians('Items that do nothing', options.rounds, loops, {
      'kind, contender': labelOf,
      'items/s': figure('tasksPerSecond'),
      'CPU us/item': figure('cpuMicroseconds', 1),
      '± %': figure('cpuSpreadPercent'),
      'Redis us/item': figure('redisMicroseconds', 1),
      'bytes written/item': figure('receivedBytes'),
    }),
    ...medians('Actions on many items', options.rounds, bulk, {
      'action, contender': labelOf,
      'items/s': figure('tasksPerSecond'),
      'CPU us/item': figure('cpuMicroseconds'),
      'Redis us/item': figure('redisMicroseconds'),
      'commands/item': figure('commands', 1),
      'bytes read/item': figure('sentBytes'),
    }),
    ...medians(`With Redis ${options.latency} ms away`, options.rounds, distant, {
      'kind, contender': labelOf,
      'tasks/s': figure('tasksPerSecond'),
      'round trips': figure('roundTrips', 1),
    }),
  );
  if (flat.length > 0) {
    parts.push(
      'celeriac async -c 100, cost per task of add(x, y) by queue length:',
      table(
        ['queued', 'CPU us/task', 'Redis us/task', 'tasks/s', 'PSS MiB'],
        flat.map((point) => [
          number(point.queued) + (point.wrong === undefined ? '' : ` (!) ${point.wrong}`),
          number(point.cpuMicroseconds, 1),
          number(point.redisMicroseconds, 1),
          number(point.tasksPerSecond),
          number(point.pssMebibytes),
        ]),
      ),
    );
  }
  if (kinds.length > 0) {
    parts.push(
      'Other kinds of task:',
      table(
        ['kind', 'contender', 'tasks', 'CPU us/task', 'Redis us/task', 'seconds'],
        kinds.map((row) => [
          row.kind + (row.wrong === undefined ? '' : ' (!)'),
          row.label,
          number(row.tasks),
          number(row.cpuMicroseconds),
          number(row.redisMicroseconds),
          number(row.seconds, 2),
        ]),
      ),
    );
  }
  for (const { kind, label, wrong } of kinds) {
    if (wrong !== undefined) parts.push(`(!) ${kind}, ${label}: ${wrong.replaceAll('\n', ' ')}`);
  }
  if (reads !== undefined) parts.push(`${describeReads(reads)}.`);
  if (light !== undefined) parts.push(`${describeLightness(light)}.`);
  for (const [id, commands] of Object.entries(idle))
    parts.push(`An idle ${id} worker sends ${commands} commands per minute.`);
  if (goals.length > 0) {
    parts.push(
      table(
        ['goal', 'measured', 'met'],
        goals.map(({ goal, measured, met }) => [goal, measured, { true: 'yes', false: 'NO' }[met] ?? '-']),
      ),
    );
  }
  return parts.join('\n\n');
}
