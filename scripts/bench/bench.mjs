/**
 * Runs celeriac, Celery, celery-node, BullMQ and the baselines in turn on one temporary Redis, and DBOS on PostgreSQL.
 * Each round starts with a different contender, so that temporary load on the machine affects all of them.
 * docs/contributing/performance.md explains every figure.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { dirname, resolve } from 'node:path';
import { log } from '../bootstrap/log.mjs';
import { celeriacWide } from './contenders/celeriac.mjs';
import { contenders } from './contenders/index.mjs';
import { UsageError, help, readOptions } from './options.mjs';
import { projectRoot } from './places.mjs';
import { findPython } from './python.mjs';
import { describeLightness, describePoint, describeReads, describeTurn, markdown } from './report.mjs';
import { BULK, bulkEntriesOf, takeBulkTurn } from './scenarios/bulk.mjs';
import { flatness } from './scenarios/flatness.mjs';
import { measureIdleCommands } from './scenarios/idle-commands.mjs';
import { COMPARED, jobEntriesOf, JOBS, takeJobsTurn } from './scenarios/jobs.mjs';
import { kinds as taskKinds, measureKinds } from './scenarios/kinds.mjs';
import { measureLightness } from './scenarios/lightness.mjs';
import { loopEntriesOf, LOOPS, takeLoopsTurn } from './scenarios/loops.mjs';
import { distantEntriesOf, takeDistantTurn } from './scenarios/round-trips.mjs';
import { SENDING, sendersOf, takeSendingTurn } from './scenarios/sending.mjs';
import { measureStatusReads } from './scenarios/status-reads.mjs';
import { startServer } from './server.mjs';
import { judge, judgeRoundTrips, summarise } from './summary.mjs';
import { add } from './traffic/add.mjs';
import { realistic } from './traffic/realistic.mjs';
import { takeTurn } from './turn.mjs';

const knownKinds = [...taskKinds, SENDING, JOBS, LOOPS, BULK];

const say = (text) => log.step('bench', `${performance.now().toFixed(0).slice(0, -3).padStart(4)} s  ${text}`);

/** Returns the contenders that --only names, or all of them. */
function pick(only) {
  if (only === undefined) return contenders;
  const unknown = only.find((name) => !contenders.some(({ id }) => id === name));
  if (unknown !== undefined) {
    throw new UsageError(
      `--only: unknown contender "${unknown}" (known: ${contenders.map(({ id }) => id).join(', ')})`,
    );
  }
  return contenders.filter(({ id }) => only.includes(id));
}

/** Sets up Python and runs each build once. Skips a contender that cannot run, and logs the reason. */
async function prepare(asked) {
  const { python, versions, why } = asked.some(({ needsPython }) => needsPython) ? await findPython(log) : {};
  const buildErrors = new Map();
  for (const build of new Set(asked.map((contender) => contender.build))) {
    await build?.({ log }).catch((error) => buildErrors.set(build, error.message.split('\n').slice(0, 3).join(' ')));
  }
  const chosen = asked.filter(({ label, needsPython, build }) => {
    const reason = (needsPython && why) || buildErrors.get(build);
    if (reason) say(`Skipping ${label}: ${reason}`);
    return !reason;
  });
  return { chosen, python, versions };
}

/** @returns {Promise<Map<string, object[]>>} the turns by contender id; a failed turn has `wrong` */
async function playRounds(play, chosen, environment, options) {
  const turns = new Map(chosen.map(({ id }) => [id, []]));
  for (let round = 0; round < options.rounds; round += 1) {
    const first = (round * Math.ceil(chosen.length / options.rounds)) % chosen.length;
    for (const contender of [...chosen.slice(first), ...chosen.slice(0, first)]) {
      const turn = await play(contender, environment, options).catch((error) => ({ wrong: error.message }));
      turns.get(contender.id).push(turn);
      say(`round ${round + 1}/${options.rounds}, ${contender.label}: ${describeTurn(turn)}`);
    }
  }
  return turns;
}

async function collect(points) {
  const all = [];
  for await (const point of points) {
    all.push(point);
    say(describePoint(point));
  }
  return all;
}

async function run(options) {
  const unknown = options.kind?.find((name) => !knownKinds.some(({ id }) => id === name));
  if (unknown !== undefined)
    throw new UsageError(`--kind: unknown kind "${unknown}" (known: ${knownKinds.map(({ id }) => id).join(', ')})`);
  const traffic = [realistic, add].find(({ id }) => id === options.traffic);
  if (traffic === undefined) throw new UsageError(`--traffic must be realistic or add, not "${options.traffic}"`);
  const isDistant = options.latency !== undefined;
  const isComparison = options.kind?.every((name) => [JOBS.id, LOOPS.id, BULK.id].includes(name)) === true;
  // DBOS needs a download and PostgreSQL, so it runs only on request.
  const hasDbos = options.kind?.includes(JOBS.id) === true;
  if (!hasDbos && options.only?.includes('dbos')) throw new UsageError('--only: dbos runs only with --kind jobs');
  const asked = pick(options.only)
    .filter(({ id }) => !isComparison || COMPARED.includes(id))
    .filter(({ id }) => hasDbos || id !== 'dbos');
  const { chosen, python, versions } = await prepare(asked);
  if (chosen.length === 0) throw new UsageError('none of the selected contenders can run here');
  const server = await startServer(log, options.latency);
  try {
    const environment = { server, python };
    const machine = [
      `Node ${process.version}`,
      versions,
      server.version,
      `${cpus().length} x ${cpus()[0]?.model.trim()}`,
    ]
      .filter(Boolean)
      .join(', ');
    const hasMainTable = options.kind === undefined;
    const turns = hasMainTable ? await playRounds(takeTurn, chosen, { ...environment, traffic }, options) : new Map();
    const ours = hasMainTable && !options.tableOnly ? chosen.find(({ id }) => id === 'celeriac') : undefined;
    const flat = ours && options.flatness ? await collect(flatness(ours, environment, options)) : [];
    const wide = chosen.some(({ id }) => id === 'celeriac') ? [celeriacWide] : [];
    const kinds =
      options.kinds || !hasMainTable ? await collect(measureKinds([...chosen, ...wide], environment, options)) : [];
    const includes = ({ id }) => options.kind?.includes(id) ?? !options.tableOnly;
    const measure = async (play, entries) => {
      for (const [id, played] of await playRounds(play, entries, environment, options)) turns.set(id, played);
      return summarise(entries, turns);
    };
    const sending = await measure(takeSendingTurn, includes(SENDING) ? sendersOf(chosen) : []);
    const jobs = await measure(takeJobsTurn, includes(JOBS) ? jobEntriesOf(chosen) : []);
    const loops = await measure(takeLoopsTurn, options.kind?.includes(LOOPS.id) ? loopEntriesOf(chosen) : []);
    const bulk = await measure(takeBulkTurn, options.kind?.includes(BULK.id) ? bulkEntriesOf(chosen) : []);
    const distant = await measure(takeDistantTurn, isDistant ? distantEntriesOf(chosen) : []);

    const reads = ours ? await measureStatusReads(ours, environment, options) : undefined;
    if (reads) say(describeReads(reads));
    const light = ours ? await measureLightness(environment, options) : undefined;
    if (light) say(describeLightness(light));

    const idle = options.idle ? await measureIdleCommands(chosen, environment) : {};

    const rows = hasMainTable ? summarise(chosen, turns) : [];
    const report = {
      date: new Date().toISOString(),
      machine,
      options,
      traffic: traffic.label,
      rows,
      flat,
      kinds,
      sending,
      jobs,
      loops,
      bulk,
      distant,
      reads,
      light,
      idle,
      goals: isDistant
        ? judgeRoundTrips(distant)
        : judge(hasMainTable ? traffic.id : undefined, turns, flat, kinds, idle),
    };
    const file = resolve(projectRoot, options.json);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, `${JSON.stringify({ ...report, turns: Object.fromEntries(turns) }, undefined, 2)}\n`);
    console.log(markdown(report));
    const isCorrect =
      [...rows, ...sending, ...jobs, ...loops, ...bulk, ...distant].every(({ wrong }) => wrong.length === 0) &&
      [...flat, ...kinds, reads, light].every((point) => !point?.wrong);
    return isCorrect ? 0 : 1;
  } finally {
    await server.stop();
  }
}

/**
 * Exit codes: 0 if all results were correct, 1 if a contender failed or lost tasks, 2 for a usage error.
 * A missed goal is reported but is not a failure, because a noisy machine must not break a build.
 * @param {string[]} argv
 */
export async function main(argv) {
  try {
    const options = readOptions(argv);
    if (options.help) console.log(help());
    else if (options.list)
      for (const { id, label } of [...contenders, ...knownKinds]) console.log(`${id.padEnd(16)} ${label}`);
    else if (process.platform !== 'linux') throw new UsageError('the benchmark reads /proc, so it runs only on Linux');
    else process.exitCode = await run(options);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    console.error(`${error.message}\nSee npm run bench -- --help`);
    process.exitCode = 2;
  }
}
