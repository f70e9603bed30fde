/** Lets a worker and a manager of the previous release take over from the victim of the crash sweep (released-host.ts). */
import { fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { onCleanup } from '../cleanup.ts';
import { releasedCheckout } from '../released.ts';
import type { Effects } from './effects.ts';
import type { SweepWorker } from './sweep-worker.ts';

type Action =
  | { readonly action: 'start'; readonly url: string; readonly happened: string[]; readonly wasPaused: boolean }
  | { readonly action: 'consume'; readonly queue: string }
  | { readonly action: 'stop' };

export type Call = Action & { readonly peer: string };
/** A side effect, or the reply to the peer's call. */
export type Notice = { readonly peer: string } & ({ readonly effect: string } | { readonly error: string | null });

export type Survivor = Pick<SweepWorker, 'queues' | 'start' | 'consume' | 'stop'>;
/** @param wasPaused - true if the victim has paused the job already */
export type NewSurvivor = (url: string, effects: Effects, wasPaused: boolean) => Survivor;

export async function releasedPeers(): Promise<NewSurvivor> {
  const host = fork(join(import.meta.dirname, 'released-host.ts'), [await releasedCheckout()], { execArgv: [] });
  const exited = once(host, 'exit');
  onCleanup(async () => {
    host.kill('SIGKILL');
    await exited;
  });
  const died = exited.then(() => 'the process of the release has ended');
  const listeners = new Map<string, (notice: Notice) => void>();
  host.on('message', (notice: Notice) => listeners.get(notice.peer)?.(notice));
  await Promise.race([once(host, 'message'), died]);

  return (url, effects, wasPaused) => {
    const peer = randomUUID();
    const queues: string[] = [];
    let reply = Promise.withResolvers<string | null>();
    listeners.set(peer, (notice) =>
      'effect' in notice ? effects.add(notice.effect, 'survivor') : reply.resolve(notice.error),
    );
    const call = async (action: Action): Promise<void> => {
      reply = Promise.withResolvers();
      host.send({ ...action, peer });
      const error = await Promise.race([reply.promise, died]);
      if (error !== null) throw new Error(error);
    };
    return {
      queues,
      start: () => call({ action: 'start', url, happened: effects.names, wasPaused }),
      consume: (queue) => {
        queues.push(queue);
        return call({ action: 'consume', queue });
      },
      stop: () => call({ action: 'stop' }),
    };
  };
}
