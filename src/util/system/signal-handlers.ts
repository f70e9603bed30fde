/**
 * Defers the signal handlers of the app and its libraries until celeriac has shut down. Many of them clean up and call
 * `process.exit()`, which would end running tasks. In Python a signal has one handler, and Celery replaces it with its
 * own; Node.js calls every listener.
 *
 * Each foreign listener is replaced by a placeholder that only records the signal. Like the wrapper of `once`, a
 * placeholder has the original in its `listener` property, so `process.off`, `listeners` and `listenerCount` still work
 * for the library. Only use this module in a process that celeriac owns.
 */
import { pause } from '../async/sleep.ts';
import { signalNumber } from './process-signals.ts';

type Listener = ((...args: unknown[]) => unknown) & { listener?: unknown };

/** Maximum time to wait for the app's own signal handlers, which run after celeriac has shut down. */
const HANDLERS_TIMEOUT_MS = 5_000;
/**
 * Minimum time to wait after calling a signal handler that returns no promise. It may still be working on an already
 * open connection, which cannot be detected.
 */
const HANDLER_GRACE_MS = 1_000;
const POLL_MS = 20;

const emitter: NodeJS.EventEmitter = process;
/** celeriac's own listeners, which are never deferred. */
const own = new Map<Listener, NodeJS.Signals>();
/**
 * Maps each placeholder, a listener that only notes that the signal arrived, to the app's listener that it replaces.
 */
const replaced = new WeakMap<Listener, Listener>();
/** The signals that have arrived while the app's handlers for them were being postponed until after shutdown. */
const received = new Set<NodeJS.Signals>();
let deferredSignals: readonly NodeJS.Signals[] = [];
let onDeferred: (signal: NodeJS.Signals) => void = () => undefined;
let onChange: () => void = () => undefined;
let isUpdateScheduled = false;
let running: Promise<void> | undefined;

/** Adds one of celeriac's own signal listeners. Returns a function that removes it. */
export function onSignal(signal: NodeJS.Signals, handle: () => void): () => void {
  // The app's own signal handlers are postponed until celeriac has shut down, and `running` is set once they start.
  // Ignore signals from then on. Such a handler often sends its signal to the process again, and celeriac would take
  // that for the user demanding a more forceful shutdown.
  const listener = (): void => (running === undefined ? handle() : undefined);
  own.set(listener, signal);
  emitter.on(signal, listener);
  return () => {
    own.delete(listener);
    emitter.off(signal, listener);
  };
}

/**
 * Postpones the handlers that the app and its libraries have added, or will add, for these signals until
 * `runDeferredHandlers` is called.
 *
 * @param report - called once for each signal that arrives and has such handlers.
 * @param changed - called after listeners of these signals were added or removed.
 */
export function deferSignalHandlers(
  signals: readonly NodeJS.Signals[],
  report: typeof onDeferred,
  changed = onChange,
): void {
  if (deferredSignals.length === 0) emitter.on('newListener', scheduleUpdate).on('removeListener', scheduleUpdate);
  deferredSignals = signals;
  onDeferred = report;
  onChange = changed;
  for (const signal of signals) scheduleUpdate(signal);
}

/** Returns true if the app has a postponed handler for the signal. */
export function hasDeferredHandlers(signal: NodeJS.Signals): boolean {
  return listenersOf(signal).some((listener) => replaced.has(listener));
}

/**
 * Reinstalls the app's own signal handlers, so that the next signal reaches them directly. Returns the signals that
 * arrived while they were postponed.
 */
export function restoreSignalHandlers(): NodeJS.Signals[] {
  emitter.off('newListener', scheduleUpdate).off('removeListener', scheduleUpdate);
  for (const signal of deferredSignals) setListeners(signal, listenersOf(signal).map(originalOf));
  deferredSignals = [];
  return [...received];
}

export interface RunOptions {
  /** The process's exit code. It also applies if a handler exits with 0, or with 128 plus the signal's number. */
  readonly exitCode: number;
  /** Reports a handler that fails or hangs. */
  readonly warn: (message: string) => void;
  /** A signal whose handlers run even if this process has not received it. */
  readonly signal?: NodeJS.Signals | undefined;
}

/**
 * Runs the app's signal handlers that were postponed until after shutdown, for the signals that have arrived. Repeated
 * calls share one run. Never rejects, and resolves within HANDLERS_TIMEOUT_MS. Flush all output first, because a
 * handler may exit the process.
 */
export function runDeferredHandlers(options: RunOptions): Promise<void> {
  if (options.signal !== undefined) received.add(options.signal);
  if (received.size === 0) return Promise.resolve();
  return (running ??= run([...received], options));
}

async function run(signals: readonly NodeJS.Signals[], { exitCode, warn }: RunOptions): Promise<void> {
  const handlers = signals.flatMap((signal) =>
    listenersOf(signal)
      .filter((listener) => replaced.has(listener) || isForeign(signal, listener))
      .map((listener) => ({ signal, handler: originalOf(listener) })),
  );
  // Add a listener that does nothing. Many handlers remove themselves and send the signal again to exit. With no
  // listener left, that would kill the process before the other handlers have finished.
  for (const signal of signals) onSignal(signal, () => undefined);
  process.on('exit', (code) => {
    if (code === 0 || signals.some((signal) => code === 128 + signalNumber(signal))) process.exitCode = exitCode;
  });
  const startedAt = performance.now();
  const resourcesBefore = process.getActiveResourcesInfo().length;
  let graceMs = 0;
  let pending = handlers.length;
  const call = async (signal: NodeJS.Signals, handler: Listener): Promise<void> => {
    try {
      const result = handler.call(process, signal, signalNumber(signal));
      if (result instanceof Promise) await result;
      else graceMs = HANDLER_GRACE_MS;
    } catch (error) {
      warn(`A ${signal} handler of the app failed: ${error instanceof Error ? error.stack : String(error)}`);
    }
    pending -= 1;
  };
  for (const { signal, handler } of handlers) void call(signal, handler);
  // A handler may start timers or I/O without returning a promise. So the handlers also count as busy while the process
  // has more active resources than before they were called.
  const isBusy = (): boolean => pending > 0 || process.getActiveResourcesInfo().length > resourcesBefore;
  while (isBusy() || performance.now() - startedAt < graceMs) {
    if (performance.now() - startedAt >= HANDLERS_TIMEOUT_MS) {
      warn(`The app's ${signals.join(' and ')} handlers did not finish within ${HANDLERS_TIMEOUT_MS / 1000} s`);
      return;
    }
    await pause(POLL_MS);
  }
}

/**
 * Called when a listener is added to or removed from `process`. Runs `update` in a microtask, because `newListener`
 * fires before the listener is added. No signal can be delivered in between.
 */
function scheduleUpdate(event: unknown): void {
  if (isUpdateScheduled || !deferredSignals.includes(event as NodeJS.Signals)) return;
  isUpdateScheduled = true;
  queueMicrotask(() => {
    for (const signal of deferredSignals) update(signal);
    isUpdateScheduled = false;
    onChange();
  });
}

/**
 * Replaces the listeners that the app has newly added for the signal with placeholders that only note its arrival. Also
 * adds celeriac's own listeners again if the app called `removeAllListeners`.
 */
function update(signal: NodeJS.Signals): void {
  const listeners = listenersOf(signal);
  const missing = [...own.keys()].filter((listener) => own.get(listener) === signal && !listeners.includes(listener));
  const next = listeners.map((listener) => (isForeign(signal, listener) ? placeholderFor(signal, listener) : listener));
  setListeners(signal, [...missing, ...next]);
}

/**
 * Returns true for a signal listener of the app that has not been replaced with a placeholder yet. A listener that is
 * missing from `process.listeners()` is left alone: the `tsx` command installs such a hidden one, and kills the process
 * unless it confirms the signal immediately.
 */
function isForeign(signal: NodeJS.Signals, listener: Listener): boolean {
  if (own.has(listener) || replaced.has(listener)) return false;
  return (emitter.listeners(signal) as unknown[]).includes(listener.listener ?? listener);
}

function placeholderFor(signal: NodeJS.Signals, original: Listener): Listener {
  const placeholder: Listener = () => {
    if (received.has(signal) || running !== undefined) return;
    received.add(signal);
    onDeferred(signal);
  };
  placeholder.listener = original.listener ?? original;
  replaced.set(placeholder, original);
  return placeholder;
}

function originalOf(listener: Listener): Listener {
  return replaced.get(listener) ?? listener;
}

function listenersOf(signal: NodeJS.Signals): Listener[] {
  return emitter.rawListeners(signal) as Listener[];
}

function setListeners(signal: NodeJS.Signals, next: readonly Listener[]): void {
  const current = listenersOf(signal);
  if (next.length === current.length && next.every((listener, index) => listener === current[index])) return;
  // Add a temporary listener while the others are removed and added again. Without any listener, Node restores the
  // signal's default action, and a signal that arrived at that moment would kill the process.
  const guard = (): void => undefined;
  const maxListeners = emitter.getMaxListeners();
  emitter.setMaxListeners(0);
  emitter.on(signal, guard);
  for (const listener of current) emitter.off(signal, listener);
  for (const listener of next) emitter.on(signal, listener);
  emitter.off(signal, guard);
  emitter.setMaxListeners(maxListeners);
}
