/** The benchmark's tasks as a BullMQ worker. Arguments: host, port, queue, concurrency. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, WaitingChildrenError, Worker } from 'bullmq';
import { callTask } from './realistic-tasks.mjs';

const [host, port, queue, concurrency] = process.argv.slice(2);
const connection = { host, port: Number(port), db: 0 };
/** Opened by the first parent, so that it adds nothing to the other measurements. */
let childQueue;

async function addInSteps(job) {
  for (let step = 0; step < 5; step += 1) await job.updateData({ ...job.data, step });
  return job.data.x + job.data.y;
}

async function addInWaitingSteps(job) {
  for (let step = 0; step < 5; step += 1) await job.updateData({ ...job.data, step: await sleep(1, step) });
  return job.data.x + job.data.y;
}

/** Follows "Waiting Children" in BullMQ's pattern "Process Step Jobs". */
async function addInChildren(job, token) {
  const { x, y, hasChildren } = job.data;
  if (!hasChildren) {
    const opts = { parent: { id: job.id, queue: job.queueQualifiedName } };
    childQueue ??= new Queue(queue, { connection });
    await childQueue.addBulk([0, 1, 2].map((child) => ({ name: 'add', data: { x, y: child * y }, opts })));
    await job.updateData({ x, y, hasChildren: true });
  }
  if (await job.moveToWaitingChildren(token)) throw new WaitingChildrenError();
  const [a, b, c] = Object.values(await job.getChildrenValues());
  return (a + b + c) / 3;
}

async function handler(job, token) {
  const { name, data } = job;
  if (name === 'add') return data.x + data.y;
  if (name === 'add_in_children') return addInChildren(job, token);
  if (name === 'add_in_waiting_steps') return addInWaitingSteps(job);
  return name === 'add_in_steps' ? addInSteps(job) : callTask(name, data.args, data.kwargs);
}

const worker = new Worker(queue, handler, { connection, concurrency: Number(concurrency) });
worker.on('error', (error) => console.error(error));
