/** The benchmark's tasks as a BullMQ worker. Arguments: host, port, queue, concurrency. */
import { Worker } from 'bullmq';
import { callTask } from './realistic-tasks.mjs';

const [host, port, queue, concurrency] = process.argv.slice(2);
const handler = async ({ name, data }) => (name === 'add' ? data.x + data.y : callTask(name, data.args, data.kwargs));
const worker = new Worker(queue, handler, {
  connection: { host, port: Number(port), db: 0 },
  concurrency: Number(concurrency),
});
worker.on('error', (error) => console.error(error));
