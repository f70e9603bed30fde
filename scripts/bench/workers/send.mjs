// Usage: node send.mjs celeriac|bullmq single|concurrent|bulk <redis-url> <count> < calls.json
// Sends <count> tasks twice, and prints the cost of the second pass.
import { json } from 'node:stream/consumers';
import { realisticTasks } from './realistic-tasks.mjs';

const [, , library, mode, url, count] = process.argv;
const calls = await json(process.stdin);

async function celeriac() {
  const { Celeriac, group } = await import('../../../dist/index.js');
  const app = new Celeriac('bench', { brokerUrl: url });
  const tasks = new Map(Object.entries(realisticTasks).map(([name, handler]) => [name, app.task(name, handler)]));
  return {
    // `delay` passes on to this, but takes no keyword arguments, which some of the calls have.
    one: ({ name, args, kwargs }) => tasks.get(name).applyAsync({ args, kwargs }),
    many: (some) => group(some.map(({ name, args, kwargs }) => app.signature(name, { args, kwargs }))).applyAsync(),
    close: () => app.close(),
  };
}

async function bullmq() {
  const { Queue } = await import('bullmq');
  const { hostname: host, port, pathname } = new URL(url);
  const queue = new Queue('bench', { connection: { host, port: Number(port), db: Number(pathname.slice(1)) } });
  return {
    one: ({ name, args, kwargs }) => queue.add(name, { args, kwargs }),
    many: (some) => queue.addBulk(some.map(({ name, args, kwargs }) => ({ name, data: { args, kwargs } }))),
    close: () => queue.close(),
  };
}

const { one, many, close } = await (library === 'bullmq' ? bullmq() : celeriac());
const [length, send] = {
  single: [1, ([call]) => one(call)],
  concurrent: [100, (some) => Promise.all(some.map((call) => one(call)))],
  bulk: [1000, many],
}[mode];

async function sendAll() {
  for (let at = 0; at < Number(count); at += length)
    await send(Array.from({ length }, (_, offset) => calls[(at + offset) % calls.length]));
}

await sendAll();
const [cpu, start] = [process.cpuUsage(), performance.now()];
await sendAll();
const { user, system } = process.cpuUsage(cpu);
console.log(JSON.stringify({ seconds: (performance.now() - start) / 1000, cpuMicroseconds: user + system }));
await close();
