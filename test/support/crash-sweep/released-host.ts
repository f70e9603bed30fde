/**
 * A process that runs workers and managers of the previous release for the crash sweep (released-peers.ts). Two versions cannot
 * share a process, and one process for each crash point would take too long.
 */
import { registerHooks } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { SweepWorker } from './sweep-worker.ts';
import type { Probe } from './tasks.ts';
import type { Call, Notice } from './released-peers.ts';

const sources = pathToFileURL(join(import.meta.dirname, '..', '..', '..', 'src/')).href;
const release = pathToFileURL(join(process.argv[2] as string, 'dist/')).href;

// The sweep's own helpers then import the release instead of `src`.
registerHooks({
  resolve(specifier, context, nextResolve) {
    const url = specifier.startsWith('.') ? new URL(specifier, context.parentURL).href : '';
    const isSource = url.startsWith(sources);
    return nextResolve(isSource ? url.replace(sources, release).replace(/\.ts$/u, '.js') : specifier, context);
  },
});

const { LeaseManager } = await import('../../../src/broker/leases/lease-manager.ts');
const { Celeriac, JobManager } = await import('../../../src/index.ts');
const { keepingLogger } = await import('../quiet-logger.ts');
const sweepWorker = await import('./sweep-worker.ts');
LeaseManager.prototype.renewInThread = () => undefined;

const peers = new Map<string, { worker: SweepWorker; stop: () => Promise<void> }>();
const notify = (notice: Notice): void => void process.send?.(notice);

async function start(peer: string, url: string, happened: Set<string>, wasPaused: boolean): Promise<void> {
  const app = new Celeriac('client', { brokerUrl: url, resultBackend: url });
  app.configure({ logger: keepingLogger() });
  const manager = new JobManager(app);
  let pausing: Promise<unknown> | undefined = wasPaused ? Promise.resolve() : undefined;
  const probe: Probe = {
    effect(name) {
      happened.add(name);
      notify({ peer, effect: name });
      return name;
    },
    hasHappened: (name) => happened.has(name),
    replacing: (_by, replace) => replace(),
    async pauseOnce(id) {
      await (pausing ??= manager.pauseJob(id));
    },
  };
  const worker = new sweepWorker.SweepWorker('survivor', url, probe);
  const stop = async (): Promise<void> => {
    await worker.stop();
    await manager.close();
    await app.close();
  };
  peers.set(peer, { worker, stop });
  await Promise.all([worker.start(), manager.start()]);
  // The manager meets whatever the victim has left, however short the run is.
  await manager.listJobs({ status: 'running' });
}

async function perform(call: Call): Promise<void> {
  if (call.action === 'start') return start(call.peer, call.url, new Set(call.happened), call.wasPaused);
  const peer = peers.get(call.peer);
  if (call.action === 'consume') return peer?.worker.consume(call.queue);
  peers.delete(call.peer);
  return peer?.stop();
}

process.on('message', (call: Call) => {
  perform(call).then(
    () => notify({ peer: call.peer, error: null }),
    (error: unknown) => notify({ peer: call.peer, error: String(error) }),
  );
});
process.on('disconnect', () => process.exit());
notify({ peer: '', error: null });
