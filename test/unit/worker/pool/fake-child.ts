/** A fake pool child. The test controls the messages that it sends and when it exits. */
import { FRAME, type Frame } from '../../../../src/worker/pool/wire/frames.ts';
import type { ChildExit, ChildLink, Launch, LinkHandlers } from '../../../../src/worker/pool/wire/link.ts';

export class FakeChild implements ChildLink {
  readonly pid: number;
  readonly name: string;
  readonly frames: Frame[] = [];
  readonly signals: NodeJS.Signals[] = [];
  /** If true, signals do not make the child exit. */
  isDeaf = false;
  readonly #handlers: LinkHandlers;

  constructor(pid: number, name: string, handlers: LinkHandlers) {
    this.pid = pid;
    this.name = name;
    this.#handlers = handlers;
  }

  /** The kinds of the frames that the child has received. */
  get sent(): number[] {
    return this.frames.map(({ kind }) => kind);
  }

  /** The sequence numbers of the runs that the child has received. */
  get runs(): number[] {
    return this.frames.filter(({ kind }) => kind === FRAME.run).map(({ seq }) => seq);
  }

  send(frame: Frame): void {
    this.frames.push(frame);
    if (frame.kind === FRAME.exit) this.exit({ exitCode: 0, signal: null });
  }

  kill(signal: NodeJS.Signals): void {
    this.signals.push(signal);
    if (!this.isDeaf) this.exit({ exitCode: null, signal });
  }

  say(kind: number, body = '', seq = 0, head = ''): void {
    this.#handlers.frame({ kind, seq, head, body });
  }

  /** Reports that a run has returned this value. */
  returns(seq: number | undefined, json = '1'): void {
    this.say(FRAME.outcome, json, seq, '0.1');
  }

  exit(exit: ChildExit): void {
    this.#handlers.exit(exit);
  }
}

/** Returns a launcher that adds each new child to `made`. */
export function fakeLaunch(made: FakeChild[]): Launch {
  return ({ name }, handlers) => {
    const child = new FakeChild(100 + made.length, name, handlers);
    made.push(child);
    return child;
  };
}

export function ready(...children: (FakeChild | undefined)[]): void {
  for (const child of children) child?.say(FRAME.ready);
}
