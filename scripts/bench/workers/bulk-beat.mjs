// An app with BENCH_COUNT entries. Its beat prints what it has cost until it has checked the last one, and exits.
import { writeSync } from 'node:fs';
import { Celeriac, schedule } from '../../../dist/index.js';

const last = schedule(3600);
last.isDue = () => {
  const { user, system } = process.cpuUsage();
  writeSync(1, `\n${JSON.stringify({ seconds: performance.now() / 1000, cpuMicroseconds: user + system })}`);
  process.exit();
};
const entries = Array.from({ length: Number(process.env.BENCH_COUNT) }, (_, at) => [
  `report ${at}`,
  { task: 'bench.report', schedule: 3600, args: [at] },
]);
entries.at(-1)[1].schedule = last;

export const app = new Celeriac('bench', {
  brokerUrl: process.env.BENCH_URL,
  beatSchedule: Object.fromEntries(entries),
});
