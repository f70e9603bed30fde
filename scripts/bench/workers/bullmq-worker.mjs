/** The benchmark's tasks as a BullMQ worker. Arguments: host, port, queue, concurrency. */
import { Worker } from 'bullmq';
import { callTask } from './realistic-tasks.mjs';

const [host, port, queue, concurrency] = process.argv.slice(2);

async function addInSteps(job) {
  for (let step = 0; step < 5; step += 1) await job.updateData({ ...job.data, step });
  return job.data.x + job.data.y;
}

async function handler(job) {
  const { name, data } = job;
  if (name === 'add') return data.x + data.y;
  return name === 'add_in_steps' ? addInSteps(job) : callTask(name, data.args, data.kwargs);
}

const worker = new Worker(queue, handler, {
  connection: { host, port: Number(port), db: 0 },
  concurrency: Number(concurrency),
});
worker.on('error', (error) => console.error(error));
