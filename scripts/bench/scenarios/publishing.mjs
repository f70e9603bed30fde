/** Measures the cost of publishing a group of tasks, next to Celery's group and BullMQ's addBulk. Enabled by --kinds. */
import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const workers = join(dirname(dirname(fileURLToPath(import.meta.url))), 'workers');
const script = (name) => join(workers, name);

/** @yields {{ id: string, kind: string, label: string, tasks?: number, seconds?: number, cpuMicroseconds?: number, wrong?: string }} */
export async function* measurePublishing({ server, python }, { warmUp }) {
  const count = Math.max(4000, 2 * warmUp);
  const publishers = [
    { label: 'celeriac group', command: process.execPath, args: [script('publish.mjs'), 'celeriac'], count },
    { label: 'BullMQ addBulk', command: process.execPath, args: [script('publish.mjs'), 'bullmq'], count },
    ...(python === undefined
      ? []
      : [{ label: 'Celery group', command: python, args: [script('publish.py')], count: count / 4 }]),
  ];
  for (const { label, command, args, count: tasks } of publishers) {
    const point = { id: 'publish', kind: 'publishing', label };
    try {
      await server.flush();
      const { stdout } = await promisify(execFile)(command, [...args, server.brokerUrl, String(tasks)]);
      yield { ...point, ...JSON.parse(stdout.trim().split('\n').at(-1)) };
    } catch (error) {
      yield { ...point, wrong: error.message };
    }
  }
  await server.flush();
}
