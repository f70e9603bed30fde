// Usage: node publish.mjs celeriac|bullmq <redis-url> <count>
// Publishes <count> tasks as one group or with addBulk, and prints the cost.
const [, , who, url, given] = process.argv;
const count = Number(given);
const CHUNK = 1000;

async function celeriac() {
  const { Celeriac, group } = await import('../../../dist/index.js');
  const app = new Celeriac('bench', { brokerUrl: url });
  return {
    publish: (length) =>
      group(Array.from({ length }, (_, x) => app.signature('bench.add', { args: [x, 1] }))).applyAsync(),
    close: () => app.close(),
  };
}

async function bullmq() {
  const { Queue } = await import('bullmq');
  const { hostname: host, port, pathname } = new URL(url);
  const queue = new Queue('bench-publish', { connection: { host, port: Number(port), db: Number(pathname.slice(1)) } });
  return {
    publish: async (length) => {
      for (let at = 0; at < length; at += CHUNK) {
        await queue.addBulk(
          Array.from({ length: Math.min(CHUNK, length - at) }, (_, x) => ({ name: 'add', data: { x: at + x, y: 1 } })),
        );
      }
    },
    close: () => queue.close(),
  };
}

const { publish, close } = await (who === 'bullmq' ? bullmq() : celeriac());
await publish(Math.min(count, 2000));
const cpu = process.cpuUsage();
const start = performance.now();
await publish(count);
const seconds = (performance.now() - start) / 1000;
const { user, system } = process.cpuUsage(cpu);
console.log(JSON.stringify({ tasks: count, seconds, cpuMicroseconds: (user + system) / count }));
await close();
