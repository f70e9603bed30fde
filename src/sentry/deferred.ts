/**
 * Forwards celeriac's tracing hooks to a Sentry implementation that is created at first use. It cannot be created
 * earlier: Sentry's SDK is resolved from the app's module, and `Sentry.init` may run before that module is known, as
 * with `node --import`.
 */
import type { TaskContext } from '../tasks/context/context.ts';
import type { DueEntry, Headers, Instrument, RunEnd, Settled } from '../tasks/tracing/instrument.ts';

export class DeferredInstrument implements Instrument {
  readonly header: string;
  readonly #create: () => Promise<Required<Instrument> | undefined>;
  #creating: Promise<Required<Instrument> | undefined> | undefined;
  #instrument: Required<Instrument> | undefined;

  /** @param create - never rejects. If it returns undefined, all work runs without instrumentation. */
  constructor(header: string, create: () => Promise<Required<Instrument> | undefined>) {
    this.header = header;
    this.#create = create;
  }

  async run(task: TaskContext, run: () => Promise<RunEnd>): Promise<RunEnd> {
    return (await this.#get())?.run(task, run) ?? run();
  }

  async send<Result>(headers: Headers, queue: string, publish: () => Promise<Result>): Promise<Result> {
    return (await this.#get())?.send(headers, queue, publish) ?? publish();
  }

  async resume<Result>(headers: Readonly<Headers>, work: () => Promise<Result>): Promise<Result> {
    return (await this.#get())?.resume(headers, work) ?? work();
  }

  async due<Result>(entry: DueEntry, send: (headers: Headers) => Promise<Result>): Promise<Result> {
    return (await this.#get())?.due(entry, send) ?? send({});
  }

  /** Needs no await: it is called only during `run`, which has already created `#instrument`. */
  inject(headers: Headers): void {
    this.#instrument?.inject(headers);
  }

  /** Needs no await, like `inject`. */
  suspended(): void {
    this.#instrument?.suspended();
  }

  /** Needs no await: it is called only during `resume`, which has already created `#instrument`. */
  settled(task: TaskContext, settled: Settled): void {
    this.#instrument?.settled(task, settled);
  }

  #get(): Promise<Required<Instrument> | undefined> {
    return (this.#creating ??= this.#create().then((instrument) => (this.#instrument = instrument)));
  }
}
