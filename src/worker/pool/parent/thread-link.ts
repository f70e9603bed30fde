/**
 * Launches the children of the threads pool: worker threads, each with its own heap. They share one process, so a
 * segfault or an abort in a native module kills all of them. Counterpart: celery/concurrency/thread.py, 5.6.3, whose
 * threads cannot be terminated at all.
 */
import { Worker } from 'node:worker_threads';
import { siblingModule } from '../../../util/system/sibling-module.ts';
import { FRAME, isFrame } from '../wire/frames.ts';
import { YOUNG_MEBIBYTES } from './inherited-argv.ts';
import {
  failedLaunch,
  type ChildExit,
  type ChildLink,
  type Launch,
  type LaunchOptions,
  type LinkHandlers,
} from '../wire/link.ts';
import { setTimeout } from '../../../util/async/timers.ts';
import { withTimeout } from '../../../util/async/with-timeout.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import type { ThreadData } from '../wire/messages.ts';

/** How long a killed thread may continue loading modules before it is terminated. */
const LOADING_MS = 60_000;

/** How long a stopping pool waits for such threads. A module that hangs must not hold up the shutdown. */
const STOP_WAIT_MS = 3000;

/** The exits of the threads that were killed while they were loading. */
const loading = new Set<Promise<unknown>>();

/**
 * Waits for the threads that were killed while they were loading. If the process exits while V8 compiles their modules,
 * Node.js may abort it.
 */
export async function loadingThreadsEnded(): Promise<void> {
  if (loading.size > 0) await withTimeout(STOP_WAIT_MS, Promise.all(loading));
}

export const launchThread: Launch = (options, handlers) => {
  try {
    return connect(start(options), handlers);
  } catch (error) {
    return failedLaunch(error, handlers);
  }
};

function start({ name, heapMebibytes }: LaunchOptions): Worker {
  return new Worker(siblingModule('../child/child-main', import.meta.url), {
    name,
    workerData: { memoryMebibytes: heapMebibytes } satisfies ThreadData,
    resourceLimits: {
      maxYoungGenerationSizeMb: YOUNG_MEBIBYTES,
      ...(heapMebibytes === null ? {} : { maxOldGenerationSizeMb: heapMebibytes }),
    },
  });
}

function connect(thread: Worker, handlers: LinkHandlers): ChildLink {
  let cause: Pick<ChildExit, 'reason' | 'isOutOfHeap'> = {};
  let isLoaded = false;
  let isReported = false;
  const reportExit = (exit: ChildExit): void => {
    if (isReported) return;
    isReported = true;
    handlers.exit(exit);
  };
  thread.on('message', (frame: unknown) => {
    // Libraries that a task uses may post their own messages to the parent thread. Ignore anything that is not in the
    // pool's message format (a frame).
    if (!isFrame(frame)) return;
    if (frame.kind === FRAME.ready || frame.kind === FRAME.failed) {
      isLoaded = true;
      if (isReported) void thread.terminate();
    }
    handlers.frame(frame);
  });
  thread.on('error', (error: unknown) => {
    cause = {
      reason: errorMessage(error),
      isOutOfHeap: (error as NodeJS.ErrnoException | null)?.code === 'ERR_WORKER_OUT_OF_MEMORY',
    };
  });
  // `isReadToEnd` tells the pool that no message from the child was lost. For a thread that is always so, because
  // Node.js delivers all its messages before the `exit` event.
  thread.on('exit', (exitCode) => reportExit({ exitCode, signal: null, isReadToEnd: true, ...cause }));
  return {
    pid: process.pid,
    send: (frame) => thread.postMessage(frame),
    kill: (signal) => {
      // Stop the thread without waiting for it, and report its exit to the pool right away (below). `terminate()`
      // cannot interrupt a native call such as `execSync`, so the thread may keep running until that call returns.
      if (isLoaded) void thread.terminate();
      else {
        // The thread is still loading modules, and terminating it now would leak their file descriptors until the
        // process exits. The `message` listener above terminates it once it has loaded. This timer is the fallback if
        // it never does.
        setTimeout(() => void thread.terminate(), LOADING_MS).unref();
        thread.unref();
        const exited: Promise<unknown> = new Promise((resolve) => thread.once('exit', resolve)).then(() =>
          loading.delete(exited),
        );
        loading.add(exited);
      }
      reportExit({ exitCode: null, signal });
    },
  };
}
